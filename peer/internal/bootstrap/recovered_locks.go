package bootstrap

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// This file decides whether a recovered cluster may grant locks at once. The journals can be of any
// release, and release 98bc8ec3 has granted locks that were not on disk.

// hasAllLocks reports whether a tree from the disks of a majority has all locks that clients believe
// they hold. In the fast mode a node of release 98bc8ec3 could join, grant a lock, and end, before any
// disk had its registration. So in that mode a tree has all locks only if its format has kept such nodes
// out.
func hasAllLocks(v store.View) bool {
	switch {
	case !canBeRecovered(v): // while recovery is off, no lock waits for a disk
		return false
	case !recovery.MayGrant(v) && !recovery.HasAllLocks(v): // the previous recovery may have lost locks
		return false
	case refusesOldNodes(v):
		return true
	case recovery.StateOf(v).Fast:
		return false
	}

	for id := range registry.Nodes(v) {
		if registry.Entry(v, id, ctl.Locks) != ctl.DurableLocks {
			return false
		}
	}
	return true
}

// refusesOldNodes reports whether each lock in v was on disk before its grant. That holds from format 2
// on, if this cluster wrote the format itself: it has since refused the nodes of release 98bc8ec3. Locks
// that such a node granted earlier precede that write in the log, so each tree with the format has them.
//
// ctl.Format must be newer than the cluster's id. A node of that release may have founded the cluster
// from the files of a newer release, and has then left ctl.Format at its old revision: see beginCluster.
func refusesOldNodes(v store.View) bool {
	_, begun := v.Get(ctl.ID)
	_, written := v.Get(ctl.Format)
	return v.Format() >= formatWithDurableLocks && written > begun
}

// formatWithDurableLocks is the first format of mutations whose nodes grant and release locks only
// on disk.
const formatWithDurableLocks = 2
