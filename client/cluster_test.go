package client

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// nodeOfClusterID makes a node a member of cluster id, which started at revision 5 and is at rev.
// It has one file, /m/a, of revision 7.
func nodeOfClusterID(id string, rev int64, value string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.refuse = false
		a.answer = func(q *proto.Request) []*proto.Response {
			r := answerTo(q, 3)
			switch {
			case q.GetVerb() == proto.Request_GET && q.GetPath() == ctl.ID:
				r.Value, r.Rev = []byte(id), ptr[int64](5)
			case q.GetVerb() == proto.Request_REV:
				r.Rev = &rev
			case q.GetVerb() == proto.Request_SET:
				rev++
				r.Rev = ptr(rev)
			case q.GetVerb() == proto.Request_WALK && q.GetPath() == "/m/*":
				return []*proto.Response{eventFor(q, 5, "/m/a", value, 7), answerTo(q, 2)}
			default:
				return nil
			}
			return []*proto.Response{r}
		}
	}
}

// eachSuccessor runs a test with two clusters that replace one at revision 1000: one below that
// revision, and one above it.
func eachSuccessor(t *testing.T, test func(t *testing.T, w *fakeCluster, c *Client, replace func())) {
	for _, rev := range []int64{900, 2000} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1")
			w.do("a:1", nodeOfClusterID("A", 1000, "old"))
			c := w.client(w.config(), "a:1")
			synctest.Wait()
			test(t, w, c, func() {
				w.do("a:1", nodeOfClusterID("B", rev, "new"))
				w.cut("a:1")
			})
			c.Close()
		})
	}
}

func isOtherCluster(t *testing.T, like, err error) {
	t.Helper()
	assert.T(t, errors.Is(err, ErrOtherCluster), err)
	assert.T(t, errors.Is(err, like), err)
}

// Watches and waits promise every change, so they end when another cluster answers.
//
// Promise: new-cluster-ends-watches
func TestOtherClusterEndsWatches(t *testing.T) {
	eachSuccessor(t, func(t *testing.T, w *fakeCluster, c *Client, replace func()) {
		watch, err := c.Watch(t.Context(), "/m/*", 0)
		assert.Equal(t, nil, err)
		defer watch.Close()
		waited := make(chan error, 1)
		go func() {
			_, err := c.Wait(t.Context(), "/m/*", 1001)
			waited <- err
		}()
		synctest.Wait()
		replace()
		_, err = watch.Next()
		isOtherCluster(t, ErrTooLate, err)
		isOtherCluster(t, ErrTooLate, <-waited)

		watch, err = c.Watch(t.Context(), "/m/*", 0) // that of the new cluster lasts
		assert.Equal(t, nil, err)
		time.Sleep(time.Minute)
		assert.T(t, !watch.Pending())
		watch.Close()
	})
}

// A mirror continues with the files of the other cluster, whatever their revisions are.
//
// Promise: mirrors-follow-new-cluster
func TestOtherClusterIsMirrored(t *testing.T) {
	eachSuccessor(t, func(t *testing.T, w *fakeCluster, c *Client, replace func()) {
		m, err := c.Mirror(t.Context(), "/m/*")
		assert.Equal(t, nil, err)
		defer m.Close()
		var wg sync.WaitGroup
		wg.Go(func() {
			v, err := m.Next(t.Context(), 1000)
			assert.Equal(t, nil, err)
			assert.Equal(t, map[string]string{"/m/a": "new"}, viewContents(v))
		})

		wg.Go(func() {
			_, err := m.Await(t.Context(), 1001)
			isOtherCluster(t, ErrTooLate, err)
		})

		var seen []string
		for ch, err := range m.Changes(t.Context()) {
			assert.Equal(t, nil, err)
			assert.Equal(t, 1, len(ch.Events))
			seen = append(seen, string(ch.Events[0].Value))
			if len(seen) == 2 {
				break
			}
			synctest.Wait()
			replace()
		}

		wg.Wait()
		assert.Equal(t, []string{"old", "new"}, seen)
		v, err := m.Next(t.Context(), 1000)
		assert.Equal(t, nil, err)
		id, _ := v.cluster.ID()
		assert.Equal(t, "B", id)
	})
}

// A write that compares with a revision of the cluster before is not sent.
func TestOtherClusterRefusesOldRevisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.do("a:1", nodeOfClusterID("A", 1000, "old"))
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		w.do("a:1", func(a *fakeMember) { a.refuse = true })
		w.cut("a:1")
		synctest.Wait()
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := c.Set(t.Context(), "/m/a", 7, nil) // made before, though the new cluster has that revision, too
			isOtherCluster(t, ErrRevMismatch, err)
		})
		wg.Go(func() {
			_, err := c.Set(t.Context(), "/m/b", Clobber, nil)
			assert.Equal(t, nil, err)
		})
		synctest.Wait()
		w.do("a:1", nodeOfClusterID("B", 900, "new"))
		wg.Wait()
		assert.Equal(t, 1, w.got("a:1", proto.Request_SET))

		_, err := c.Set(t.Context(), "/m/a", 1000, nil)
		isOtherCluster(t, ErrRevMismatch, err)
		_, err = c.Commit(t.Context(), new(Txn).Check("/m/a", 1000).Set("/m/b", Clobber, nil))
		isOtherCluster(t, ErrRevMismatch, err)
		_, _, err = c.Get(t.Context(), "/m/a", At(1000))
		isOtherCluster(t, ErrTooLate, err)
		assert.Equal(t, 0, w.got("a:1", proto.Request_TXN))
		_, err = c.Set(t.Context(), "/m/a", 901, nil) // the revision of /m/b
		assert.Equal(t, nil, err)
		c.Close()
	})
}

// recoversCluster makes a node say that its cluster has recovered the files of another one.
func recoversCluster(id string) func(*fakeMember) {
	return func(a *fakeMember) {
		before := a.answer
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != proto.Request_GET || q.GetPath() != ctl.Origin {
				return before(q)
			}
			r := answerTo(q, 3)
			r.Value, r.Rev = []byte(id+" 1000"), ptr[int64](5)
			return []*proto.Response{r}
		}
	}
}

// A list can have the addresses of two clusters. After the first one has failed, the client uses
// the other one, and says so. No write begins in one of them and ends in the other, unless the
// second one has recovered the files of the first, or runs at its address.
func TestTwoClustersInOneList(t *testing.T) {
	const (
		twoLists = "b:1 belongs to another cluster than a:1: the address list names nodes of two clusters, or a new cluster has replaced the first one"
		replaced = "another cluster has taken the place of the one at a:1"
	)
	for _, c := range []struct {
		addr, why         string // of the other cluster
		one, recovers     bool
		began, laterWrite bool // whether writes succeed that began before the move, and after it
	}{
		{"b:1", twoLists, false, false, false, true},
		{"b:1", twoLists, true, false, false, false},
		{"b:1", twoLists, false, true, true, true},
		{"b:1", twoLists, true, true, true, true},
		{"a:1", replaced, false, false, true, true},
		{"a:1", replaced, true, false, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1", "b:1")
			w.do("a:1", nodeOfClusterID("A", 1000, ""))
			w.do("b:1", func(b *fakeMember) { b.refuse = true })
			cfg, log := w.config(), new(logBuffer)
			cfg.OneCluster, cfg.Log = c.one, slog.New(slog.NewTextHandler(log, nil))
			cl := w.client(cfg, "a:1", "b:1")
			synctest.Wait()
			w.do("a:1", func(a *fakeMember) { a.refuse = true })
			w.cut("a:1")
			synctest.Wait()
			set := func(rev int64, works bool) {
				_, err := cl.Set(t.Context(), "/m/a", rev, nil)
				if works {
					assert.Equal(t, nil, err)
					return
				}
				isOtherCluster(t, ErrRevMismatch, err)
				assert.Equal(t, "set /m/a: "+c.why, err.Error())
			}

			var began sync.WaitGroup
			for _, rev := range []int64{Missing, Clobber} {
				began.Go(func() { set(rev, c.began) })
			}

			synctest.Wait()
			w.do(c.addr, func(b *fakeMember) {
				nodeOfClusterID("B", 2000, "")(b)
				if c.recovers {
					recoversCluster("A")(b)
				}
			})

			began.Wait()
			set(Clobber, c.laterWrite)
			if !c.laterWrite {
				_, err := cl.NewSession(t.Context())
				isOtherCluster(t, ErrRevMismatch, err)
			}
			cl.Close()
			assert.Equal(t, 1, strings.Count(log.buf.String(), c.why), log.buf.String())
		})
	}
}

// losesQuorum has a node answer as before, but for reads that take a majority.
func losesQuorum(a *fakeMember) {
	before := a.answer
	a.answer = func(q *proto.Request) []*proto.Response {
		if q.GetVerb() == proto.Request_REV && !q.GetLocal() {
			return []*proto.Response{refusalOf(q, proto.Response_OTHER, "no quorum")}
		}
		return before(q)
	}
}

// Nodes of the client's own cluster are taken first, and those of another one if there is no other
// way.
func TestOwnClusterComesFirst(t *testing.T) {
	for range 10 {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1", "b:1", "c:1")
			w.do("a:1", nodeOfClusterID("A", 1000, ""))
			w.do("b:1", nodeOfClusterID("B", 1000, ""))
			w.do("c:1", nodeOfClusterID("A", 1000, ""))
			c := w.client(w.config(), "a:1")
			synctest.Wait()
			c.conns.SetNodeAddr("b", "b:1")
			c.conns.SetNodeAddr("c", "c:1")
			w.cut("a:1")
			assert.Equal(t, nil, c.Nop(t.Context()))
			waitForAddr(t, c, "c:1")
			w.do("a:1", func(a *fakeMember) { a.refuse = true })
			w.do("c:1", losesQuorum)
			time.Sleep(time.Minute)
			w.cut("c:1")
			assert.Equal(t, nil, c.Nop(t.Context()))
			waitForAddr(t, c, "c:1")
			w.do("c:1", func(a *fakeMember) { a.refuse = true })
			w.cut("c:1")
			assert.Equal(t, nil, c.Nop(t.Context()))
			waitForAddr(t, c, "b:1")
			c.Close()
		})
	}
}

// A client knows the other nodes as soon as it is connected: the one that it was given may die at
// once.
func TestFirstNodeDiesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() != proto.Request_WALK || q.GetPath() != addrGlob {
					return nil
				}
				return []*proto.Response{eventFor(q, 5, "/ctl/node/b/addr", "b:1", 9), answerTo(q, 2)}
			}
		})
		c := w.client(w.config(), "a:1")
		w.do("a:1", func(a *fakeMember) { a.refuse = true })
		w.cut("a:1")
		assert.Equal(t, nil, c.Nop(t.Context()))
		waitForAddr(t, c, "b:1")
		c.Close()
	})
}
