package bootstrap

import (
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// This file makes the first tree of a recovered cluster, which continues an older one. It only computes:
// continue.go gets the old tree from the node that offers it.
//
// Users' files keep their revisions, and so do sessions, links, quotas and settings. Everything about
// nodes is new. /ctl/recovery/journals changes only if recovery was off, or after a restore or a forced
// quorum. /ctl/recovery/begun names an older cluster, so the recovered cluster has no founding record
// yet: see package recovery.
//
// The history of the old tree goes on, after a store.Gap. Package api decides which watches may cross
// the gap.

// oldTree is a state of the tree of an older cluster.
type oldTree struct {
	view  store.View
	files iter.Seq[store.File] // the files of view; can be iterated several times
	store *store.Store         // the store behind view; nil if the history is not carried over
}

// treeOf returns the tree of a view.
func treeOf(v store.View) oldTree {
	return oldTree{view: v, files: func(yield func(store.File) bool) {
		v.FilesWithFields(func(f *store.File) bool { return yield(*f) })
	}}
}

// treeIn returns the newest tree of a store, to which nothing is applied any longer.
func treeIn(st *store.Store) oldTree {
	t := treeOf(st.View())
	t.store = st
	return t
}

// hasUsersFilesAbove reports whether a file outside of /ctl is newer than a revision.
func (t oldTree) hasUsersFilesAbove(rev int64) bool {
	for f := range t.files {
		if f.Rev > rev && !ctl.Contains(f.Path) {
			return true
		}
	}
	return false
}

// isRenewed reports whether a recovery drops the old tree's file at path, because the file describes the
// old cluster or its nodes. It also drops files below ctl.Format, which a client of format 0 could create.
func isRenewed(path string) bool {
	switch path {
	case ctl.ID, ctl.Origin, ctl.Continues, ctl.Lost, ctl.Last, ctl.AllLocks, ctl.Err, ctl.Line, ctl.Claimed,
		ctl.OldMaxBytes:
		return true
	}
	top, _ := ctl.CutTop(path)
	return ctl.Contains(path) && (top == ctl.Nodes || top == ctl.Slots || strings.HasPrefix(path, ctl.Saved+"/") ||
		strings.HasPrefix(path, ctl.Format+"/"))
}

// recoveredTree is the first tree of a cluster that continues an older one.
type recoveredTree struct {
	first int64                // the new cluster's revisions are above this one
	kept  iter.Seq[store.File] // the files that are carried over from the old tree
	added []store.File         // the new files; each is written at a revision of its own
	old   *store.Store         // the old store, if its history and files outside /ctl can be reused
	from  int64                // the last revision of the old tree that the new cluster continues
	lossy bool                 // writes that clients have seen may be missing
}

// continueTree returns the first tree of a recovered cluster. The members are those processes that have
// answered, and their journals are in the journal groups. The other journals of these groups get
// placeholders as members, so that the size of a quorum stays the same. With plan.Shared, only the
// journals that both groups share get members. With plan.Regroups, the journals of the given members
// replace the groups. The argument own holds the founder's files, such as those by which it registers.
func continueTree(
	old oldTree,
	first int64,
	members []founder,
	own []store.File,
	plan *recovery.RecoveredCluster,
) *recoveredTree {
	v := old.view
	state := recovery.StateOf(v)
	next := &recoveredTree{first: first, from: state.Rev, lossy: plan.MayLack || !hasAllWrites(v)}

	groups, groupFiles := continueGroups(v, members, plan)
	switch {
	case plan.Regroups: // the new group has no absent journals
	case plan.Shared:
		members = withAbsent(v, slices.Sorted(maps.Keys(plan.Members)), members)
	default:
		members = withAbsent(v, recovery.Union(groups), members)
	}
	next.added = slices.Concat(own, groupFiles)
	for _, m := range members {
		if !slices.ContainsFunc(own, func(f store.File) bool { return f.Path == ctl.NodeFile(m.id, ctl.Addr) }) {
			next.added = append(next.added, m.files()...)
		}
	}
	next.added = append(next.added, next.lineageFiles(v, plan)...)
	next.added = append(next.added, fillSlots(v, slotsOf(v, plan.Size), members, groups[len(groups)-1])...)

	if old.store != nil && (v.Rev() == state.Rev || !old.hasUsersFilesAbove(state.Rev)) {
		next.old = old.store
	}

	next.kept = func(yield func(store.File) bool) {
		for f := range old.files {
			if next.keepFile(&f) && !yield(f) {
				return
			}
		}
	}
	return next
}

// continueGroups returns the journal groups of a recovered cluster, and the files that record them if
// they differ from the groups of the old tree v.
func continueGroups(
	v store.View, members []founder, plan *recovery.RecoveredCluster,
) (groups []recovery.JournalGroup, files []store.File) {
	state := recovery.StateOf(v)
	groups = state.Groups
	if len(groups) == 0 {
		groups = []recovery.JournalGroup{firstGroup(v, members[0].journal)}
		record := ctl.FormatBegun(ctl.Founding{Root: state.Root, Cluster: state.Cluster, First: state.First})
		// Clobber, since the tree already has a founding record if it was restored, or if recovery was on
		// earlier.
		files = append(files,
			store.File{Path: ctl.Journals, Value: recovery.FormatGroups(groups), Rev: store.Clobber},
			store.File{Path: ctl.Begun, Value: record, Rev: store.Clobber})
	}
	if plan.Regroups {
		groups = []recovery.JournalGroup{groupOf(members)}
		files = append(files, store.File{Path: ctl.Journals, Value: recovery.FormatGroups(groups), Rev: store.Clobber})
	}
	return groups, files
}

// lineageFiles returns the files that give the recovered cluster a new id, and say what it has
// inherited from the old tree v and what may be lost.
func (s *recoveredTree) lineageFiles(v store.View, plan *recovery.RecoveredCluster) (files []store.File) {
	state := recovery.StateOf(v)
	origin := ctl.FormatOrigin(ctl.Source{Cluster: state.Cluster, Rev: state.Rev})
	if !plan.MayLack && hasAllLocks(v) {
		files = append(files, store.File{Path: ctl.AllLocks, Value: origin})
	}

	id := handshake.NewID()
	fork := ctl.Fork{From: state.Cluster, Last: state.Rev, Durable: state.Durable, To: id, Kind: ctl.ForkRecovered}
	if plan.Forced {
		fork.Kind = ctl.ForkForced
	}
	if plan.Declared {
		fork.Declared = s.first
	}
	files = append(files,
		store.File{Path: ctl.Line, Value: ctl.FormatLine(state.Line.With(fork).WithDurable(plan.Durable))},
		store.File{Path: ctl.ID, Value: []byte(id)},
		store.File{Path: ctl.Origin, Value: origin},
		store.File{Path: ctl.Lost, Value: ctl.FormatLost(lineage.LostIn(v).With(state.Rev, s.first))})
	if _, rev := v.Stat(ctl.LastingID); rev == store.Missing && state.Cluster != "" {
		files = append(files, store.File{Path: ctl.LastingID, Value: []byte(state.Cluster)})
	}
	if limit, _ := registry.LastLimit(v); limit != store.NoBound {
		files = append(files, store.File{Path: ctl.OldMaxBytes, Value: strconv.AppendInt(nil, limit, 10)})
	}
	if !s.lossy {
		files = append(files, store.File{Path: ctl.Continues, Value: addLossless(v, id, s.first)})
	}
	return files
}

// keepFile reports whether the recovered cluster has a file of the old tree, and gives f the
// revision that it has there.
func (s *recoveredTree) keepFile(f *store.File) bool {
	if f.Rev > s.from {
		// The file was written by a recovered cluster that never served clients, and whose revisions count
		// as lost.
		f.Rev = s.first
	}
	if s.lossy && f.Path == ctl.Served {
		return false // a lost write may have renewed any file, so all TTLs start over
	}
	return !isRenewed(f.Path)
}

// build makes the tree with which the founder begins.
func (s *recoveredTree) build(limits store.Config, me *handshake.Identity, now time.Time) (*snapshot.State, error) {
	var st *store.Store
	var err error
	if s.old != nil {
		st, err = s.continueStore(limits)
	} else {
		st, err = store.Restore(limits, s.first, s.first, s.kept)
	}
	if err != nil {
		return nil, err
	}
	return beginCluster(st, me, s.added, now)
}

// ctlFiles matches the files below /ctl.
var ctlFiles = store.MustCompileGlob(ctl.Dir + "/**")

// continueStore returns a store with the kept files, and with the history of the old one.
func (s *recoveredTree) continueStore(limits store.Config) (*store.Store, error) {
	var kept []store.File
	v := s.old.View()
	v.Walk(ctlFiles, func(path string, _ []byte, _ int64) bool {
		if f, _ := v.File(path); s.keepFile(&f) {
			kept = append(kept, f)
		}
		return true
	})

	r, err := s.old.Replay(limits)
	if err != nil {
		return nil, err
	}
	if err := r.Succeed(s.from, s.first, kept); err != nil {
		return nil, err
	}
	return r.Store(s.first, s.first)
}
