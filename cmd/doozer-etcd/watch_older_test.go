package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	nodeserver "github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// refusingNode refuses some reads, and answers the later ones.
type refusingNode struct {
	*fakenode.Node
	refusals atomic.Int64
	why      error
}

func (n *refusingNode) Read(r nodeserver.Reader) {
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
	t.Cleanup(func() { s.Shutdown(t.Context()) })

	ctx := patientContext(t)
	c, err := client.Dial(ctx, l.Addr().String())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	keys := &keyStore{client: c, dir: "/etcd"}
	stream := &watchStream{watchServer: &watchServer{keyStore: keys, gateway: keys}, ctx: ctx}
	return &watch{watchStream: stream, q: new(pb.WatchCreateRequest), keys: rangeOf([]byte("/barrier"), nil)}, node
}

func fileAt(rev int64, path, value string) store.File {
	return store.File{Path: path, Value: []byte(value), Rev: rev}
}

// The keys prove that the watch has missed nothing, but for a moment they cannot be read.
func TestWatchOutlastsMomentWithoutMajority(t *testing.T) {
	t.Parallel()
	for _, why := range []error{nodeserver.ErrNoQuorum, nodeserver.ErrReadonly} {
		for _, from := range []int64{2001, 3000} {
			t.Run(why.Error(), func(t *testing.T) {
				t.Parallel()
				w, node := watchWithoutHistory(t, fileAt(1000, ctl.ID, "A"),
					fileAt(2000, keyDir("/etcd").path("/barrier"), ""), fileAt(3000, keyDir("/etcd").path("/b"), ""))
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
		kept, err := w.latest(w.ctx).keptAllSince(c.rev, c.floor)
		assert.Equal(t, []any{c.kept, nil}, []any{kept, err}, name)
	}
}

// A recovery from an old disk counts as lossless. A client that continues after a dropped change
// has to read the keys again.
func TestWatchEndsAfterUndoneChange(t *testing.T) {
	t.Parallel()
	w, _ := watchWithoutHistory(t, fileAt(5001, ctl.ID, "B"), fileAt(5002, ctl.Lost, "4500 5000"),
		fileAt(5003, ctl.Continues, "A 4500 B 5000"), fileAt(4000, keyDir("/etcd").path("/barrier"), ""))
	w.feed = newFeed(w.keyStore, newFeedMemory(maxFeedBytes))
	defer w.feed.stopUnused()
	for start, want := range map[int64]int64{4001: 0, 4501: 0, 4502: 5001, 5001: 0} {
		_, compacted, err := w.begin(start)
		assert.Equal(t, []any{want, nil}, []any{compacted, err}, start)
	}
}

// trimHistory writes until all present revisions have left the history of a node.
func trimHistory(t *testing.T, admin *client.Client) {
	ctx := patientContext(t)
	rev, err := admin.Rev(ctx)
	assert.Equal(t, nil, err)
	poll.Limit(patience).Until(t, "the history is trimmed", func() bool {
		_, err := admin.Set(ctx, "/other", client.Clobber, nil)
		status, _ := admin.Status(ctx)
		return err == nil && status != nil && status.FirstKept > rev
	})
}

// A user with rules may not learn when keys were deleted. So only a key that exists is a proof.
func TestKeysStandInForHistoryOfUser(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	_, node := startNodeIn(t,
		append(os.Environ(), "DOOZER_RWSECRET="+rootSecret, "DOOZER_ROSECRET=the secret for reads"), "-hist", "100")
	admin, err := client.Config{Secret: rootSecret}.Dial(ctx, node)
	assert.Equal(t, nil, err)
	defer admin.Close()
	setUser(t, admin, appSecret)
	uri := "doozer:?ca=" + node + "&sk=" + strings.ReplaceAll(rootSecret, " ", "%20")
	app, err := logIn(t, "app", appSecret, startServer(t, uri))
	assert.Equal(t, nil, err)

	put, err := app.Put(ctx, "/app/a", "old")
	assert.Equal(t, nil, err)
	trimHistory(t, admin)
	from := clientv3.WithRev(put.Header.Revision)
	assert.Equal(t, 1, len((<-app.Watch(ctx, "/app/a", from)).Events))
	assert.NotEqual(t, int64(0), (<-app.Watch(ctx, "/app/absent", from)).CompactRevision)
}

// A client lists a store without keys, and begins its watch after others have written some.
func TestWatchFromBeforeFirstKey(t *testing.T) {
	t.Parallel()
	ctx, c := patientContext(t), dialClient(t, startServer(t, startNode(t)))
	empty, err := c.Get(ctx, "/a")
	assert.Equal(t, nil, err)
	for _, op := range []clientv3.Op{clientv3.OpPut("/a", "1"), clientv3.OpDelete("/a"), clientv3.OpPut("/b", "2")} {
		_, err := c.Do(ctx, op)
		assert.Equal(t, nil, err)
	}

	for _, from := range []int64{empty.Header.Revision, empty.Header.Revision + 1} {
		var seen []string
		for changes := c.Watch(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(from)); len(seen) < 3; {
			a, ok := <-changes
			assert.T(t, ok && a.Err() == nil, from, a.Err())
			for _, ev := range a.Events {
				seen = append(seen, string(ev.Kv.Key)+string(ev.Kv.Value))
			}
		}
		assert.Equal(t, []string{"/a1", "/a", "/b2"}, seen)
	}
}

// The history lacks the first keys, so a watch from before them has to end.
func TestWatchFromBeforeForgottenKeys(t *testing.T) {
	t.Parallel()
	ctx, c := patientContext(t), dialClient(t, startServer(t, startNode(t, "-hist", "1")))
	for range 200 {
		_, err := c.Put(ctx, "/a", "")
		assert.Equal(t, nil, err)
	}
	a := <-c.Watch(ctx, "/a", clientv3.WithRev(noChange+1))
	assert.T(t, a.CompactRevision > 0 && len(a.Events) == 0, a.Err())
}

// When a stream ends with an error, its client continues all watches except those that were
// canceled.
func TestEndOfStreamCancelsNoWatch(t *testing.T) {
	t.Parallel()
	w, node := watchWithoutHistory(t, fileAt(1000, ctl.ID, "A"))
	sent := new(sentAnswers)
	w.stream, w.feed = sent, newFeed(w.keyStore, newFeedMemory(maxFeedBytes))
	w.next, w.feed.floor, w.feed.began = 2000, 3000, 9000
	w.ctx, w.cancel = context.WithCancel(w.ctx)
	node.why = nodeserver.ErrNoQuorum
	node.refusals.Store(math.MaxInt64)

	w.running.Go(w.readOlder)
	for node.refusals.Load() == math.MaxInt64 && wait.Sleep(w.ctx, time.Millisecond) {
	}
	w.cancel()
	w.running.Wait()
	assert.Equal(t, 0, len(sent.all))
}

// A user with rules may not read the deletion mark, so the gateway reads it.
func TestUserWatchesFromBeforeFirstKey(t *testing.T) {
	t.Parallel()
	ctx, j := patientContext(t), startJournaled(t, 1, testcluster.NoTLS)
	setUser(t, j.admin, appSecret)
	uri := "doozer:?ca=" + j.admin.Addr() + "&sk=" + j.Admin.Secret
	put, err := dialClient(t, startServer(t, uri)).Put(ctx, "/app/a", "")
	assert.Equal(t, nil, err)
	j.restart(0)

	app, err := logIn(t, "app", appSecret, startServer(t, uri))
	assert.Equal(t, nil, err)
	a := <-app.Watch(ctx, "/app/", clientv3.WithPrefix(), clientv3.WithRev(noChange+1))
	assert.Equal(t, nil, a.Err())
	assert.Equal(t, put.Header.Revision, a.Events[0].Kv.ModRevision)
}

// A client has seen a key whose deletion has left the history. The directory gets its deletion mark
// before or after that.
func TestWatchFromBeforeForgottenDeletion(t *testing.T) {
	t.Parallel()
	_, node := startNodeIn(t,
		append(os.Environ(), "DOOZER_RWSECRET="+rootSecret, "DOOZER_ROSECRET=the secret for reads"), "-hist", "100")
	admin, err := client.Config{Secret: rootSecret}.Dial(patientContext(t), node)
	assert.Equal(t, nil, err)
	defer admin.Close()
	secret, err := rights.NewSecret("1", parentSecret)
	assert.Equal(t, nil, err)

	user, root := "gateway:"+parentSecret, strings.ReplaceAll(rootSecret, " ", "%20")
	for name, c := range map[string]struct {
		secret, firstRight string
		startsFirst        bool
		keys               []string // the first one is deleted
	}{
		"user-first":       {user, "write", true, []string{"/a", "/b"}},
		"user-later":       {user, "write", false, []string{"/a", "/b"}},
		"user-refused":     {user, "read", true, []string{"/a", "/b"}},
		"user-later-empty": {user, "write", false, []string{"/a"}},
		"root-later-empty": {root, "write", false, []string{"/a"}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, dir := patientContext(t), keyDir("/"+name)
			set := func(path, value string) int64 {
				rev, err := admin.Set(ctx, path, client.Clobber, []byte(value))
				assert.Equal(t, nil, err)
				return rev
			}
			allow := func(right string) { set(rights.FilePath("gateway"), fmt.Sprintf("%v\n%s %s/**", secret, right, dir)) }
			gateway := sync.OnceValue(func() *clientv3.Client {
				addr, _ := startWith(t, "doozer:?ca="+node+"&sk="+c.secret, &options{dir: string(dir)})
				return dialClient(t, addr)
			})
			allow(c.firstRight)
			if c.startsFirst {
				gateway()
			}

			var seen int64
			for _, key := range c.keys {
				seen = set(dir.path(key), "")
			}
			assert.Equal(t, nil, admin.Del(ctx, dir.path(c.keys[0]), client.Clobber))
			allow("write")
			trimHistory(t, admin)
			watchAfter := func(rev int64) clientv3.WatchChan {
				return gateway().Watch(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(rev+1))
			}
			resumed := watchAfter(seen)
			list, err := gateway().Get(ctx, "/", clientv3.WithPrefix())
			assert.Equal(t, nil, err)
			trimHistory(t, admin)
			fresh := watchAfter(list.Header.Revision)
			set(dir.path("/c"), "")

			a := <-resumed
			assert.T(t, a.CompactRevision > 0 && len(a.Events) == 0, "want a compaction, got", a.Events, a.Err())
			a = <-fresh
			assert.T(t, len(a.Events) == 1, "want a watch from a new list to work, got", a.Err())
			if len(c.keys) > 1 {
				assert.NotEqual(t, int64(0), (<-watchAfter(noChange)).CompactRevision)
			}
		})
	}
}
