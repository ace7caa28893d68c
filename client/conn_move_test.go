package client

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// forgetHistory has a node keep no history of /x.
func forgetHistory(a *fakeMember) {
	a.answer = func(q *proto.Request) []*proto.Response {
		if q.GetVerb() != proto.Request_WATCH || q.GetPath() != "/x*" {
			return nil
		}
		return []*proto.Response{refusalOf(q, proto.Response_TOO_LATE, "")}
	}
}

// keepHistory has a node know of a change to /x at revision 8.
func keepHistory(a *fakeMember) {
	a.answer = func(q *proto.Request) []*proto.Response {
		if q.GetVerb() != proto.Request_WATCH || q.GetPath() != "/x*" {
			return nil
		}
		return []*proto.Response{eventFor(q, 5, "/x", "", 8)}
	}
}

// dialed is how often anything was dialed.
func (w *fakeCluster) dialed() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.dials)
}

// threeNodes is a client of three nodes that behave alike.
func threeNodes(t *testing.T, as func(*fakeMember)) (*fakeCluster, *Client) {
	w := newWorld(t, "a:1", "b:1", "c:1")
	c := w.client(w.config(), "a:1", "b:1", "c:1")
	synctest.Wait()
	for _, addr := range []string{"a:1", "b:1", "c:1"} {
		w.do(addr, as)
		c.conns.SetNodeAddr(addr, addr)
	}
	return w, c
}

// Where all nodes refuse writes, as under an overload, they are not burdened
// with connections as well; once one takes them it is found.
func TestReadonlyEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := threeNodes(t, refuseVerb(proto.Request_SET, proto.Response_READONLY, ""))
		before := w.dialed()
		for range 100 {
			_, err := c.Set(t.Context(), "/a", Clobber, nil)
			assert.T(t, errors.Is(err, ErrReadonly), err)
		}

		assert.Equal(t, freeMoves, w.dialed()-before)
		for _, addr := range []string{"a:1", "b:1", "c:1"} {
			assert.T(t, w.got(addr, proto.Request_SET) > 0, addr)
		}

		begun := time.Now()
		for time.Since(begun) < 10*time.Minute {
			_, err := c.Set(t.Context(), "/a", Clobber, nil)
			assert.T(t, errors.Is(err, ErrReadonly), err)
			time.Sleep(100 * time.Millisecond)
		}

		dials := w.dialed() - before
		assert.T(t, dials >= 20 && dials <= 45, dials)
		for _, addr := range []string{"a:1", "b:1", "c:1"} {
			if addr != c.conns.Current().Inspect().Addr {
				w.do(addr, func(a *fakeMember) { a.answer = nil })
			}
		}

		begun = time.Now()
		for err := error(ErrReadonly); err != nil; {
			time.Sleep(10 * time.Millisecond)
			_, err = c.Set(t.Context(), "/a", Clobber, nil)
		}

		assert.T(t, time.Since(begun) <= maxPause, time.Since(begun))
		time.Sleep(maxPause + 2*calmAfter) // all is forgotten
		was := c.conns.Current().Inspect().Addr
		w.do(was, refuseVerb(proto.Request_SET, proto.Response_READONLY, ""))
		_, err := c.Set(t.Context(), "/a", Clobber, nil)
		assert.Equal(t, nil, err)
		c.Close()
	})
}

// A revision that no node has any more is asked of each node once, not of each
// node for each watch.
func TestTooLateEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := threeNodes(t, forgetHistory)
		before := w.dialed()
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				watch, err := c.Watch(t.Context(), "/x*", int64(1+i%3))
				assert.Equal(t, nil, err)
				_, err = watch.Next()
				assert.T(t, errors.Is(err, ErrTooLate), err)
				watch.Close()
			})
			if i%2 == 0 {
				wg.Wait()
			}
		}
		wg.Wait()
		assert.T(t, w.dialed()-before <= 3*freeMoves, w.dialed()-before)
		c.Close()
	})
}

// A stream does not end with ErrTooLate before all nodes that may have the revision were asked,
// even if the last move found no node.
func TestTooLateAfterVainMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("a:1", "a:1")
		c.conns.SetNodeAddr("b:1", "b:1")
		w.do("b:1", func(a *fakeMember) { a.refuse = true })
		w.do("a:1", refuseVerb(proto.Request_GET, proto.Response_OTHER, "no quorum"))
		_, _, err := c.Get(t.Context(), "/a")
		assert.T(t, errors.Is(err, ErrNoQuorum), err)
		w.do("a:1", forgetHistory)
		w.do("b:1", keepHistory)
		w.do("b:1", func(a *fakeMember) { a.refuse = false })
		watch, err := c.Watch(t.Context(), "/x*", 3)
		assert.Equal(t, nil, err)
		ev, err := watch.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(8), ev.Rev)
		c.Close()
	})
}

// A call that waits for a move ends with its context or client, and returns that reason.
func TestEndDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, closes := range []bool{true, false} {
			w := newWorld(t, "a:1", "b:1")
			c := w.client(w.config(), "a:1")
			synctest.Wait()
			c.conns.SetNodeAddr("b:1", "b:1")
			w.do("b:1", func(a *fakeMember) { a.mute = true })
			w.do("a:1", func(a *fakeMember) {
				a.answer = func(q *proto.Request) []*proto.Response {
					switch {
					case q.GetVerb() == proto.Request_WATCH && q.GetPath() == "/x*":
						return []*proto.Response{refusalOf(q, proto.Response_TOO_LATE, "")}
					case q.GetVerb() == proto.Request_GET && !q.GetLocal():
						return []*proto.Response{refusalOf(q, proto.Response_OTHER, "no quorum")}
					case q.GetVerb() == proto.Request_SET:
						return []*proto.Response{refusalOf(q, proto.Response_READONLY, "")}
					}
					return nil
				}
			})

			ctx, cancel := context.WithCancel(t.Context())
			exp := ErrClosed
			if !closes {
				exp = context.Canceled
			}

			watch, err := c.Watch(ctx, "/x*", 3)
			assert.Equal(t, nil, err)
			var wg sync.WaitGroup
			ends := func(f func() error) {
				wg.Go(func() {
					err := f()
					assert.T(t, errors.Is(err, exp), err)
					assert.T(t, !conn.IsAnswer(err), err)
				})
			}

			ends(func() error { _, err := watch.Next(); return err })
			ends(func() error { _, _, err := c.Get(ctx, "/a"); return err })
			ends(func() error { _, err := c.Set(ctx, "/a", Clobber, nil); return err })
			time.Sleep(100 * time.Millisecond)
			if closes {
				c.Close()
			} else {
				cancel()
			}
			wg.Wait()
			cancel()
			c.Close()
		}
	})
}

// A connection that is lost while a better node is looked for is noticed as
// soon as any.
func TestLossDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b:1", "b:1")
		w.do("b:1", func(a *fakeMember) { a.mute = true })
		c.conns.SuggestMove(c.conns.Current())
		synctest.Wait()
		w.cut("a:1")
		begun := time.Now()
		_, _, err := c.Get(t.Context(), "/a")
		assert.Equal(t, nil, err)
		assert.T(t, time.Since(begun) <= 2*dialStagger, time.Since(begun))
		c.Close()
	})
}

// historySince has a node keep history from a revision on only.
func historySince(from int64) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			switch {
			case !strings.HasPrefix(q.GetPath(), "/x"):
				return nil
			case q.Rev != nil && q.GetRev() < from:
				return []*proto.Response{refusalOf(q, proto.Response_TOO_LATE, "")}
			case q.GetVerb() == proto.Request_WAIT:
				return []*proto.Response{eventFor(q, 4, "/x", "", q.GetRev())}
			case q.GetVerb() == proto.Request_WALK:
				return []*proto.Response{eventFor(q, 5, "/x", "", 1), answerTo(q, 2)}
			}
			return nil
		}
	}
}

// pastReads are the reads that may want history.
var pastReads = map[string]func(t *testing.T, c *Client, rev int64, opts ...ReadOption) error{
	"get": func(t *testing.T, c *Client, rev int64, opts ...ReadOption) error {
		_, _, err := c.Get(t.Context(), "/x", append(opts, At(rev))...)
		return err
	},
	"wait": func(t *testing.T, c *Client, rev int64, _ ...ReadOption) error {
		_, err := c.Wait(t.Context(), "/x*", rev)
		return err
	},
	"walk": func(t *testing.T, c *Client, rev int64, opts ...ReadOption) error {
		for _, err := range c.Walk(t.Context(), "/x", append(opts, At(rev))...) {
			if err != nil {
				return err
			}
		}
		return nil
	},
}

// A revision that one node no longer has is requested from another one.
func TestPastElsewhere(t *testing.T) {
	for name, read := range pastReads {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "a:1", "b:1")
				c := w.client(w.config(), "a:1")
				synctest.Wait()
				c.conns.SetNodeAddr("a:1", "a:1")
				c.conns.SetNodeAddr("b:1", "b:1")
				w.do("a:1", historySince(1000))
				w.do("b:1", historySince(5))
				assert.Equal(t, nil, read(t, c, 1001))
				waitForAddr(t, c, "a:1")
				assert.Equal(t, nil, read(t, c, 7))
				waitForAddr(t, c, "b:1")
				c.Close()
			})
		})
	}
}

// A revision that no node has is requested from each of them once.
func TestPastIsGone(t *testing.T) {
	for name, read := range pastReads {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, c := threeNodes(t, historySince(1000))
				dials := w.dialed()
				for range 100 {
					err := read(t, c, 7)
					assert.T(t, errors.Is(err, ErrTooLate), err)
				}
				assert.T(t, w.dialed()-dials <= 2, w.dialed()-dials)
				c.Close()
			})
		})
	}
}

// No node has a revision below 1, and a local read means the node that there
// is: neither is worth a move.
func TestPastThatIsNotSought(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := threeNodes(t, historySince(1000))
		dials := w.dialed()
		for _, rev := range []int64{0, -1} {
			assert.T(t, errors.Is(pastReads["get"](t, c, rev), ErrTooLate))
			assert.T(t, errors.Is(pastReads["walk"](t, c, rev), ErrTooLate))
		}
		assert.T(t, errors.Is(pastReads["get"](t, c, 7, Local()), ErrTooLate))
		assert.T(t, errors.Is(pastReads["walk"](t, c, 7, Local()), ErrTooLate))
		assert.Equal(t, dials, w.dialed())
		c.Close()
	})
}
