package recovery

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// IsOn reports whether recovery is on.
func IsOn(v store.View) bool {
	_, rev := v.Get(ctl.Journals)
	return rev > 0
}

// ClusterOf returns the id of the cluster to which a tree belongs.
func ClusterOf(v store.View) string {
	id, _ := v.Get(ctl.ID)
	return string(id)
}

// GroupsOf returns the groups that a tree lists, and the revision at which they changed last. There
// are none while recovery is off.
func GroupsOf(v store.View) (groups []JournalGroup, rev int64) {
	text, rev := v.Get(ctl.Journals)
	return ParseGroups([]string{string(text)}), rev
}

// ParseGroups parses journal groups in the format of ctl.Journals. The text may be split into lines, as
// in a hello.
func ParseGroups(lines []string) (groups []JournalGroup) {
	for _, group := range ctl.ParseGroups(strings.Join(lines, "\n")) {
		groups = append(groups, group)
	}
	return groups
}

// Lines is the inverse of ParseGroups.
func Lines(groups []JournalGroup) (lines []string) {
	for _, group := range groups {
		lines = append(lines, strings.Join(group, " "))
	}
	return lines
}

// FormatGroups returns the content of ctl.Journals.
func FormatGroups(groups []JournalGroup) []byte { return []byte(strings.Join(Lines(groups), "\n")) }

// surplusSlots is the path prefix of the extra slots that a recovery creates.
const surplusSlots = ctl.Slots + "/recovery-surplus-"

// SurplusSlot returns the path of the slot that a recovered cluster makes for a journal which is in
// a group, and has no slot: see DeleteSlot.
func SurplusSlot(journal string) string { return surplusSlots + journal }

// IsSurplusSlot reports whether SurplusSlot has made a path.
func IsSurplusSlot(path string) bool { return strings.HasPrefix(path, surplusSlots) }

// foundingOf returns the founding record in a tree, which may be that of an earlier cluster. ok is
// false if there is none.
func foundingOf(v store.View) (record ctl.Founding, ok bool) {
	begun, _ := v.Get(ctl.Begun)
	return ctl.ParseBegun(begun)
}

// FoundingAt returns the founding record that the cluster of a tree writes to enter a phase.
func FoundingAt(v store.View, phase ctl.Phase) ctl.Founding {
	id, first := v.Get(ctl.ID) // the revision with which the cluster began
	record, _ := foundingOf(v)
	if record.Cluster != string(id) {
		record = ctl.Founding{Root: cmp.Or(record.Root, string(id)), Cluster: string(id), First: first}
	}
	record.Phase = max(record.Phase, phase)
	return record
}

// StateOf describes a tree for the decisions of a recovery. Until a recovered cluster has written its
// founding record (ctl.Begun), the result describes the older state from which it was recovered.
func StateOf(v store.View) State {
	id := ClusterOf(v)
	s := State{Root: id, Cluster: id, Rev: v.Rev(), Fast: isFast(v)}
	s.Groups, _ = GroupsOf(v)
	if record, ok := foundingOf(v); ok {
		s.Root, s.Cluster, s.First = record.Root, record.Cluster, record.First
	}
	digest, _ := v.Get(ctl.Digest)
	s.Line, s.Digest = lineage.ParseLine(v.Get), string(digest)
	_, s.Claimed = ClaimOn(v)
	if IsOn(v) && IsServing(v) {
		s.Durable = max(1, Durable(v))
	}
	if !IsRecorded(v) {
		s.Rev = lineage.Of(v).FromRev
		return s // leave s.Saved empty: the journals' reports are about the new cluster, not s.Cluster
	}

	// Skip a journal that has not saved the founding record: it still offers a state of the previous
	// cluster.
	_, record := v.Get(ctl.Begun)
	for _, journal := range Union(s.Groups) {
		if rev := SavedBy(v, journal); rev >= record {
			if s.Saved == nil {
				s.Saved = make(map[string]int64)
			}
			s.Saved[journal] = rev
		}
	}
	return s
}

// ClaimOn returns the record in ctl.Claimed, if the tree's cluster has stopped because another cluster
// lists its only node as a member.
func ClaimOn(v store.View) (c ctl.Claim, ok bool) {
	text, _ := v.Get(ctl.Claimed)
	return ctl.ParseClaim(text, ClusterOf(v))
}

// isFast reports whether clients may have seen writes that are not on disk, in this state or a later one
// of the same cluster. That is so if the fast mode is on, or if the switch to the durable mode is not on
// disk yet. A later switch to the fast mode cannot be missed: it takes effect only when a majority of
// the journals has it. Without the founding record only the mode counts, since the state stands for a
// cluster that has ended.
//
// A recovered cluster gets its founding record only when its first commit is durable (rule 6). So a mode
// that it has inherited (rev < record.First) is on disk. The reports alone may not show that, because a
// late report can replace a newer one.
func isFast(v store.View) bool {
	mode, rev := v.Get(ctl.Durable)
	record, _ := foundingOf(v)
	isOnDisk := Durable(v) >= rev || IsOn(v) && rev < record.First
	return string(bytes.TrimSpace(mode)) != ctl.DurableOn || IsRecorded(v) && !isOnDisk
}

// IsRecorded reports whether a cluster has its founding record (its id in ctl.Begun), or needs none
// because recovery is off.
func IsRecorded(v store.View) bool { return hasReached(v, ctl.PhaseRecorded) }

// IsServing reports whether a cluster serves clients, and may change its members. For a recovered
// cluster the founding record is not enough, because a majority of the journals may continue an
// older cluster until they have the record on disk.
func IsServing(v store.View) bool {
	return hasReached(v, ctl.PhaseServing)
}

// MayGrant reports whether new ephemeral files that can be locks may be created. A recovery can lose the
// file of a lock that a client still holds. So a recovered cluster first waits for a session lease,
// unless it is known to have all locks: see HasAllLocks.
func MayGrant(v store.View) bool { return hasReached(v, ctl.PhaseGranting) }

// HasAllLocks reports whether a recovered cluster can grant locks as soon as it serves clients: its
// tree lacks none that a client holds.
func HasAllLocks(v store.View) bool {
	origin, _ := v.Get(ctl.Origin)
	all, rev := v.Get(ctl.AllLocks)
	return rev > 0 && bytes.Equal(all, origin)
}

// hasReached reports whether a cluster has reached a phase. There are no phases while recovery is
// off.
func hasReached(v store.View, phase ctl.Phase) bool {
	record, _ := foundingOf(v)
	return !IsOn(v) || lineage.HasReached(ClusterOf(v), record, phase)
}

// mayServe reports whether a cluster may enter ctl.PhaseServing: a majority of each group has the
// founding record on disk.
func mayServe(v store.View) bool {
	_, rev := v.Get(ctl.Begun)
	return IsRecorded(v) && Durable(v) >= rev
}

// Durable returns the revision up to which a majority of each group has the tree on disk, as far as
// v shows. It is 0 while recovery is off.
func Durable(v store.View) int64 {
	groups, _ := GroupsOf(v)
	if len(groups) == 0 {
		return 0
	}
	return durableIn(v, groups)
}

// DurableNow returns a function that is like Durable, but also counts newer reports that are not in
// v. reported maps the id of a node to the revision up to which the journal next to that node is on
// disk. Nodes that are not registered in v do not count: the others may have continued the cluster
// before such a node took this tree.
//
// Clients wait for each call of the function, so it does not read v again.
func DurableNow(v store.View) func(reported map[string]int64) int64 {
	groups, _ := GroupsOf(v)
	if len(groups) == 0 {
		return func(map[string]int64) int64 { return 0 }
	}

	inTree, nodes := make(map[string]int64), make(map[string][]string) // by the id of a journal
	for _, journal := range Union(groups) {
		inTree[journal] = SavedBy(v, journal)
	}
	if ids, err := v.Entries(ctl.Nodes, 0); err == nil {
		for id := range ids {
			journal := JournalOf(v, id)
			nodes[journal] = append(nodes[journal], id)
		}
	}

	return func(reported map[string]int64) int64 {
		return lineage.SavedByMajorities(groups, func(journal string) int64 {
			rev := inTree[journal]
			for _, id := range nodes[journal] {
				rev = max(rev, reported[id])
			}
			return rev
		})
	}
}

// HasSaved reports whether a majority of a group has a revision on disk, as far as v shows.
func HasSaved(v store.View, group JournalGroup, rev int64) bool {
	return durableIn(v, []JournalGroup{group}) >= rev
}

// durableIn returns the durable revision for some groups, as far as v shows.
func durableIn(v store.View, groups []JournalGroup) int64 {
	return lineage.SavedByMajorities(groups, func(journal string) int64 { return SavedBy(v, journal) })
}

// SavedBy returns the revision up to which a journal has the tree of this cluster on disk, or 0.
func SavedBy(v store.View, journal string) int64 {
	text, _ := v.Get(ctl.Saved + "/" + journal)
	return ctl.ParseSavedReport(string(text)).RevOf(ClusterOf(v))
}

// JournalOf returns the id of the journal of a registered node, or "".
func JournalOf(v store.View, node string) string {
	id, _ := v.Get(ctl.NodeFile(node, ctl.Journal))
	return string(id)
}

// JournalsOf returns the journal of each of the nodes; "": it has none.
func JournalsOf(v store.View, nodes []string) (journals []string) {
	for _, id := range nodes {
		journals = append(journals, JournalOf(v, id))
	}
	return journals
}

// StatusOf returns what the files under ctl.Recovery say. It leaves the fields about the members zero.
func StatusOf(v store.View) Status {
	groups, rev := GroupsOf(v)
	if len(groups) == 0 {
		return Status{Recorded: true, Serving: true, Grants: true}
	}

	_, first := v.Get(ctl.ID) // the revision with which this cluster began
	return Status{
		Groups:        groups,
		OnDisk:        durableIn(v, groups[:1]) >= rev,
		TreeDurable:   durableIn(v, groups) >= max(first, 1),
		Recorded:      IsRecorded(v),
		RecordDurable: mayServe(v),
		Serving:       IsServing(v),
		Grants:        MayGrant(v),
	}
}

// FilesIn returns State.Files for a tree: the number of files outside /ctl, or -1 if there are none.
func FilesIn(v store.View) int64 {
	files, _ := v.Totals()
	v.Walk(store.MustCompileGlob(ctl.Dir+"/**"), func(string, []byte, int64) bool {
		files--
		return true
	})
	if files == 0 {
		return -1
	}
	return int64(files)
}

// maxTimeSearch limits the changes that TimeIn examines. A longer search would not help: either nearly
// all changes have a timestamp, or none has.
const maxTimeSearch = 1000

// TimeIn returns the time of a tree's last change up to a revision, in nanoseconds since 1970, or 0 if
// it is unknown. The result may be too early, but never too late, so it never understates a loss of
// writes.
func TimeIn(v store.View, rev int64) int64 {
	changes, _ := v.ChangedPaths()
	examined := 0
	for changed, path := range changes {
		if f, ok := v.File(path); ok && changed <= rev && f.Rev == changed && origin.TimeOf(f.Fields) != 0 {
			return origin.TimeOf(f.Fields)
		}
		if examined++; examined == maxTimeSearch {
			break
		}
	}
	return 0
}
