package peer

import (
	"hash/maphash"
	"slices"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// maxUnappliedSteps limits the steps of unapplied writes that a turn adds to unappliedFiles. With more
// steps under way, all reads wait for the writes.
const maxUnappliedSteps = 2048

// unappliedFiles is a Bloom filter, with one hash, of the files that unapplied mutations change.
// Reads of other files need not wait for these mutations: see consensus/read_unapplied.go.
//
// An existing file outside ctl.Dir changes only by a step with its path, or with a range. Files in
// ctl.Dir also change as a side effect, and they decide about members, rights and the durable mode.
// So all reads wait for a mutation that changes such a file, or names a range. A step that only checks a
// file does not count. Otherwise each write of a user would delay all reads, since it checks the user's
// file in ctl.Dir.
type unappliedFiles struct {
	seed  maphash.Seed
	bits  [maxUnappliedSteps / 4]uint64
	steps int

	filled bool // The filter was built in this turn.
	// complete is true if the node has read leases, and the filter covers every file that the unapplied
	// mutations can change.
	complete bool
}

func (u *unappliedFiles) bitOf(path string) (word *uint64, bit uint64) {
	hash := maphash.String(u.seed, path)
	return &u.bits[hash/64%uint64(len(u.bits))], 1 << (hash % 64)
}

// addMutation adds the files of a mutation. It returns false if all reads have to wait for it.
func (u *unappliedFiles) addMutation(mutation []byte) bool {
	return store.EachFileUseIs(mutation, func(path string, changes bool) bool {
		if changes {
			word, bit := u.bitOf(path)
			*word |= bit
		}
		u.steps++
		return u.steps <= maxUnappliedSteps && !(changes && ctl.Contains(path))
	})
}

// leavesAlone reports whether v has a file at path that the added mutations cannot change.
func (u *unappliedFiles) leavesAlone(v store.View, path string) bool {
	word, bit := u.bitOf(path)
	if *word&bit != 0 || ctl.Contains(path) {
		return false
	}
	_, rev := v.Get(path)
	return rev > 0
}

// IsCurrent reports whether this turn may answer a read of the file at path at once, because no
// unapplied write can change that file. It implements api.CurrentFiles.
func (l *loop) IsCurrent(path string) bool {
	u := &l.unapplied
	if !u.filled {
		*u = unappliedFiles{seed: maphash.MakeSeed(), filled: true}
		u.complete = l.machine.EachUnappliedIs(l.now, u.addMutation)
	}
	return u.complete && u.leavesAlone(l.st.View(), path)
}

// answerCurrentReads answers the reads of this turn that no unapplied write can affect. It removes a
// reader from the batch once all its reads are answered.
func (l *loop) answerCurrentReads() {
	if len(l.batch.reads) == 0 {
		return
	}
	l.machine.NoteReads(l.now)
	l.unapplied.filled = false
	l.batch.reads = slices.DeleteFunc(l.batch.reads, func(r api.Reader) bool {
		files, ok := r.(api.FileReader)
		if !ok {
			return false
		}
		l.answers.markForFlush(r)
		return files.ReadCurrent(l)
	})
}
