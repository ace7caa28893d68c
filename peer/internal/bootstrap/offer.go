package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// offer is what a node without a tree can contribute to the recovery of its cluster: the newest
// state of the journal next to it, or the tree that it had in memory before it gave up its cluster.
// It is not modified.
type offer struct {
	journal string            // the id of the journal; "": it has none that counts
	state   recovery.State    // without any data: the zero State
	time    int64             // when the latest revision of that state came, in nanoseconds since 1970; 0: unknown
	highest int64             // the highest revision that the node knows of
	began   int64             // the revision at which the cluster in the journal began; if that is damaged, its last
	tree    *store.Store      // with this state; nil without any data
	known   []string          // the addresses of the members in this state
	hosts   map[string]string // by journal, the address of the node that was next to it
	problem error             // why the journal does not count
	remains remains           // of a journal that does not count
	short   error             // why the history of the tree is shorter than the journal should make it
	memory  bool              // the journal does not have this state: only the memory of this process has it
	took    time.Duration     // to read the journal
}

// errOtherName reports that the tree in a journal is of a cluster with another name.
var errOtherName = errors.New("it is the journal of another cluster")

// readOffer returns the offer of a node with the journal in a folder, and a tree in memory, or nil.
// The tree from the journal has a history, within the limits. A journal that is damaged does not
// count. This takes long if the tree is large.
func readOffer(disk journal.Disk, dir, id, cluster string, limits store.Config, memory *store.Store) *offer {
	o := &offer{journal: id}
	onDisk, err := loadJournal(disk, dir, cluster, limits)
	if now, other := disk.ReadID(dir); err == nil && (other != nil || now != id) {
		err = errors.New("another journal took its place while it was read")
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

// addTree offers a tree that had its latest revision at a time, unless the tree is nil, or older
// than the present one. If at is 0, the tree's history has the time.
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

// noteMembers stores where the members were, and the nodes next to the journals that count.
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

// countLoneJournal makes the journal count though the tree does not name it, because recovery was
// off when it was written. This is safe if the cluster had only one member.
func (o *offer) countLoneJournal() {
	if o.tree == nil || o.journal == "" || canBeRecovered(o.tree.View()) || len(registry.Members(o.tree.View())) > 1 {
		return
	}
	o.state.Groups = []recovery.JournalGroup{{o.journal}}
}
