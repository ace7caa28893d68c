package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
)

// clusterIdentity knows which cluster a journal follows, and which ones it followed earlier: a
// restored cluster has a new id.
type clusterIdentity struct {
	loadRoot func() string // reads root from a member's journal; nil: it is a backup alone

	mu    sync.Mutex
	name  string // "": the journal is empty
	id    string // of the cluster that the journal follows; "": it has no id
	since int64  // a revision of that one
	known map[string]bool
	root  string // the first cluster, from which all clusters of the journal descend; "": not known yet
}

// newClusterIdentity returns the identity for a journal. The archive a is the content of its
// folder, or nil.
func newClusterIdentity(j *journal.Journal, a *journal.Archive) *clusterIdentity {
	i := &clusterIdentity{known: map[string]bool{}}
	var newest *journal.Head
	for _, h := range allHeads(a) {
		i.known[h.Id] = true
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
	i.name, i.id, i.since = name, id, since
	i.known[id] = true
}

// admitNode accepts only nodes of the journal's cluster, and of a cluster that was restored from
// it. In another cluster the same revision is another change. It is the Admit function of
// client.Config.
func (i *clusterIdentity) admitNode(_ context.Context, read func(path string) ([]byte, int64, error)) error {
	if i.isEmpty() {
		return nil
	}
	id, _, err := read(ctl.ID)
	if err != nil {
		return err
	}

	origin, begun, err := read(ctl.Origin)
	if err != nil {
		return err
	}

	var mark []byte
	if i.loadRoot != nil {
		if mark, _, err = read(ctl.Begun); err != nil {
			return err
		}
	}

	i.mu.Lock()
	defer i.mu.Unlock()
	from, root := firstWord(origin), firstWord(mark)
	if from != "" && root != "" && !i.known[from] {
		if i.root == "" {
			i.root = i.loadRoot()
		}
		if root == i.root {
			from = i.id // it continued that one over clusters that this journal has not seen
		}
	}
	if err := i.checkCluster(string(id), from, begun); err != nil {
		return err
	}
	i.root = cmp.Or(root, i.root)
	return nil
}

// firstWord returns the cluster with which ctl.Origin and ctl.Begun begin.
func firstWord(value []byte) string {
	word, _, _ := strings.Cut(string(value), " ")
	return word
}

// loadRoot reads the first cluster from a journal's tree of a revision.
func loadRoot(d journal.Disk, dir string, rev int64) string {
	a, err := d.Read(dir)
	if err != nil {
		return ""
	}
	t, err := a.At(rev, nil)
	if err != nil {
		return ""
	}
	return firstWord(t.Files[ctl.Begun].Value)
}

func (i *clusterIdentity) isEmpty() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.name == ""
}

// checkCluster returns an error unless the journal can follow the cluster id. That cluster was
// restored from another one and begins at about revision begun; without a restore, from is empty. A
// cluster that was replaced is refused: either its id is known and is not the current one, or it
// begins below the journal's last revision of the current cluster. The caller holds i.mu.
func (i *clusterIdentity) checkCluster(id, from string, begun int64) error {
	switch {
	case id == i.id:
		return nil
	case i.known[id]:
		return fmt.Errorf("%w: the journal went on from %q to %q", errOtherCluster, id, i.id)
	case from == "" || !i.known[from]:
		return fmt.Errorf("%w: its id is %q, and the journal is of %q", errOtherCluster, id, i.id)
	case begun <= i.since:
		return fmt.Errorf("%w: %q begins at revision %d, and the journal has %d of %q",
			errOtherCluster, id, begun, i.since, i.id)
	}
	return nil
}

var errOtherCluster = errors.New("a node of another cluster")
