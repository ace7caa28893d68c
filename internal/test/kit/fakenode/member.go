package fakenode

import (
	"maps"
	"net"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// Member is a cluster of one node that recovers from a journal.
type Member struct {
	*Node
	Addr string
	End  func()
}

// StartMember starts a node that uses the journal id, and whose cluster has these files since
// revision first. An empty addr is a new one, at which further nodes can start.
func StartMember(t *testing.T, addr, id string, first int64, files map[string]string) *Member {
	t.Helper()
	st, err := store.Restore(store.Config{}, first, first, func(yield func(store.File) bool) {
		for _, path := range slices.Sorted(maps.Keys(files)) {
			if !yield(store.File{Path: path, Value: []byte(files[path]), Rev: first}) {
				return
			}
		}
	})

	assert.Equal(t, nil, err)
	if addr == "" {
		addr, err = testcluster.FreeAddr()
		assert.Equal(t, nil, err)
	}

	l, err := net.Listen("tcp", addr)
	assert.Equal(t, nil, err)
	n, end, err := ServeAt(l, server.Config{Store: st, Journal: id})
	assert.Equal(t, nil, err)
	return &Member{n, l.Addr().String(), end}
}

// Put writes a file, and returns its revision.
func (n *Member) Put(t *testing.T, path, value string) (rev int64) {
	t.Helper()
	var err error
	n.Do(func() {
		err = n.Write(path, value)
		rev = n.Store.View().Applied()
	})
	assert.Equal(t, nil, err)
	return rev
}

// ClusterFiles returns a small tree of the cluster id. origin is the content of ctl.Origin, and
// root is the first cluster in ctl.Begun. An empty one leaves its file out.
func ClusterFiles(id, origin, root string) map[string]string {
	files := map[string]string{ctl.Name: "c", ctl.ID: id, "/data": "of " + id}
	if origin != "" {
		files[ctl.Origin] = origin
	}
	if root != "" {
		files[ctl.Begun] = root + " " + id + " 1"
	}
	return files
}
