package lineage

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// History is what a tree says about the revisions of earlier clusters.
type History struct {
	Cluster

	restoredFrom string // the id of the latest restore's source cluster, if known
	// isRestored is true if this cluster descends from a restore, or if hidden files make it impossible
	// to rule that out.
	isRestored bool
	record     ctl.Founding // the founding record of this cluster, or of an earlier one
	// base is the revision at which the latest new or restored cluster began. If that is unknown, base is
	// a later revision.
	base int64
	// floor is the revision from which on h.lost is complete. A lower revision may have been dropped
	// without being listed.
	floor      int64
	lost       ctl.LostRevs   // the revisions that recoveries and restores have dropped
	recoveries ctl.LostRevs   // the revisions that recoveries have dropped since the latest restore
	lossless   []ctl.Lossless // the latest unbroken series of lossless recoveries
}

// HistoryFiles are the paths of the files that ParseHistory reads.
var HistoryFiles = slices.Concat(descentFiles, []string{ctl.Name, ctl.Continues, ctl.Restored, ctl.Inherited})

// bootRevs is the maximum number of revisions that a restored cluster uses before it has written
// ctl.Name and ctl.Origin. The source cluster's last revision is much further below those writes.
const bootRevs = 16

// ParseHistory reads a History from the files of a tree. get returns a file's value and revision, and
// must read all files from one cluster. If a node hides a file, get may report it as missing. FateOf
// then returns Unknown for more revisions.
func ParseHistory(get func(path string) (value []byte, rev int64)) History {
	h := History{Cluster: Parse(get)}
	lost, _ := get(ctl.Lost)
	continues, _ := get(ctl.Continues)
	h.recoveries, h.lossless = ctl.ParseLost(lost), ctl.ParseContinues(continues, h.ID)

	// Without a list of recoveries, only the transition to this cluster is known. With the list, all
	// transitions are known back to the cluster that wrote ctl.Name, which was a new or a restored
	// cluster.
	sourceFile, began := ctl.Origin, h.Began
	if h.Recovered {
		sourceFile = ctl.Restored
		if _, named := get(ctl.Name); named > 0 {
			began = min(began, named)
		}
	}
	text, _ := get(ctl.Inherited)
	before, isExact := ctl.ParseInherited(text)
	if !isExact { // there was no restore, or an older release did the restore
		before = ctl.Inheritance{Floor: began - bootRevs}
		if origin, rev := get(sourceFile); rev > 0 {
			before.Lost = before.Lost.With(ctl.ParseOrigin(origin).Rev, rev-bootRevs)
		}
	}

	restored, _ := get(ctl.Restored)
	h.restoredFrom, h.isRestored = ctl.ParseOrigin(restored).Cluster, len(before.Lost) > 0
	begun, _ := get(ctl.Begun)
	h.record, _ = ctl.ParseBegun(begun)
	h.base = began - bootRevs
	h.floor = max(before.Floor, h.recoveries.CompleteFrom())
	h.lost = slices.Concat(before.Lost, h.recoveries)
	return h
}

// ReadHistory builds a History through a client, whose reads can fail. It calls read once for each of
// the paths, and stops at the first error. Other files count as missing.
func ReadHistory(paths []string, read func(path string) (value []byte, rev int64, err error)) (History, error) {
	values, revs := make(map[string][]byte), make(map[string]int64)
	for _, path := range paths {
		value, rev, err := read(path)
		if err != nil {
			return History{}, err
		}
		values[path], revs[path] = value, rev
	}
	return ParseHistory(func(path string) ([]byte, int64) { return values[path], revs[path] }), nil
}

// HistoryOf reads the History from the tree v.
func HistoryOf(v store.View) History { return ParseHistory(v.Get) }

// Fate is what has become of the changes at a revision.
type Fate int

// The fates of a revision.
const (
	Unknown Fate = iota // no record reaches back so far. That must never count as Kept
	Kept                // the tree reflects the changes, or the revision is in the future
	Lost                // a recovery or a restore has dropped the changes
)

// FateOf reports whether the changes at rev were kept or lost by the recoveries and restores since then,
// or whether that is unknown.
func (h History) FateOf(rev int64) Fate {
	switch {
	case h.lost.Has(rev):
		return Lost
	case rev >= h.floor, rev <= 0:
		return Kept
	case rev < store.RevsPerSecond && !h.isRestored && h.recoveries.CompleteFrom() == 0:
		// A cluster derives its first revision from the clock, so no change has such a low revision. A
		// client that passes one means "from the beginning".
		return Kept
	}
	return Unknown
}

// Inheritance returns the content of ctl.Inherited for a cluster that is restored from h's tree. source
// is the cluster and revision of that tree, oldest is the revision of its oldest file, and first is the
// revision that the restored files get.
func (h History) Inheritance(source ctl.Source, oldest, first int64) ctl.Inheritance {
	floor := source.Rev
	// A tree from doozer-backup of an older release has no cluster id. Of the files about its descent, it
	// has only the founding record.
	switch {
	case h.ID != "":
		floor = h.floor
	case h.record.Cluster == source.Cluster:
		floor = h.record.First
	// Without a founding record, the source cluster has never recovered. None of its files predates its
	// latest restore, so no revision since its oldest file is lost.
	case h.record.Cluster == "":
		floor = oldest
	}
	lost := h.lost.With(source.Rev, first)
	return ctl.Inheritance{Floor: max(floor, lost.CompleteFrom()), Lost: lost}
}

// Succeeds reports whether h's cluster has recovered or restored the files of p's cluster, directly or
// through other clusters. Unlike Continues, it can recognize a successor of a successor even if p lacks
// the id of the first cluster.
func (h History) Succeeds(p Place) bool {
	return p.ID != "" && (h.From == p.ID || h.restoredFrom == p.ID || h.HasAllWritesOf(p)) || h.Continues(p)
}

// HasAllWritesOf reports whether only lossless recoveries lie between p's cluster and this one, and
// p.Rev is not above the revision at which the first of those recoveries began.
func (h History) HasAllWritesOf(p Place) bool {
	return slices.ContainsFunc(h.lossless, func(r ctl.Lossless) bool { return r.From == p.ID && p.Rev <= r.First })
}

// DroppedBy returns the lossless recovery that has dropped a revision. ok is false if there is none.
//
// If a client has seen a change at that revision, the recovery was not lossless after all: disks were
// rolled back, or a write of ctl.DurableOffNow reached no disk. The nodes cannot know that.
func (h History) DroppedBy(rev int64) (r ctl.Lossless, ok bool) {
	i := slices.IndexFunc(h.lossless, func(r ctl.Lossless) bool { return r.HasDropped(rev) })
	if i < 0 {
		return r, false
	}
	return h.lossless[i], true
}

// FirstWatchable returns the revision after the latest recovery that a watch may not cross, or 1.
//
// A client that watches from revision r has built its state from all changes before r. A recovery keeps
// the changes up to some revision, and drops the later ones. The client's state stays right if it has
// seen no dropped change, and if the recovery changes none of its files without an event. So a watch
// crosses a recovery only if both of these hold:
//
//   - The recovery is a ctl.Lossless one. Then clients have seen durable changes only, and it has kept
//     these. r may be a dropped revision if the client knows only its number: see DroppedBy.
//   - The watch matches none of the status files in /ctl. Clients see their changes before they are
//     durable, and a recovery replaces the files of the nodes without events.
//
// Restores need no rule here, because a restored cluster has no earlier changes to send.
func (h History) FirstWatchable(hasStatusFiles bool) int64 {
	limit := int64(store.MaxRev)
	if !hasStatusFiles && len(h.lossless) > 0 {
		limit = h.lossless[0].First
	}
	return h.recoveries.LatestBelow(limit) + 1
}

// MayWatchFrom reports whether a watch that matches no status files in /ctl may continue from a
// revision, even if no node has the changes since then. Only lossless recoveries may have followed.
func (h History) MayWatchFrom(rev int64) bool {
	return rev > h.Began || h.Recovered && rev >= max(h.FirstWatchable(false), h.base)
}

// RecoveryHasLost reports whether a recovery since the latest restore has dropped a revision. It works
// even if h was read from the file ctl.Lost alone.
func (h History) RecoveryHasLost(rev int64) bool { return h.recoveries.Has(rev) }

// IsOneCluster reports whether no recovery lies between two revisions.
func (h History) IsOneCluster(from, until int64) bool {
	return !h.recoveries.Has(until) && h.recoveries.LatestBelow(min(until, store.MaxRev)+1) < from
}

// LostIn returns the revisions that recoveries have dropped since the latest restore. It reads only one
// file of v, so it is cheaper than building a History.
func LostIn(v store.View) ctl.LostRevs {
	text, _ := v.Get(ctl.Lost)
	return ctl.ParseLost(text)
}

// OriginBetween returns the revision whose state a recovered cluster continues. lost is that cluster's
// value of ctl.Lost. next is the revision of its first record in a journal, and last is the revision of
// the preceding record. The result can be above last, because a revision that changed nothing has no
// record.
func OriginBetween(lost []byte, last, next int64) int64 {
	revs := ctl.ParseLost(lost)
	return revs.LastKept(max(last, revs.LatestBelow(next+1)-1))
}

// ParentBegan returns the revision above which c's parent, the cluster c.From, began. It returns 0
// unless the parent began with a recovery. lost is the value of ctl.Lost in c.
func (c Cluster) ParentBegan(lost []byte) int64 { return ctl.ParseLost(lost).LatestBelow(c.FromRev) }
