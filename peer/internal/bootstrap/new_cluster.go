package bootstrap

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// founder is a member of a new cluster.
type founder struct {
	id, addr string
	journal  string // the id of the member's journal; "": none
}

// files returns the files that register a founding member in the first tree, until the member registers
// itself.
func (m founder) files() []store.File {
	files := []store.File{registry.NewFile(m.id, ctl.Addr, m.addr)}
	if m.journal != "" {
		files = append(files, registry.NewFile(m.id, ctl.Journal, m.journal))
	}
	return files
}

// foundCluster makes the tree of a new cluster that is empty, and begins at the revision first.
func (cfg *Config) foundCluster(me *handshake.Identity, first int64, members ...founder) (*snapshot.State, error) {
	st, err := store.NewAt(cfg.Limits, first)
	if err != nil {
		return nil, err
	}

	id := handshake.NewID()
	// Changes carry a timestamp only once the format is set, so ctl.Format comes first.
	files := slices.Concat([]store.File{formatFile(st.View())}, cfg.firstFiles(me, id, members),
		cfg.journalFiles(id, id, first, members))
	return beginCluster(st, me, files, me.Clock.FoundingTime(0))
}

// beginCluster writes files to the first tree of a new cluster. Each write takes one revision, and
// File.Rev is the revision that it expects to replace. Then alpha no-ops follow, so that the membership
// in these files is in force.
//
// The last write is that of ctl.Format. It follows the id: see refusesOldNodes. In a stored tree of
// format 0, the writes before it have no timestamps.
func beginCluster(st *store.Store, me *handshake.Identity, files []store.File, at time.Time) (*snapshot.State, error) {
	files = append(slices.Clip(files), formatFile(st.View()))
	base, hasTimes := st.View().Applied(), st.View().Format() > 0
	now := origin.Origin{Time: at}
	var log []store.Entry
	for i, f := range files {
		set := store.Step{Kind: store.Set, Path: f.Path, Value: f.Value, Rev: f.Rev}
		if hasTimes {
			set.Fields = now.AppendFields(nil)
		}
		hasTimes = hasTimes || f.Path == ctl.Format
		mutation, err := store.EncodeStep(&set)
		if err != nil {
			return nil, fmt.Errorf("boot: %w", err)
		}
		log = append(log, store.Entry{Seqn: base + int64(i+1), Mutation: mutation})
	}

	applied := base + int64(len(log)) + me.Alpha
	for i, err := range st.Apply(log, applied, nil) {
		if err != nil {
			return nil, fmt.Errorf("boot: %s: %w", files[i].Path, err)
		}
	}

	config := consensus.Membership{From: base + 1, Members: registry.Members(st.View())}
	return &snapshot.State{
		Store:       st,
		Consensus:   consensus.State{Applied: applied, Configs: []consensus.Membership{config}},
		FirstCommit: applied + 1,
	}, nil
}

// firstFiles returns the entries of a new cluster: the founders' addresses, a slot for each of
// them, free slots up to cfg.Members, and the name and id of the cluster. This node is one of the
// founders.
func (cfg *Config) firstFiles(me *handshake.Identity, id string, members []founder) []store.File {
	files := registry.NewFiles(me)
	for _, m := range members {
		if m.id != me.ID {
			files = append(files, m.files()...)
		}
	}

	files = append(files,
		store.File{Path: ctl.Name, Value: []byte(me.Cluster)},
		store.File{Path: ctl.ID, Value: []byte(id)})
	for i := range max(len(members), cfg.Members) {
		slot := store.File{Path: ctl.SlotFile(strconv.Itoa(i))}
		if i < len(members) {
			slot.Value = []byte(members[i].id)
		}
		files = append(files, slot)
	}
	return files
}

// journalFiles returns the files with which recovery is on in a new cluster, if each founder has a
// journal. root is the id of the first cluster from which this one descends.
func (cfg *Config) journalFiles(root, id string, first int64, members []founder) []store.File {
	var group recovery.JournalGroup
	for _, m := range members {
		if m.journal == "" || slices.Contains(group, m.journal) {
			return nil
		}
		group = append(group, m.journal)
	}
	return []store.File{
		{Path: ctl.Journals, Value: recovery.FormatGroups([]recovery.JournalGroup{group})},
		{Path: ctl.Begun, Value: ctl.FormatBegun(ctl.Founding{Root: root, Cluster: id, First: first + 1})},
		{Path: ctl.Durable, Value: ctl.FormatDurable(!cfg.FastWrites)},
	}
}

// clockRev returns the revision at which a new cluster begins, by this machine's clock.
func (cfg *Config) clockRev() int64 {
	now := cfg.Wall.Time()
	first := store.FirstRev(now)
	if first == 0 {
		cfg.Log.Warn("the clock is wrong: clients may take the new cluster for an earlier one, because its revisions begin at 0",
			"time", now)
	}
	return first
}
