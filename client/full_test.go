package client

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// refuseFull makes a node refuse all new clients, in answer to their first request.
func refuseFull(a *fakeMember) {
	a.answer = func(q *proto.Request) []*proto.Response {
		return []*proto.Response{refusalOf(q, proto.Response_OTHER, "node full")}
	}
}

// A client goes to another node where one is full, and tells so if all are.
func TestFullNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", refuseFull)
		c := w.client(w.config(), "a:1", "b:1")
		assert.Equal(t, "b:1", c.conns.Current().Inspect().Addr)
		c.Close()

		w.do("b:1", refuseFull)
		_, err := w.config().Dial(t.Context(), "doozer:?ca=a:1&ca=b:1")
		assert.T(t, errors.Is(err, ErrUnreachable) && errors.Is(err, ErrFull), err)
		w.serving.Wait()
	})
}

// A watch that one node refuses because it is full is opened at another one. If all are full, the
// reader gets the refusal.
func TestFullOfWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noRoom := refuseVerb(proto.Request_WATCH, proto.Response_OTHER, "node full")
		w, c := threeNodes(t, noRoom)
		defer c.Close()
		first := c.conns.Current().Inspect().Addr
		for _, addr := range []string{"a:1", "b:1", "c:1"} {
			if addr != first {
				w.do(addr, keepHistory)
			}
		}
		seen, err := c.Watch(t.Context(), "/x*", 8)
		assert.Equal(t, nil, err)
		ev, err := seen.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(8), ev.Rev)
		assert.T(t, c.conns.Current().Inspect().Addr != first)

		for addr := range w.nodes {
			w.do(addr, noRoom)
		}
		time.Sleep(time.Minute)
		in, err := c.Watch(t.Context(), "/y*", 8)
		assert.Equal(t, nil, err)
		_, err = in.Next()
		assert.T(t, errors.Is(err, ErrFull), err)
	})
}

// refuseWaiting makes a node wait for its cluster, without any data yet.
func refuseWaiting(a *fakeMember) {
	a.answer = func(q *proto.Request) []*proto.Response {
		if q.GetVerb() == proto.Request_SELF {
			return nil
		}
		return []*proto.Response{refusalOf(q, proto.Response_READONLY, "the node waits for its cluster")}
	}
}

// A client passes over a node that waits for its cluster. If there is no other it says why, or,
// being patient, waits as well.
func TestNodeAwaitsItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", refuseWaiting)
		c := w.client(w.config(), "a:1", "b:1")
		assert.Equal(t, "b:1", c.conns.Current().Inspect().Addr)
		c.Close()

		_, err := w.config().Dial(t.Context(), "a:1")
		assert.T(t, errors.Is(err, ErrUnreachable) && errors.Is(err, ErrReadonly), err)

		time.AfterFunc(time.Minute, func() { w.do("a:1", keepHistory) })
		cfg := w.config()
		cfg.Patient = true
		c = w.client(cfg, "a:1")
		_, err = c.Rev(t.Context())
		assert.Equal(t, nil, err)
		c.Close()
		w.serving.Wait()
	})
}
