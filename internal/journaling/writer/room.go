package writer

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/client"
)

// A member's journal reports for how large a tree its disk has room. The nodes refuse writes beyond
// the room that a majority has, so that the tree stops growing before the journals stall.

// measureEvery is how often a member's journal measures for how large a tree its disk has room.
// Other programs change the free space, and no event reports that.
const measureEvery = time.Second

// roomStep returns a number of bytes. When the free space falls below a multiple of it, the writer measures
// its own files again at once. Smaller losses happen all the time if logs share the disk. The reported room
// can be wrong by a part of the step meanwhile, so a small disk has a smaller step.
func roomStep(diskSize int64) int64 { return min(1<<20, 1+diskSize/64) }

// roomFor returns the size of the largest tree for a journal that can use usable bytes of its disk. The
// tree and its changes may take half of them (space.go), and an eighth is left for the changes.
func roomFor(usable int64) int64 { return max(1, usable/8*3) }

// roomGauge holds the latest measurements of how large a tree fits on the disk. The highest one counts:
// after a file was removed, its space is neither free nor the journal's for a moment.
type roomGauge [3]int64

// add records a measurement, and returns the highest of the recent measurements.
func (g *roomGauge) add(room int64) int64 {
	copy(g[1:], g[:])
	g[0] = room
	return slices.Max(g[:])
}

// measureRoom measures how large a tree fits on the disk, for the next report. After an error the old
// value remains, and the compactor reports the cause.
func (m *member) measureRoom() {
	size, free, err := m.storage.FS().Space(m.dir)
	if err != nil || size == 0 {
		return
	}
	// The journal's size cannot have changed much unless the free space has. A gain of free space since
	// own was measured may come from a prune, and the pruned files must not count twice.
	if m.ownPace.isDue(free/roomStep(size)) || free > m.freeAtOwn {
		own, _, err := m.folderBytes()
		if err != nil {
			m.ownPace = idlePace{}
			return
		}
		m.own, m.freeAtOwn = own-m.reserved(), free
	}
	m.saved.setRoom(m.gauge.add(roomFor(free + m.own)))
}

// prepareDisk frees the disk space reserved for a recovery if the connected node's cluster is
// recovering. It also measures how large a tree fits on the disk, for the first report to the cluster.
func (m *member) prepareDisk(ctx context.Context) error {
	cluster, err := m.clusterAt(ctx, client.Local())
	if err != nil {
		return err
	}
	m.recovering.Store(!cluster.Serves)
	m.overdrawn = 0
	if !cluster.Serves {
		if err := m.releaseReserve(); err != nil {
			m.log.Warn("cannot use the reserve for a recovery", "err", err)
		}
	}
	m.ownPace = idlePace{}
	m.measureRoom()
	return nil
}

// tendDisk keeps measuring how large a tree fits on the disk, until ctx ends. While the cluster serves,
// it also refills the file that reserves disk space for a recovery.
func (m *member) tendDisk(ctx context.Context) {
	var goal reserveGoal
	for warned := false; awaitTick(ctx, measureEvery); {
		m.measureRoom()
		if m.recovering.Load() {
			cluster, err := m.clusterAt(ctx, client.Local())
			m.recovering.Store(err != nil || !cluster.Serves)
			continue
		}
		if m.state.durableRev() == 0 { // The journal's first snapshot may need all the space.
			continue
		}
		if err := m.fillReserve(&goal); err != nil && !isFull(err) && !warned {
			m.log.Warn("cannot keep a reserve for a recovery; trying again", "err", err)
			warned = true
		}
	}
}
