package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// offer is what a node without a tree can contribute to the recovery of its cluster: the newest
// state of the journal next to it, or the tree that it had in memory before it gave up its cluster.
// It is not modified.
type offer struct {
	journal string         // the id of the journal; "" if the node has no usable journal
	state   recovery.State // without any data: the zero State
	time    int64          // the time of state's latest revision, in Unix nanoseconds; 0: unknown
	highest int64          // the highest revision that the node knows of
	// began is the revision at which the journal's cluster began. For a damaged journal, it is the
	// journal's last revision.
	began   int64
	tree    *store.Store      // the tree that state describes; nil without any data
	known   []string          // the addresses of the members in this state
	hosts   map[string]string // the address of each journal's node, by journal id
	problem error             // why the journal is unusable for a recovery
	remains remains           // the readable part of a damaged journal
	short   error             // why a part of the journal's history could not be loaded
	memory  bool              // the journal does not have this state: only the memory of this process has it
	took    time.Duration     // how long reading the journal took
}

// errOtherName reports that the tree in a journal belongs to a cluster with another name.
var errOtherName = errors.New("it is the journal of another cluster")

// readOffer returns the offer of a node whose journal is in dir. memory is the tree that the process had
// before, or nil. The tree from the journal has a history, within the limits. A journal that is damaged
// does not count. This takes long if the tree is large.
func readOffer(disk journal.Disk, dir, id, cluster string, limits store.Config, memory *store.Store) *offer {
	o := &offer{journal: id}
	onDisk, err := loadJournal(disk, dir, cluster, limits)
	if now, other := disk.ReadID(dir); err == nil && (other != nil || now != id) {
		err = errors.New("the journal was replaced while it was being read")
	}
	if err != nil {
		o.journal, o.problem = "", err
	}
	if err != nil && !errors.Is(err, errOtherName) {
		o.remains = readRemains(disk, dir, id)
		o.began = o.remains.rev
	}
	if onDisk != nil {
		o.highest, o.short = onDisk.Head.Last, onDisk.Shortened
		o.began = lineage.Of(onDisk.Store.View()).Began
		o.addTree(onDisk.Store, onDisk.Head.ChangeTime())
	}
	o.addTree(memory, 0)
	o.memory = memory != nil && o.tree == memory
	return o
}

// addTree makes st the offered tree, unless st is nil or no newer than the tree offered so far. at is
// the time of its latest revision, or 0 to look that time up in its history.
func (o *offer) addTree(st *store.Store, at int64) {
	if st == nil {
		return
	}
	v := st.View()
	o.highest = max(o.highest, recovery.HighestIn(v))
	s := recovery.StateOf(v)
	s.MayLack, s.Written, s.Files = isDoubtfulRecovery(v), recovery.WrittenIn(v), recovery.FilesIn(v)
	if len(s.Groups) == 0 {
		s.Groups = recovery.GroupsBefore(recovery.JournalsOf(v, slices.Collect(registry.Nodes(v))))
	}
	if at == 0 || s.Rev < v.Rev() { // the later revisions are of a recovery that never served
		at = recovery.TimeIn(v, s.Rev)
	}
	if o.tree == nil || s.Compare(o.state) > 0 {
		o.tree, o.state, o.time = st, s, at
		o.noteMembers(v)
	}
}

// loadJournal returns the newest state of a journal, or nil if it is empty.
func loadJournal(disk journal.Disk, dir, cluster string, limits store.Config) (*journal.Loaded, error) {
	l, err := disk.LoadStore(dir, limits)
	switch {
	case errors.Is(err, journal.ErrNoSnapshot) && !errors.Is(err, journal.ErrLost):
		return nil, nil
	case err != nil:
		return nil, err
	case l.Head.Cluster != "" && l.Head.Cluster != cluster:
		return nil, fmt.Errorf("%s: %w, %.40q, and this node belongs to %.40q",
			dir, errOtherName, l.Head.Cluster, cluster)
	}
	return l, nil
}

// noteMembers sets o.known and o.hosts from the addresses of the nodes that are registered in v.
func (o *offer) noteMembers(v store.View) {
	o.known, o.hosts = nil, make(map[string]string)
	if claim, ok := recovery.ClaimOn(v); ok {
		o.known = append(o.known, claim.Addr)
	}
	for id := range registry.Nodes(v) {
		addr := registry.Addr(v, id)
		if addr == "" || addr == ctl.NoAddr {
			continue
		}
		journal := recovery.JournalOf(v, id)
		if registry.HasSlot(v, id) || slices.Contains(recovery.Union(o.state.Groups), journal) {
			o.known = append(o.known, addr)
		}
		if journal != "" {
			o.hosts[journal] = addr
		}
	}
}

// countLoneJournal lets the journal recover its cluster although recovery was off, so that the tree
// lists no journals. This is safe if the cluster had only one member.
func (o *offer) countLoneJournal() {
	if o.tree == nil || o.journal == "" || canBeRecovered(o.tree.View()) || len(registry.Members(o.tree.View())) > 1 {
		return
	}
	o.state.Groups = []recovery.JournalGroup{{o.journal}}
}
