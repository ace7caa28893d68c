package writer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/journal"
)

// clusterIdentity knows which cluster a journal follows, and which ones it followed earlier: each
// recovery and each restore begins a cluster with a new id.
type clusterIdentity struct {
	load   func() savedTree // reads the journal, which can take long
	member bool             // true for a member's journal, whose node chooses the cluster

	// set when a backup refuses another cluster that descends from the same original cluster as its own
	refused atomic.Bool

	mu      sync.Mutex
	name    string // the cluster's name, or "" if the journal is empty
	place   lineage.Place
	hasRoot bool // place.Earlier includes the original cluster, from which the journal's cluster descends.
}

// newClusterIdentity returns the identity for a journal. The archive a is the content of its directory,
// or nil.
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
	if newest != nil && (name == "" || newest.Rev > since) { // The journal ends with a snapshot.
		name, id, since = newest.Cluster, newest.Id, newest.Rev
	}
	if name != "" {
		i.setCluster(name, id, since)
	}
	return i
}

// allHeads returns the heads of a journal's files, without those that cannot be read.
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

// addRoot records the id of the root, the first cluster from which the journal's cluster descends. The
// heads of the journal's files do not name the root.
func (i *clusterIdentity) addRoot(id string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.addEarlier(id)
	i.hasRoot = i.hasRoot || id != ""
}

// knowsRoot reports whether addRoot has recorded the original cluster, from which the journal's cluster
// descends.
func (i *clusterIdentity) knowsRoot() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.hasRoot
}

// addEarlier notes a cluster that the journal has followed. The caller holds i.mu, or has not shared i
// yet.
func (i *clusterIdentity) addEarlier(id string) {
	if id != "" && !slices.Contains(i.place.Earlier, id) {
		i.place.Earlier = append(i.place.Earlier, id)
	}
}

// currentPlace returns the journal's position in the succession of clusters: its cluster's id, a
// revision of that cluster, and the ids of earlier clusters. ok is false if the journal is empty.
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
// Errors: errOtherCluster, and for a backup errLacksData.
func (i *clusterIdentity) admitNode(_ context.Context, read fileReader) error {
	place, ok := i.currentPlace()
	if !ok {
		return nil
	}
	next, err := readCluster(read)
	if err != nil {
		return err
	}
	switch {
	case next.ID == place.ID:
		return nil
	case i.member && (next.Continues(place) || i.load().yieldsTo(next)):
		return nil
	case !i.sharesOrigin(next):
		return fmt.Errorf("%w: its id is %q, and the journal belongs to %q", errOtherCluster, next.ID, place.ID)
	case !i.member:
		return i.admitToBackup(read)
	case next.Began > place.Rev:
		return nil
	}
	return fmt.Errorf("%w: %q begins at revision %d, and the journal already has revision %d of %q",
		errOtherCluster, next.ID, next.Began, place.Rev, place.ID)
}

// sharesOrigin reports whether c and the journal's cluster descend from the same original cluster.
func (i *clusterIdentity) sharesOrigin(c lineage.Cluster) bool {
	if !i.knowsRoot() {
		i.addRoot(i.load().cluster.Root)
	}
	place, _ := i.currentPlace()
	return c.Descends(place)
}

// admitToBackup decides whether a backup may follow a node whose cluster differs from the journal's, but
// has the same origin.
func (i *clusterIdentity) admitToBackup(read fileReader) error {
	next, err := readNodeCluster(read)
	if err != nil {
		return err
	}
	err = i.checkCoverage(next)
	if err != nil {
		i.refused.Store(true)
	}
	return err
}

// checkCoverage returns errLacksData unless next is the journal's cluster, or a recovered cluster with
// all of the journal's durable data. A backup may follow such a cluster without asking its other
// addresses.
func (i *clusterIdentity) checkCoverage(next nodeCluster) error {
	place, _ := i.currentPlace()
	if next.ID == place.ID || next.Continues(place) && next.Recovered && i.load().isCoveredBy(next) {
		return nil
	}
	return fmt.Errorf("the cluster %s %w; the backup switches to that cluster once most of the configured addresses serve it", next.ID, errLacksData)
}

// nodeCluster is the cluster that a node serves, with the line of clusters that led to it.
type nodeCluster struct {
	lineage.Cluster
	line lineage.Line
}

func (c nodeCluster) tip() lineage.Tip {
	return lineage.Tip{Root: c.Root, Cluster: c.ID, First: c.Began, Line: c.line}
}

func (c nodeCluster) supersedes(other nodeCluster) bool { return c.line.Supersedes(other.tip()) }

// readCluster asks a node for its cluster.
func readCluster(read fileReader) (lineage.Cluster, error) { return parseAtNode(read, lineage.Parse) }

// readNodeCluster asks a node for its cluster, and for that cluster's ancestry.
func readNodeCluster(read fileReader) (nodeCluster, error) {
	return parseAtNode(read, func(get func(string) ([]byte, int64)) nodeCluster {
		return nodeCluster{lineage.Parse(get), lineage.ParseLine(get)}
	})
}

// parseAtNode calls a parser of package lineage with the files of a node.
func parseAtNode[T any](read fileReader, parse func(get func(string) ([]byte, int64)) T) (T, error) {
	var failure error
	parsed := parse(func(path string) ([]byte, int64) {
		if failure != nil {
			return nil, 0
		}
		value, rev, err := read(path)
		failure = err
		return value, rev
	})
	return parsed, failure
}

var (
	errOtherCluster = errors.New("the node belongs to another cluster")
	errLacksData    = errors.New("may lack durable data of this backup")
)
