package bootstrap

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// hasAllWrites reports whether a tree from the disks of a majority has all writes that clients have
// seen. It has if the durable mode was in force. The tree of an interrupted recovery lacks whatever that
// recovery lacked.
//
// It cannot detect a switch to ctl.DurableOffNow that never reached a disk.
func hasAllWrites(v store.View) bool {
	if !canBeRecovered(v) || recovery.StateOf(v).Fast { // while recovery is off, no write waits for a disk
		return false
	}
	h := lineage.HistoryOf(v)
	return recovery.IsRecorded(v) || h.HasAllWritesOf(lineage.Place{ID: h.From})
}

// isDoubtfulRecovery reports whether a tree comes from an interrupted recovery that apparently had no
// majority of journals with data. The sign is that the tree is known to have neither all writes nor all
// locks, although such a majority would have guaranteed at least one of the two.
func isDoubtfulRecovery(v store.View) bool {
	return !recovery.IsRecorded(v) && !hasAllWrites(v) && !hasAllLocks(v) &&
		(!recovery.StateOf(v).Fast || refusesOldNodes(v))
}

// addLossless returns the content of ctl.Continues for the cluster id, which continues v above revision
// first. That file lists the lossless recoveries, and keeps fewer lines than ctl.Lost. So if it omits a
// recovery, ctl.Lost still lists that recovery, and watches do not cross it.
func addLossless(v store.View, id string, first int64) []byte {
	state := recovery.StateOf(v)
	text, _ := v.Get(ctl.Continues)
	chain := append(ctl.ParseContinues(text, state.Cluster),
		ctl.Lossless{From: state.Cluster, Last: state.Rev, To: id, First: first})
	return ctl.FormatContinues(chain[max(0, len(chain)-(ctl.MaxLost-1)):])
}
