package memdisk

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// CutPower kills all processes, and loses or tears what was not synced. Start begins new processes.
//
// Each file and each folder draws its own fate: of its unsynced changes, none, all, the first ones
// or a random selection survive.
//
//   - For a file, a change is the latest content of a sector of 512 bytes. Its size is drawn apart
//     from that: the synced one, the latest one, or any in between. Bytes that were never saved are
//     zeros.
//   - For a folder, a change is the creation, renaming or removal of a name. Each is atomic, and
//     does not wait for the content of its file. A sync of a file does not save its name.
func (d *Disk) CutPower() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for p := range d.processes {
		p.end()
	}
	d.root.losePower(d.random)

	// A real disk reuses the space of a removed or shortened file only when that change is durable.
	// So what returns here cannot make it more than full.
	d.foreign = min(d.foreign, d.capacity-d.usedBytes())
}

// losePower leaves only a durable state of n and of everything below it.
func (n *inode) losePower(r *rand.Rand) {
	if !n.isFolder() {
		size := drawSize(r, int64(len(n.durableData)), n.size())
		n.saveSectors(size, drawSurvivors(r, len(n.dirty)))
		n.data = slices.Clone(n.durableData)
		return
	}

	survives := drawSurvivors(r, len(n.unsynced))
	for _, c := range n.unsynced {
		if survives() {
			c.applyTo(n.durableEntries)
		}
	}
	n.entries, n.unsynced = maps.Clone(n.durableEntries), nil
	for _, name := range n.names() {
		n.entries[name].losePower(r)
	}
}

// drawSize returns one of two sizes, or a size between them.
func drawSize(r *rand.Rand, synced, latest int64) int64 {
	switch r.IntN(3) {
	case 0:
		return synced
	case 1:
		return latest
	}
	low, high := min(synced, latest), max(synced, latest)
	return low + r.Int64N(high-low+1)
}

// drawSurvivors returns a function that says for each of n changes, in order, whether it is saved.
func drawSurvivors(r *rand.Rand, n int) func() bool {
	var first int
	switch r.IntN(4) {
	case 0: // none
	case 1:
		first = n
	case 2:
		first = r.IntN(n + 1)
	default:
		return func() bool { return r.IntN(2) == 0 }
	}
	return func() bool {
		first--
		return first >= 0
	}
}
