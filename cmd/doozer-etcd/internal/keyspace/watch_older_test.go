package keyspace

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	nodeserver "github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// refusingNode refuses some reads, and answers the later ones.
type refusingNode struct {
	*fakenode.Node
	refusals atomic.Int64
	why      error
}

func (n *refusingNode) Read(r api.Reader) {
	if n.refusals.Add(-1) < 0 {
		n.Node.Read(r)
		return
	}
	n.DoLater(func() {
		r.ReadReady(n.why)
		r.Flush()
	})
}

// watchWithoutHistory returns a watch of the key /barrier, at a node that has these files and no
// changes up to revision 9000.
func watchWithoutHistory(t *testing.T, files ...store.File) (*watch, *refusingNode) {
	slices.SortFunc(files, func(a, b store.File) int { return strings.Compare(a.Path, b.Path) })
	st, err := store.Restore(store.Config{}, 9000, 9000, slices.Values(files))
	assert.Equal(t, nil, err)
	fake, _, end, err := fakenode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)

	node := &refusingNode{Node: fake}
	s, err := nodeserver.New(nodeserver.Config{Store: st, Node: node, Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	go s.Serve(l)
	// t.Context ends before cleanups run, and the connections have to end before their node does.
	t.Cleanup(func() { assert.Equal(t, nil, s.Shutdown(context.Background())) })

	ctx := patientContext(t)
	c, err := client.Dial(ctx, l.Addr().String())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	keys := &Store{Client: c, Dir: "/etcd"}
	stream := &watchStream{WatchServer: &WatchServer{Store: keys, gateway: keys}, ctx: ctx, sender: ownWatcher{}}
	return &watch{watchStream: stream, q: new(pb.WatchCreateRequest), keys: RangeOf([]byte("/barrier"), nil)}, node
}

func fileAt(rev int64, path, value string) store.File {
	return store.File{Path: path, Value: []byte(value), Rev: rev}
}

// The keys prove that the watch has missed nothing, but for a moment they cannot be read.
func TestWatchOutlastsMomentWithoutMajority(t *testing.T) {
	t.Parallel()
	for _, why := range []error{api.ErrNoQuorum, api.ErrReadonly} {
		for _, from := range []int64{2001, 3000} {
			t.Run(why.Error(), func(t *testing.T) {
				t.Parallel()
				w, node := watchWithoutHistory(t, fileAt(1000, ctl.ID, "A"),
					fileAt(2000, Dir("/etcd").Path("/barrier"), ""), fileAt(3000, Dir("/etcd").Path("/b"), ""))
				node.why = why
				node.refusals.Store(2)
				assert.Equal(t, nil, w.sendOlder(from, 3000, 9000))
				assert.T(t, node.refusals.Load() < 0)
			})
		}
	}
}

// An empty cluster has taken the place of the one in which the client has seen a key.
func TestWatchEndsInEmptyCluster(t *testing.T) {
	t.Parallel()
	w, _ := watchWithoutHistory(t, fileAt(5000, ctl.ID, "B"))
	err := w.sendOlder(3000, 1, 9000)
	assert.T(t, errors.Is(err, client.ErrTooLate), err)
}

// A released node says only "too late", whatever the reason is.
func TestWhichRevisionsClusterHasKept(t *testing.T) {
	t.Parallel()
	recovered := func(lost, continues string) []store.File {
		return []store.File{
			fileAt(5001, ctl.ID, "C"), fileAt(1000, ctl.Name, "local"), fileAt(5002, ctl.Origin, "B 4500"),
			fileAt(5003, ctl.Lost, lost), fileAt(5004, ctl.Continues, continues),
		}
	}
	first := []store.File{fileAt(5001, ctl.ID, "A")}
	for name, c := range map[string]struct {
		files      []store.File
		rev, floor int64
		kept       bool
	}{
		"of this cluster":         {first, 6000, 5500, true},
		"of a quiet cluster":      {first, 6000, 1, true},
		"no change was seen":      {first, 2, 1, true},
		"of another cluster":      {first, 3000, 1, false},
		"lossless":                {recovered("4500 5000", "B 4500 C 5000"), 3000, 2000, true},
		"lossy":                   {recovered("4500 5000", ""), 3000, 2000, false},
		"before a lossy one":      {recovered("2500 4000\n4500 5000", "B 4500 C 5000"), 3000, 2000, false},
		"after a lossy one":       {recovered("2500 4000\n4500 5000", "B 4500 C 5000"), 4200, 2000, true},
		"no key has ever changed": {recovered("4500 5000", "B 4500 C 5000"), 3000, 1, false},
	} {
		w, _ := watchWithoutHistory(t, c.files...)
		kept, err := w.Latest(w.ctx).keptAllSince(c.rev, c.floor)
		assert.Equal(t, []any{c.kept, nil}, []any{kept, err}, name)
	}
}

// A recovery from an old disk counts as lossless. A client that continues after a dropped change
// has to read the keys again.
func TestWatchEndsAfterUndoneChange(t *testing.T) {
	t.Parallel()
	w, _ := watchWithoutHistory(t, fileAt(5001, ctl.ID, "B"), fileAt(5002, ctl.Lost, "4500 5000"),
		fileAt(5003, ctl.Continues, "A 4500 B 5000"), fileAt(4000, Dir("/etcd").Path("/barrier"), ""))
	w.feed = newFeed(w.Store, NewFeedMemory(MaxFeedBytes))
	defer w.feed.stopUnused()
	for start, want := range map[int64]int64{4001: 0, 4501: 0, 4502: 5001, 5001: 0} {
		_, compacted, err := w.begin(start)
		assert.Equal(t, []any{want, nil}, []any{compacted, err}, start)
	}
}

// When a stream ends with an error, its client continues all watches except those that were
// canceled.
func TestEndOfStreamCancelsNoWatch(t *testing.T) {
	t.Parallel()
	w, node := watchWithoutHistory(t, fileAt(1000, ctl.ID, "A"))
	sent := new(sentAnswers)
	w.stream, w.feed = sent, newFeed(w.Store, NewFeedMemory(MaxFeedBytes))
	w.next, w.feed.floor, w.feed.began = 2000, 3000, 9000
	w.ctx, w.cancel = context.WithCancel(w.ctx)
	node.why = api.ErrNoQuorum
	node.refusals.Store(math.MaxInt64)

	w.running.Go(w.readOlder)
	for node.refusals.Load() == math.MaxInt64 && wait.Sleep(w.ctx, time.Millisecond) {
	}
	w.cancel()
	w.running.Wait()
	assert.Equal(t, 0, len(sent.all))
}
