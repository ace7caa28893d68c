// Package lineage answers the questions about earlier clusters. Nodes, journals, backups and clients all
// ask it, so they agree. Package ctl parses the files from which it reads a cluster's descent.
//
//   - Does this cluster descend from that one? See Cluster.Continues and History.Succeeds.
//   - Was this revision lost? See History.FateOf.
//   - May a watch continue from it? See History.FirstWatchable.
//
// Each recovery and each restore begins a cluster with a new id, above the revisions of the cluster
// before. All these clusters have the same root: the id of the first one. So a program can miss any
// number of them, and still tell a later cluster from an earlier or a foreign one: see
// Cluster.Continues. The exception is a cluster without journals, which is its own root even after a
// restore. An interrupted recovery can leave revisions in a journal that the next recovery uses again.
// Its tree therefore counts as a tree of the previous cluster: see Cluster.Place.
//
// The step from one cluster to the next is a fork, and a sequence of forks is a line. A recovery is
// lossless if it has kept every write that clients could see. The founding record is the file ctl.Begun,
// which names a cluster, its root, and the phase that its start has reached. A recovered cluster keeps
// the files of the one before, with their revisions. A restored cluster has the same root and another
// past: its files have new revisions, and may be older or fewer. So only a recovered cluster can use a
// tree or a journal from before: see Cluster.Recovered.
package lineage

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Cluster is what a tree says about the descent of its cluster.
type Cluster struct {
	ID    string // the cluster's id, or "" if the tree has none
	Root  string // the first cluster, from which this one descends
	Began int64  // the revision that wrote the cluster's id

	From      string // the cluster that was recovered or restored, or ""
	FromRev   int64  // the revision of From whose files this cluster began with
	Recovered bool   // the cluster began with a recovery, not a restore

	// A recovered cluster first writes its founding record, and then serves clients. Unrecorded is true
	// before the first step, and Serves is true after the second.
	Unrecorded bool
	Serves     bool
}

// descentFiles are the paths of the files that Parse reads.
var descentFiles = []string{ctl.ID, ctl.Origin, ctl.Begun, ctl.Lost}

// Parse reads a Cluster from the files of its tree. get returns a file's value and revision, or revision
// 0 if the file is missing.
func Parse(get func(path string) (value []byte, rev int64)) Cluster {
	id, began := get(ctl.ID)
	c := Cluster{ID: string(id), Began: began, Serves: true}

	origin, _ := get(ctl.Origin)
	source := ctl.ParseOrigin(origin)
	c.From, c.FromRev = source.Cluster, source.Rev

	_, lost := get(ctl.Lost) // each recovery writes it, and no restore keeps it
	c.Recovered = lost > 0

	begun, _ := get(ctl.Begun)
	c.Root = RootOf(c.ID, begun)
	if record, ok := ctl.ParseBegun(begun); ok {
		c.Unrecorded = c.Recovered && !HasReached(c.ID, record, ctl.PhaseRecorded)
		c.Serves = HasReached(c.ID, record, ctl.PhaseServing)
	}
	return c
}

// RootOf returns the id of the first cluster from which the cluster id descends. begun is the value of
// the file ctl.Begun. If that is empty or invalid, the result is id itself.
func RootOf(id string, begun []byte) string {
	record, ok := ctl.ParseBegun(begun)
	if !ok {
		return id
	}
	return record.Root
}

// HasReached reports whether the cluster id has reached a phase of its start, by the founding record in
// its tree. A cluster that descends from no other cluster has reached all phases as soon as it has that
// record.
func HasReached(id string, record ctl.Founding, phase ctl.Phase) bool {
	return id != "" && record.Cluster == id && (record.Root == id || record.Phase >= phase)
}

// Of reads the Cluster from the tree v.
func Of(v store.View) Cluster { return Parse(v.Get) }

// Place is the position of a node or a journal in a series of recovered or restored clusters: a cluster,
// and a revision in it.
type Place struct {
	ID      string   // the id of the latest cluster
	Rev     int64    // the revision reached in the cluster ID
	Earlier []string // the ids of known earlier clusters; the very first cluster is enough
}

// Place returns the position of c's tree at a revision. Until a recovered cluster has written its
// founding record, another recovery can reuse its revisions. So until then the result is the position in
// the earlier cluster from which c was recovered.
func (c Cluster) Place(rev int64) Place {
	if c.Unrecorded {
		return Place{ID: c.From, Rev: c.FromRev, Earlier: []string{c.Root}}
	}
	return Place{ID: c.ID, Rev: rev, Earlier: []string{c.Root}}
}

// Descends reports whether p names an ancestor of c: its first cluster, c.Root, or its parent, c.From.
// The parent is checked too, because a cluster without journals names itself as its root, even after a
// restore.
func (c Cluster) Descends(p Place) bool {
	isKnown := func(id string) bool { return id != "" && (id == p.ID || slices.Contains(p.Earlier, id)) }
	return isKnown(c.Root) || isKnown(c.From)
}

// Continues reports whether c comes after the cluster of p, by any number of recoveries and
// restores.
func (c Cluster) Continues(p Place) bool {
	return c.ID != p.ID && c.Descends(p) && c.Began > p.Rev
}
