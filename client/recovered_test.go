package client

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// recoveredNode makes a node a member of cluster id, which is at revision rev. continues is the
// content of ctl.Continues. Its history has one change of /m/a, at the revision after rev.
func recoveredNode(id string, rev int64, continues string) func(*fakeMember) {
	return func(a *fakeMember) {
		nodeOfClusterID(id, rev, "read")(a)
		others := a.answer
		a.answer = func(q *proto.Request) []*proto.Response {
			follows := q.GetVerb() == proto.Request_WATCH || q.GetVerb() == proto.Request_WAIT
			switch {
			case q.GetPath() == ctl.Continues:
				return []*proto.Response{eventFor(q, 3, "", continues, 6)}
			case follows && q.GetPath() == "/**" && q.GetRev() <= rev:
				return []*proto.Response{refusalOf(q, proto.Response_TOO_LATE, proto.DetailRecovered+": why")}
			case follows && q.GetPath() == "/m/*" && q.GetRev() <= rev+1:
				return []*proto.Response{eventFor(q, 5, "/m/a", id, rev+1)}
			}
			return others(q)
		}
	}
}

// beforeRecovery returns a client of the cluster A, with a watch that has returned the change at
// revision 1001. replace makes the only node one of another cluster.
func beforeRecovery(t *testing.T) (w *fakeCluster, c *Client, watch *Watch, replace func(func(*fakeMember))) {
	w = newWorld(t, "a:1", "b:1")
	w.do("a:1", recoveredNode("A", 1000, ""))
	w.do("b:1", func(a *fakeMember) { a.refuse = true })
	c = w.client(w.config(), "a:1", "b:1")
	t.Cleanup(func() { c.Close() })
	watch, err := c.Watch(t.Context(), "/m/*", 0)
	assert.Equal(t, nil, err)
	expectChange(t, watch, 1001)
	return w, c, watch, func(as func(*fakeMember)) {
		synctest.Wait()
		w.do("a:1", as)
		w.cut("a:1")
	}
}

func expectChange(t *testing.T, w *Watch, rev int64) {
	t.Helper()
	ev, err := w.Next()
	assert.Equal(t, []any{rev, nil}, []any{ev.Rev, err})
}

func TestWhichRecoveriesWatchesCross(t *testing.T) {
	for name, c := range map[string]struct {
		continues string
		crosses   bool
	}{
		"lossless":                       {"A 1001 C 4000", true},
		"two that the client has missed": {"A 1001 B 2000\nB 2500 C 4000", true},
		"the first of two lost writes":   {"B 2500 C 4000", false},
		"the second of two lost writes":  {"A 1001 B 2000", false},
		"a restore":                      {"", false},
		"a reported change was dropped":  {"A 1000 C 4000", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, _, watch, replace := beforeRecovery(t)
				replace(recoveredNode("C", 5000, c.continues))
				if c.crosses {
					expectChange(t, watch, 5001)
					return
				}
				_, err := watch.Next()
				isOtherCluster(t, ErrTooLate, err)
			})
		})
	}
}

// The cluster lists only its latest recoveries, so a watch must not depend on the first one.
func TestWatchCrossesOneRecoveryAfterAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, watch, replace := beforeRecovery(t)
		replace(recoveredNode("B", 3000, "A 1001 B 2000"))
		expectChange(t, watch, 3001)
		replace(recoveredNode("C", 5000, "B 3001 C 4000"))
		expectChange(t, watch, 5001)
	})
}

func TestWaitContinuesFromDroppedRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, _, replace := beforeRecovery(t)
		go replace(recoveredNode("B", 3000, "A 1001 B 2000"))
		ev, err := c.Wait(t.Context(), "/m/*", 1010)
		assert.Equal(t, []any{int64(3001), nil}, []any{ev.Rev, err})
	})
}

// The disks have gone back, so a recovery that counts as lossless has dropped a change which the
// client has seen. No wait continues after that change, whenever it begins.
func TestWaitEndsAfterUndoneChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, _, replace := beforeRecovery(t)
		go replace(recoveredNode("B", 3000, "A 1000 B 2000"))
		for _, from := range []int64{1010, 1002} {
			_, err := c.Wait(t.Context(), "/m/*", from)
			isOtherCluster(t, ErrTooLate, err)
		}
		ev, err := c.Wait(t.Context(), "/m/*", 1001)
		assert.Equal(t, []any{int64(3001), nil}, []any{ev.Rev, err})
	})
}

// A compare-and-set begins while all nodes are down.
func TestWhichRecoveriesWaitingWritesCross(t *testing.T) {
	for name, c := range map[string]struct {
		continues string
		rev       int64
		crosses   bool
	}{
		"lossless":                      {"A 1001 B 2000", 1001, true},
		"a restore":                     {"", 1001, false},
		"its revision was dropped":      {"A 1001 B 2000", 1002, false},
		"a reported change was dropped": {"A 1000 B 2000", 900, false},
	} {
		for _, write := range []func(*testing.T, *Client) error{
			func(t *testing.T, db *Client) error { return db.Del(t.Context(), "/m/a", c.rev) },
			func(t *testing.T, db *Client) error {
				return errorOf(db.Commit(t.Context(), new(Txn).Set("/m/a", c.rev, nil)))
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				w, db, _, replace := beforeRecovery(t)
				replace(setDown(true))
				synctest.Wait()
				time.AfterFunc(time.Second, func() { w.do("a:1", recoveredNode("B", 3000, c.continues)) })
				err := write(t, db)
				assert.Equal(t, []bool{c.crosses, !c.crosses}, []bool{err == nil, errors.Is(err, ErrOtherCluster)}, name, err)
			})
		}
	}
}

// A client with OneCluster writes to a cluster of the same root, however many it has missed.
func TestOneClusterFollowsItsRoot(t *testing.T) {
	nodeOf := func(root, id string, first int64) func(*fakeMember) {
		files := map[string]string{ctl.ID: id, ctl.Origin: "MISSED 1", ctl.Begun: root + " " + id + " 1 serving"}
		return func(a *fakeMember) {
			nodeOfClusterID(id, first+100, "")(a)
			others := a.answer
			a.answer = func(q *proto.Request) []*proto.Response {
				if value, ok := files[q.GetPath()]; ok {
					return []*proto.Response{eventFor(q, 3, "", value, first)}
				}
				return others(q)
			}
		}
	}
	for _, root := range []string{"ROOT", "FOREIGN"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1")
			w.do("a:1", nodeOf("ROOT", "A", 1000))
			cfg := w.config()
			cfg.OneCluster = true
			c := w.client(cfg, "a:1")
			defer c.Close()
			synctest.Wait()
			w.do("a:1", nodeOf(root, "D", 5000))
			w.cut("a:1")
			synctest.Wait()
			_, err := c.Set(t.Context(), "/m/a", Clobber, nil)
			assert.Equal(t, root == "ROOT", err == nil, root, err)
		})
	}
}

// All nodes refuse such a watch, so the client asks no other one.
func TestWatchOfAllFilesEndsAtRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, _, replace := beforeRecovery(t)
		all, err := c.Watch(t.Context(), "/**", 0)
		assert.Equal(t, nil, err)
		replace(recoveredNode("B", 3000, "A 1001 B 2000"))
		time.Sleep(time.Second)

		before := w.dialed()
		_, err = all.Next()
		isOtherCluster(t, ErrTooLate, err)
		_, err = c.Wait(t.Context(), "/**", 1001)
		isOtherCluster(t, ErrTooLate, err)
		assert.Equal(t, before, w.dialed())
	})
}

func TestMirrorCrossesRecoveryWithoutReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, _, replace := beforeRecovery(t)
		m, err := c.Mirror(t.Context(), "/m/*")
		assert.Equal(t, nil, err)
		go replace(func(a *fakeMember) {
			recoveredNode("B", 3000, "A 1001 B 2000")(a)
			others := a.answer
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() == proto.Request_WALK && q.GetPath() == "/m/*" {
					t.Error("the mirror reads its files again")
				}
				return others(q)
			}
		})
		for range 2 { // from before the recovery, and from after it
			v, err := m.Await(t.Context(), 3001)
			assert.Equal(t, nil, err)
			assert.Equal(t, map[string]string{"/m/a": "B"}, viewContents(v))
		}
	})
}

// A node that has missed the recovery would end all watches.
func TestClientNeverGoesBackToEarlierCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, watch, replace := beforeRecovery(t)
		replace(recoveredNode("B", 3000, "A 1001 B 2000"))
		expectChange(t, watch, 3001)

		w.do("b:1", recoveredNode("A", 1000, ""))
		replace(func(a *fakeMember) { a.refuse = true })
		time.AfterFunc(time.Minute, func() { w.do("a:1", recoveredNode("B", 3500, "A 1001 B 2000")) })
		expectChange(t, watch, 3501)
	})
}

// The lost site of a forced quorum still serves, and may have recovered by itself.
func TestClientNeverGoesToSupersededCluster(t *testing.T) {
	node := func(id, line string) func(*fakeMember) {
		return func(a *fakeMember) {
			nodeOfClusterID(id, 3000, id)(a)
			others := a.answer
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetPath() == ctl.Line {
					return []*proto.Response{eventFor(q, 3, "", line, 6)}
				}
				return others(q)
			}
		}
	}
	forced := node("F", "K 9 9 F forced 2000")
	for _, other := range []struct{ id, line, want string }{
		{"K", "", "F"},
		{"L", "K 20 20 L recovered", "F"},
		{"G", "K 20 20 G forced 2500", "G"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1", "b:1")
			w.do("a:1", forced)
			w.do("b:1", func(a *fakeMember) { a.refuse = true })
			c := w.client(w.config(), "a:1", "b:1")
			defer c.Close()
			synctest.Wait()

			w.do("b:1", node(other.id, other.line))
			w.do("a:1", func(a *fakeMember) { a.refuse = true })
			w.cut("a:1")
			time.Sleep(time.Minute)
			id, _ := c.conns.Cluster().ID()
			assert.Equal(t, other.want, id, other.id)
		})
	}
}

// Only one of seven nodes has the history, and it answers after a moment.
func TestWatchFindsNodeWithHistory(t *testing.T) {
	const rev = 100_000
	for _, verb := range []proto.Request_Verb{proto.Request_WATCH, proto.Request_WAIT} {
		synctest.Test(t, func(t *testing.T) {
			addrs := []string{"a:1", "b:1", "c:1", "d:1", "e:1", "f:1", "g:1"}
			w := newWorld(t, addrs...)
			c := w.client(w.config(), addrs[0])
			defer c.Close()
			synctest.Wait()
			for _, addr := range addrs {
				c.conns.SetNodeAddr(addr, addr)
				w.do(addr, keepsFrom(rev))
			}
			w.do("g:1", func(a *fakeMember) { a.refuse = true; keepsFrom(rev - 1)(a) })
			time.AfterFunc(vainPause/10, func() { w.do("g:1", func(a *fakeMember) { a.refuse = false }) })

			if verb == proto.Request_WAIT {
				ev, err := c.Wait(t.Context(), "/x*", rev)
				assert.Equal(t, []any{int64(rev), nil}, []any{ev.Rev, err})
				return
			}
			watch, err := c.Watch(t.Context(), "/x*", rev)
			assert.Equal(t, nil, err)
			expectChange(t, watch, rev)
		})
	}
}

// One node is down, and the client has moved so often that it may not move again for long.
func TestWaitIsTooLateSoon(t *testing.T) {
	const rev = 100_000
	synctest.Test(t, func(t *testing.T) {
		addrs := []string{"a:1", "b:1"}
		w := newWorld(t, addrs...)
		c := w.client(w.config(), addrs[0])
		defer c.Close()
		synctest.Wait()
		for _, addr := range addrs {
			c.conns.SetNodeAddr(addr, addr)
		}
		w.do("a:1", keepsFrom(rev))
		w.do("b:1", func(a *fakeMember) { a.refuse = true })

		for _, moves := range []int{0, 7} {
			for made := 0; made < moves || dialedAddr(c) != "a:1"; time.Sleep(time.Second) {
				w.do("b:1", setDown(false))
				if c.conns.TryMove(t.Context()) {
					made++
				}
			}
			w.do("b:1", setDown(true))
			synctest.Wait()
			c.conns.ReplaceNodes(map[string]string{"a:1": "a:1", "b:1": "b:1"})
			began := time.Now()
			_, err := c.Wait(t.Context(), "/x*", rev)
			assert.T(t, errors.Is(err, ErrTooLate), err)
			assert.T(t, time.Since(began) <= 3*vainPause/2, time.Since(began))
		}
	})
}

// keepsFrom has a node keep the changes after a revision. /x has changed at each.
func keepsFrom(kept int64) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			switch {
			case q.Rev == nil || q.GetPath() == addrGlob:
				return nil
			case q.GetRev() > kept:
				return []*proto.Response{eventFor(q, 5, "/x", "", q.GetRev())}
			}
			r := refusalOf(q, proto.Response_TOO_LATE, "")
			r.At = &kept
			return []*proto.Response{r}
		}
	}
}
