package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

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

// A user with rules may not learn when hidden keys were deleted. So a range with some has no proof.
func TestKeysStandInForHistoryOfUser(t *testing.T) {
	testenv.SkipIfShort(t)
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
	assert.Equal(t, 1, len((<-app.Watch(ctx, "/app/a", from, clientv3.WithPrefix())).Events))
	assert.NotEqual(t, int64(0), (<-app.Watch(ctx, "/app/", from, clientv3.WithPrefix())).CompactRevision)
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
	a := <-c.Watch(ctx, "/a", clientv3.WithRev(keyspace.NoChange+1))
	assert.T(t, a.CompactRevision > 0 && len(a.Events) == 0, a.Err())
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
	a := <-app.Watch(ctx, "/app/", clientv3.WithPrefix(), clientv3.WithRev(keyspace.NoChange+1))
	assert.Equal(t, nil, a.Err())
	assert.Equal(t, put.Header.Revision, a.Events[0].Kv.ModRevision)
}

// A client has seen a key whose deletion has left the history. The directory gets its deletion mark
// before or after that.
func TestWatchFromBeforeForgottenDeletion(t *testing.T) {
	testenv.SkipIfShort(t)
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
			ctx, dir := patientContext(t), keyspace.Dir("/"+name)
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
				seen = set(dir.Path(key), "")
			}
			assert.Equal(t, nil, admin.Del(ctx, dir.Path(c.keys[0]), client.Clobber))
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
			set(dir.Path("/c"), "")

			a := <-resumed
			assert.T(t, a.CompactRevision > 0 && len(a.Events) == 0, "want a compaction, got", a.Events, a.Err())
			a = <-fresh
			assert.T(t, len(a.Events) == 1, "want a watch from a new list to work, got", a.Err())
			if len(c.keys) > 1 {
				assert.NotEqual(t, int64(0), (<-watchAfter(keyspace.NoChange)).CompactRevision)
			}
		})
	}
}
