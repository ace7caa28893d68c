package client

import (
	"context"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/proto"
)

func errorOf[T any](_ T, err error) error { return err }

func TestLateCallMovesClientAndWatches(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Client) error{
		"write":      func(ctx context.Context, c *Client) error { return c.Del(ctx, "/x", Clobber) },
		"nop":        func(ctx context.Context, c *Client) error { return c.Nop(ctx) },
		"read":       func(ctx context.Context, c *Client) error { return errorOf(c.Rev(ctx)) },
		"local read": func(ctx context.Context, c *Client) error { return errorOf(c.Rev(ctx, Local())) },
		"list": func(ctx context.Context, c *Client) (err error) {
			for _, err = range c.Walk(ctx, "/**", At(writtenRev)) {
			}
			return err
		},
	} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			assert.Equal(t, nil, errorOf(w.set()))
			go w.c.Wait(t.Context(), "/x*", 1)
			time.Sleep(lateAfter / 2)
			w.freeze()
			begun := time.Now()
			err := call(t.Context(), w.c)
			assert.Equal(t, []any{nil, lateAfter, w.other}, []any{err, time.Since(begun), w.at()}, name)
			assert.Equal(t, 1, w.got(w.other, proto.Request_WAIT), name)
		})
	}
}

// A node that is cut off from the other members still answers some reads.
func TestAnsweredReadsDoNotHideLateWrite(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.onSet(w.own, unanswered)
		go func() {
			for errorOf(w.c.Rev(t.Context())) == nil && retry.Sleep(t.Context(), 7*time.Millisecond) {
			}
		}()
		took, err := w.set()
		assert.Equal(t, []any{nil, lateAfter}, []any{err, took.Round(time.Millisecond)})
	})
}

// A call that was not late at the move asks the new node when it is.
func TestYoungCallFollowsMove(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.freeze()
		go w.c.Rev(t.Context())
		time.Sleep(lateAfter / 2)
		took, err := w.set()
		assert.Equal(t, []any{nil, lateAfter}, []any{err, took.Round(time.Millisecond)})
	})
}

func TestWaitingCallsAreNeverLate(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.freeze()
		go w.c.Wait(t.Context(), "/x*", 1)
		go w.c.Get(t.Context(), "/x", At(1000))
		go w.c.Checkin(t.Context(), "s", Clobber)
		time.Sleep(2 * time.Second)
		assert.Equal(t, 0, w.got(w.other, proto.Request_SELF))
	})
}

// A weak node may answer slowly. Only a long silence shows that it has no quorum.
func TestCheckAtSickNodeHasMoreTime(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.freeze()
		w.c.conns.TimeQuorumCheck()
		time.Sleep(5 * lateAfter)
		assert.Equal(t, 0, w.got(w.other, proto.Request_SELF))
		time.Sleep(2 * lateAfter)
		assert.NotEqual(t, 0, w.got(w.other, proto.Request_SELF))
	})
}

func TestListThatHasBegunIsNeverLate(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.do(w.own, func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() != proto.Request_WALK {
					return nil
				}
				return []*proto.Response{eventFor(q, int32(proto.Response_VALID), "/x", "", 1)}
			}
		})
		for _, err := range w.c.Walk(t.Context(), "/**") {
			time.Sleep(time.Minute)
			assert.Equal(t, []any{nil, 0}, []any{err, w.got(w.other, proto.Request_SELF)})
			break
		}
	})
}

func TestWhatGivesCallsMoreTime(t *testing.T) {
	const latency = 100 * time.Millisecond
	for _, c := range []struct {
		keepalive, earlier time.Duration
		size               int
		want               time.Duration
	}{
		{size: slowest, want: time.Second + lateAfter},
		{keepalive: 10 * DefaultKeepalive, want: 10 * lateAfter},
		{earlier: latency, want: 2 * latency},
	} {
		inStampWorld(t, Config{Keepalive: c.keepalive}, func(t *testing.T, w *stampWorld) {
			w.answerFirstAfter(c.earlier+1, written)
			assert.Equal(t, nil, errorOf(w.set()))
			w.freeze()
			begun := time.Now()
			_, err := w.c.Set(t.Context(), "/x", Clobber, make([]byte, c.size))
			assert.Equal(t, []any{nil, c.want}, []any{err, time.Since(begun).Round(time.Millisecond)})
		})
	}
}

// A large write that waits for its turn is uploaded once. It moves if its node has no quorum.
func TestLargeWriteStaysWhileNodeMakesProgress(t *testing.T) {
	for _, size := range []int{30_000, 1_000_000} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.answerFirstAfter(9*time.Second, written)
			assert.Equal(t, nil, errorOf(w.c.Set(t.Context(), "/x", Clobber, make([]byte, size))))
			assert.Equal(t, 0, w.got(w.other, proto.Request_SELF))
		})
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.do(w.own, func(a *fakeMember) {
				a.answer = func(q *proto.Request) []*proto.Response {
					if q.GetVerb() == proto.Request_SET || q.GetVerb() == proto.Request_REV && !q.GetLocal() {
						return []*proto.Response{}
					}
					return nil
				}
			})
			begun := time.Now()
			assert.Equal(t, nil, errorOf(w.c.Set(shortContext(t), "/x", Clobber, make([]byte, size))))
			assert.Equal(t, lateAfter+time.Duration(size)*time.Second/slowest, time.Since(begun))
		})
	}
}

func TestManySmallWritesAreLateDespiteReads(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.onSet(w.own, unanswered)
		for range 32 {
			go w.c.Set(t.Context(), "/x", Clobber, make([]byte, 1000))
		}
		time.Sleep(2 * lateAfter)
		assert.Equal(t, w.other, w.at())
	})
}

func TestJournalReadStaysWhileNodeMakesProgress(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.do(w.own, ignoreVerb(proto.Request_LOG))
		go w.c.Log(t.Context(), "/x", proto.LogFilter{})
		time.Sleep(time.Minute)
		assert.Equal(t, 0, w.got(w.other, proto.Request_SELF))
		w.freeze()
		time.Sleep(3 * lateAfter)
		assert.Equal(t, 1, w.got(w.other, proto.Request_LOG))
	})
}

// The hint comes with each stamp, so a client needs no watch for it.
func TestHintDelaysLateCall(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.onSet(w.own, func(q *proto.Request) *proto.Response {
			r := written(q)
			r.SpreadMs = new(int32(300))
			return r
		}, unanswered)
		assert.Equal(t, nil, errorOf(w.set()))
		took, err := w.set()
		assert.T(t, err == nil && took >= lateAfter+300*time.Millisecond, err, took)
	})
}

func TestRenewalIsLateAsAnyCall(t *testing.T) {
	for _, persistent := range []bool{false, true} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.freeze()
			renewal := conn.NewCall(proto.Request_TXN)
			renewal.Idempotent = true
			go (&Session{client: w.c, persistent: persistent}).askRenewal(t.Context(), w.c.conns.Current(), renewal)
			time.Sleep(lateAfter)
			assert.Equal(t, persistent, w.at() == w.own)
		})
	}
}

func TestClientLeavesCrowdedNodeOnce(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		for _, addr := range []string{w.own, w.other} {
			w.onSet(addr, func(q *proto.Request) *proto.Response {
				r := written(q)
				r.Crowded = new(true)
				return r
			})
			assert.Equal(t, []any{nil, w.other}, []any{errorOf(w.set()), w.at()})
		}
	})
}
