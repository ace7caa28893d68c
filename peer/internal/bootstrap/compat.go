package bootstrap

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// These rules let a node found or recover a cluster together with nodes of older releases.

// firstRev returns the revision at which this node founds a cluster with the nodes that answered it. A
// node of an older release assumes that the members have already agreed on a change if a tree begins
// above revision alpha (the size of the consensus window). It would give such a tree to any node, and
// never abandon it. So with such a node the cluster begins at 0.
func firstRev(round []seedReply, clock int64) int64 {
	for _, w := range round {
		if w.Version < handshake.VersionFirstCommit {
			return 0
		}
	}
	return clock
}

// firstFormat returns the format of mutations with which this node founds a cluster with the nodes
// that answered it. It is the highest format that all of these nodes know. So new nodes can use all
// features at once, and a cluster with an older node can go back to the older release. The journals
// need no check: the first release that writes journals for members knows format 1, and later
// formats add nothing that a journal stores.
func firstFormat(round []seedReply) int {
	format := store.Format
	for _, w := range round {
		format = min(format, handshake.KnownFormat(w.Version))
	}
	return format
}

// hasAllLocks reports whether a tree from the disks of a majority has all locks that clients believe
// they hold. Only nodes of release 98bc8ec3 grant locks that are not on disk. In the fast mode such a
// node can join, grant a lock, and end, before any disk has its registration. So in that mode a tree has
// all locks only if its cluster refuses these nodes.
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

// refusesOldNodes reports whether the cluster has kept out nodes of release 98bc8ec3, which grant locks
// that are not on disk, since it wrote ctl.Format. Locks that such a node granted earlier precede that
// write in the log, so each tree with the format has them.
//
// ctl.Format must be newer than the cluster's id. A node of that release can found a cluster from the
// files of a newer release, and then leaves ctl.Format at its old revision: see beginCluster.
func refusesOldNodes(v store.View) bool {
	_, begun := v.Get(ctl.ID)
	_, written := v.Get(ctl.Format)
	return v.Format() >= formatWithDurableLocks && written > begun
}

// formatWithDurableLocks is the first format of mutations whose nodes grant and release locks only
// on disk.
const formatWithDurableLocks = 2

// takesDecisions reports whether a node runs a release that understands proto.Decision. Such a node
// always lists at least one address in Offer.Known.
func takesDecisions(w seedReply) bool { return len(w.Offer.GetKnown()) > 0 }
