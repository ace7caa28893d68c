package writer

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/client"
)

// A member's journal reports for how large a tree its disk has room. The nodes refuse writes beyond
// the room that a majority has, so that the tree stops growing before the journals stall.

// measureEvery is the time between two measurements of the room.
const measureEvery = time.Second

// roomStep is by how many bytes the free space has to change before the folder is listed again at
// once. Each log on the same disk changes it a little.
const roomStep = 1 << 20

// roomFor returns the size of the largest tree for a journal that can use so many bytes. The tree
// and its changes may take half of them (space.go), and an eighth is left for the changes.
func roomFor(usable int64) int64 { return max(1, usable/8*3) }

// roomGauge holds the latest measurements of the room. The highest one counts: after a file was
// removed, its space is neither free nor the journal's for a moment.
type roomGauge [3]int64

// add notes a measurement, and returns the room.
func (g *roomGauge) add(room int64) int64 {
	copy(g[1:], g[:])
	g[0] = room
	return slices.Max(g[:])
}

// measureRoom measures the room for the next report. After an error the room stays as it is, and
// the compactor reports the cause.
func (m *member) measureRoom() {
	size, free, err := m.storage.FS().Space(m.dir)
	if err != nil || size == 0 {
		return
	}
	if m.ownPace.isDue(free / roomStep) { // a change of the folder also changes the free space
		own, _, err := m.folderBytes()
		if err != nil {
			m.ownPace = idlePace{}
			return
		}
		m.own = own - m.reserved()
	}
	m.saved.setRoom(m.gauge.add(roomFor(free + m.own)))
}

// prepareDisk lets the journal use its reserve if the connected node is of a cluster that recovers.
// It measures the room, so that the first report has it.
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

// tendDisk measures the room until ctx ends. While the cluster serves, it also keeps the reserve.
func (m *member) tendDisk(ctx context.Context) {
	var goal reserveGoal
	for warned := false; awaitTick(ctx, measureEvery); {
		m.measureRoom()
		if m.recovering.Load() {
			cluster, err := m.clusterAt(ctx, client.Local())
			m.recovering.Store(err != nil || !cluster.Serves)
			continue
		}
		if m.state.durableRev() == 0 { // the snapshot to begin with may need all space
			continue
		}
		if err := m.fillReserve(&goal); err != nil && !isFull(err) && !warned {
			m.log.Warn("cannot keep a reserve for a recovery; trying again", "err", err)
			warned = true
		}
	}
}
