package writer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// clusterIdentity knows which cluster a journal follows, and which ones it followed earlier: each
// recovery and each restore begins a cluster with a new id.
type clusterIdentity struct {
	load   func() savedTree // reads the journal, which can take long
	member bool             // a backup gives up no revisions

	mu      sync.Mutex
	name    string // "": the journal is empty
	place   lineage.Place
	hasRoot bool // place names it
}

// newClusterIdentity returns the identity for a journal. The archive a is the content of its
// folder, or nil.
func newClusterIdentity(j *journal.Journal, a *journal.Archive) *clusterIdentity {
	i := new(clusterIdentity)
	var newest *journal.Head
	for _, h := range allHeads(a) {
		i.addEarlier(h.Id)
		if newest == nil || h.Rev >= newest.Rev {
			newest = h
		}
	}

	name, id := j.Cluster()
	since := j.Rev()
	if newest != nil && (name == "" || newest.Rev > since) { // a snapshot, and no change after it
		name, id, since = newest.Cluster, newest.Id, newest.Rev
	}
	if name != "" {
		i.setCluster(name, id, since)
	}
	return i
}

// allHeads returns the heads of a folder's files, without those that cannot be read.
func allHeads(a *journal.Archive) (heads []*journal.Head) {
	if a == nil {
		return nil
	}
	for i := range a.Segments {
		if h, err := a.Segments[i].Head(); err == nil {
			heads = append(heads, h)
		}
	}

	for _, s := range a.Snapshots {
		if h, err := s.Head(); err == nil {
			heads = append(heads, h)
		}
	}
	return heads
}

// setCluster sets the cluster that the journal follows from a revision on.
func (i *clusterIdentity) setCluster(name, id string, since int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.addEarlier(i.place.ID)
	i.name, i.place.ID, i.place.Rev = name, id, since
}

// addRoot notes the root of the journal's cluster, which the heads of its files do not name.
func (i *clusterIdentity) addRoot(id string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.addEarlier(id)
	i.hasRoot = i.hasRoot || id != ""
}

// knowsRoot reports whether addRoot has noted a root.
func (i *clusterIdentity) knowsRoot() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.hasRoot
}

// addEarlier notes a cluster that the journal has followed. The caller holds i.mu, or is alone.
func (i *clusterIdentity) addEarlier(id string) {
	if id != "" && !slices.Contains(i.place.Earlier, id) {
		i.place.Earlier = append(i.place.Earlier, id)
	}
}

// currentPlace returns how far the journal has followed. ok is false if it is empty.
func (i *clusterIdentity) currentPlace() (p lineage.Place, ok bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	p = i.place
	p.Earlier = slices.Clone(p.Earlier)
	return p, i.name != ""
}

// fileReader reads a file at one node.
type fileReader = func(path string) (value []byte, rev int64, err error)

// admitNode accepts only nodes of the journal's cluster, and of a cluster that continues it. In
// another cluster the same revision is another change. It is the Admit function of client.Config.
func (i *clusterIdentity) admitNode(_ context.Context, read fileReader) error {
	place, ok := i.currentPlace()
	if !ok {
		return nil
	}
	next, err := readCluster(read)
	if err != nil {
		return err
	}
	if next.ID == place.ID || next.Continues(place) {
		return nil
	}

	if i.member || !i.knowsRoot() {
		own := i.load()
		i.addRoot(own.cluster.Root)
		place.Earlier = append(place.Earlier, own.cluster.Root)
		if next.Continues(place) || i.member && own.yieldsTo(next) {
			return nil
		}
	}
	if !next.Descends(place) {
		return fmt.Errorf("%w: its id is %q, and the journal is of %q", errOtherCluster, next.ID, place.ID)
	}
	return fmt.Errorf("%w: %q begins at revision %d, and the journal has %d of %q",
		errOtherCluster, next.ID, next.Began, place.Rev, place.ID)
}

// readCluster asks a node for its cluster.
func readCluster(read fileReader) (lineage.Cluster, error) {
	var failure error
	c := lineage.Parse(func(path string) ([]byte, int64) {
		if failure != nil {
			return nil, 0
		}
		value, rev, err := read(path)
		if top, _ := ctl.CutTop(path); top == ctl.Recovery && errors.Is(err, client.ErrPermission) {
			return nil, 0 // nodes of earlier releases hide these files from users with rules
		}
		failure = err
		return value, rev
	})
	return c, failure
}

// savedTree describes the newest complete tree of a journal. It is zero if that cannot be read.
type savedTree struct {
	cluster lineage.Cluster
	rev     int64
	digest  string // the content of ctl.Digest
	isNone  bool   // the journal has never had one
}

func (t savedTree) place() lineage.Place { return t.cluster.Place(t.rev) }

// yieldsTo reports whether the journal of a member with this tree may follow a cluster, whatever
// later revisions its files have. Its node has decided by the same tree.
func (t savedTree) yieldsTo(next lineage.Cluster) bool { return t.isNone || next.Continues(t.place()) }

// treeOnDisk reads the newest tree of a journal, again only if the journal has changed.
type treeOnDisk struct {
	storage journal.Disk
	dir     string

	mu    wait.Mutex // held while the journal is read
	stamp string     // of the journal when it was read
	tree  savedTree
}

func (d *treeOnDisk) load() savedTree {
	d.mu.Lock()
	defer d.mu.Unlock()
	stamp, _ := d.storage.Stamp(d.dir) // an error occurs again below
	if stamp != "" && stamp == d.stamp {
		return d.tree
	}

	latest, err := d.storage.LoadLatest(d.dir)
	if err != nil {
		return savedTree{isNone: errors.Is(err, journal.ErrNoSnapshot) && !errors.Is(err, journal.ErrLost)}
	}
	files := make(map[string]store.File)
	for f := range latest.Files() {
		if slices.Contains(lineage.Files, f.Path) || f.Path == ctl.Digest {
			files[f.Path] = f
		}
	}
	cluster := lineage.Parse(func(path string) ([]byte, int64) { return files[path].Value, files[path].Rev })
	d.stamp, d.tree = stamp, savedTree{cluster: cluster, rev: latest.Head.Rev, digest: string(files[ctl.Digest].Value)}
	return d.tree
}

var errOtherCluster = errors.New("a node of another cluster")
