package bootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// remains is the readable part of a damaged journal. It counts for no recovery, but it may be the
// last copy of some writes. So it still decides which cluster may repair the journal.
type remains struct {
	journal string
	cluster string         // the id of the journal's cluster; "" if unreadable
	rev     int64          // the highest revision in the journal's files; 0 without files
	state   recovery.State // zero if the necessary files below /ctl are unreadable
}

// readRemains returns the remains of the journal with an id. This takes long if the tree is large.
func readRemains(disk journal.Disk, dir, id string) remains {
	a, err := disk.Read(dir)
	if err != nil {
		return remains{}
	}
	r := remains{journal: id, cluster: a.LatestID()}
	for _, s := range a.Snapshots {
		r.rev = max(r.rev, s.Rev)
	}
	for _, s := range a.Segments {
		r.rev = max(r.rev, s.After)
	}

	tree, err := disk.SalvageLatest(dir)
	if err != nil {
		return r
	}
	files := tree.Files
	r.cluster, r.rev = cmp.Or(string(files[ctl.ID].Value), r.cluster, tree.Head.Id), max(r.rev, tree.Head.Rev)
	if files[ctl.ID].Rev == 0 || files[ctl.Begun].Rev == 0 || files[ctl.Journals].Rev == 0 {
		return r
	}

	maps.DeleteFunc(files, func(path string, _ store.File) bool { return !ctl.Contains(path) })
	byPath := func(f, g store.File) int { return journal.ComparePaths(f.Path, g.Path) }
	sorted := slices.SortedFunc(maps.Values(files), byPath)
	st, err := store.Restore(store.Config{}, tree.Head.Rev, tree.Head.Rev, slices.Values(sorted))
	if err == nil {
		r.state = recovery.StateOf(st.View())
	}
	return r
}

// following returns on which terms a node with a damaged journal may join a cluster with the state next,
// like recovery.Reply.Following. If too little is readable to judge a cluster that may be the node's
// own, the node joins, and the journal's old files are kept.
func (r remains) following(next recovery.State) recovery.Following {
	fork, left := next.Line.ForkFrom(r.cluster)
	switch {
	case r.rev == 0, r.state.Root != "", next.Root == "":
		return recovery.Reply{Journal: r.journal, State: r.state}.Following(next)
	case left && fork.Kind == ctl.ForkRestored:
		return recovery.Refused
	case left && fork.Last >= r.rev, !left && next.Cluster == r.cluster:
		return recovery.Freely
	case left, r.cluster == "", next.Lists(r.journal):
		return recovery.Discarding
	}
	return recovery.Refused
}

// describeRefusal returns an addition to the reason for waiting, if a serving cluster lacks readable
// data of the damaged journal. Otherwise it returns "".
func (r remains) describeRefusal(replies []recovery.Reply) string {
	for _, other := range replies {
		if other.Quorum && r.following(other.State) == recovery.Refused {
			return fmt.Sprintf("; it has readable data of the cluster %s that the cluster %s of %s lacks, and keeps that; "+
				"to use that cluster's data instead, stop this node and its journal writer, move the files out of the data directory, and start both again",
				r.cluster, other.State.Cluster, other.Addr)
		}
	}
	return ""
}
