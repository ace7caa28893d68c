package client

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/proto"
)

// stampWorld is two fake nodes that know ids, and a client that begins at the node own.
type stampWorld struct {
	*fakeCluster
	c          *Client
	own, other string

	// Guarded by fakeCluster.mu.
	stamp    string           // that the nodes give out
	attempts []*proto.Request // all of SET
}

// inStampWorld runs a test in virtual time.
func inStampWorld(t *testing.T, cfg Config, test func(t *testing.T, w *stampWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &stampWorld{fakeCluster: newWorld(t, "a:1", "b:1"), own: "a:1", other: "b:1", stamp: "first"}
		w.onSet(w.own, written)
		w.onSet(w.other, written)
		cfg.DialContext = w.dial
		w.c = w.client(cfg, w.own, w.other)
		defer w.c.Close()
		if w.at() != w.own {
			w.own, w.other = w.other, w.own
		}
		test(t, w)
	})
}

// at returns the client's node.
func (w *stampWorld) at() string {
	synctest.Wait()
	return w.c.conns.Current().Inspect().Addr
}

// setAnswer is a node's answer to a SET, or nil for none.
type setAnswer func(q *proto.Request) *proto.Response

const writtenRev = 7

func written(q *proto.Request) *proto.Response  { return eventFor(q, 3, "", "", writtenRev) }
func unanswered(*proto.Request) *proto.Response { return nil }

func refusedWith(e *Error, recorded bool) setAnswer {
	return func(q *proto.Request) *proto.Response {
		r := refusalOf(q, e.Code, e.Detail)
		r.Reason, r.Recorded = new(string(e.Reason)), &recorded
		return r
	}
}

// onSet gives a node its next answers to SET. It repeats the last one.
func (w *stampWorld) onSet(addr string, next ...setAnswer) {
	answer := func(q *proto.Request) []*proto.Response {
		r := answerTo(q, 3)
		switch {
		case q.GetVerb() == proto.Request_SET:
			w.attempts = append(w.attempts, q)
			if r, next = next[0](q), next[min(1, len(next)-1):]; r == nil {
				return []*proto.Response{}
			}
		case q.Stamp == nil:
			return nil
		}
		r.Stamp = []byte(w.stamp)
		return []*proto.Response{r}
	}
	w.do(addr, func(a *fakeMember) { a.answer = answer })
}

func (w *stampWorld) setStamp(stamp string) { w.do(w.own, func(*fakeMember) { w.stamp = stamp }) }
func (w *stampWorld) freeze()               { w.do(w.own, func(a *fakeMember) { a.mute = true }) }

// killInWrite makes the client's node take the next write, and die before it is late.
func (w *stampWorld) killInWrite() {
	w.onSet(w.own, unanswered)
	w.do(w.own, func(a *fakeMember) { a.refuse = true })
	time.AfterFunc(time.Millisecond, func() { w.cut(w.own) })
}

// answerFirstAfter makes the client's node answer the first attempt late.
func (w *stampWorld) answerFirstAfter(d time.Duration, answer setAnswer) {
	w.answerAfter(w.own, 0, d, answer)
}

// answerAfter makes a node answer only one attempt, after a time.
func (w *stampWorld) answerAfter(addr string, attempt int, d time.Duration, answer setAnswer) {
	w.onSet(addr, unanswered)
	time.AfterFunc(d, func() {
		w.do(addr, func(a *fakeMember) { (&fakeNode{t: w.t, nc: a.conns[0]}).send(answer(w.attempts[attempt])) })
	})
}

// set makes a write without a deadline.
func (w *stampWorld) set() (took time.Duration, err error) {
	begun := time.Now()
	rev, err := w.c.Set(w.t.Context(), "/x", Clobber, []byte("v"))
	if err == nil && rev != writtenRev {
		w.t.Error("revision", rev)
	}
	return time.Since(begun), err
}

// sent returns the stamp of each attempt, and the number of different ids.
func (w *stampWorld) sent() (stamps []string, ids int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := make(map[string]bool)
	for _, q := range w.attempts {
		if stamps = append(stamps, string(q.Stamp)); q.Id != nil {
			seen[string(q.Id)] = true
		}
	}
	return stamps, len(seen)
}
