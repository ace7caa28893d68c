package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

func (w *stampWorld) expectSent(t *testing.T, ids int, stamps ...string) {
	t.Helper()
	gotStamps, gotIDs := w.sent()
	assert.Equal(t, []any{stamps, ids}, []any{gotStamps, gotIDs})
}

func TestLostWriteIsSentAgain(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.killInWrite()
		w.setStamp("second")
		took, err := w.set()
		assert.Equal(t, nil, err)
		require.Less(t, took, 2*firstJitter)
		_, err = w.set()
		assert.Equal(t, nil, err)
		w.expectSent(t, 2, "first", "first", "second")
	})
}

func TestWriteWithUnknownOutcomeIsSentAgain(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.onSet(w.own, refusedWith(ErrOutcomeUnknown, false))
		_, err := w.set()
		assert.Equal(t, []any{nil, w.other}, []any{err, w.at()})
		w.expectSent(t, 1, "first", "first")
	})
}

func TestRecordedErrorSettlesWrite(t *testing.T) {
	for _, want := range []*Error{ErrRevMismatch, ErrQuota, ErrNotDurable} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.killInWrite()
			w.onSet(w.other, refusedWith(want, true))
			_, err := w.set()
			assert.T(t, errors.Is(err, want) && conn.IsUnknown(err) == conn.IsUnknown(want), err)
			w.expectSent(t, 1, "first", "first")
		})
	}
}

func TestRefusedResendSettlesNothing(t *testing.T) {
	for _, refusal := range []*Error{ErrQuota, ErrPermission, ErrReadonly, ErrFull, ErrNoEnt} {
		refused := refusedWith(refusal, false)
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.killInWrite()
			w.onSet(w.other, refused, refused, refused, refused, written)
			_, err := w.set()
			assert.Equal(t, nil, err)
		})
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.killInWrite()
			w.onSet(w.other, refused)
			took, err := w.set()
			assert.T(t, conn.IsUnknown(err) && errors.Is(err, ErrLost) && !errors.Is(err, refusal), err)
			stamps, ids := w.sent()
			assert.Equal(t, []any{resendFor, 1}, []any{took, ids})
			require.Less(t, len(stamps), 30)
		})
	}
}

// While no node answers, whatever ends the call leaves the outcome unknown.
func TestEndOfResending(t *testing.T) {
	for _, c := range []struct {
		giveUp, took time.Duration
		want         error
	}{
		{0, time.Minute, context.DeadlineExceeded},
		{0, time.Second, context.Canceled},
		{0, time.Second, ErrClosed},
		{time.Second, time.Second, ErrLost},
	} {
		inStampWorld(t, Config{GiveUp: c.giveUp}, func(t *testing.T, w *stampWorld) {
			w.killInWrite()
			w.do(w.other, func(a *fakeMember) { a.refuse = true })
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			switch c.want {
			case context.Canceled:
				time.AfterFunc(time.Second, cancel)
			case ErrClosed:
				time.AfterFunc(time.Second, func() { w.c.Close() })
			}
			begun := time.Now()
			_, err := w.c.Set(ctx, "/x", Clobber, nil)
			assert.T(t, conn.IsUnknown(err) && errors.Is(err, c.want), err)
			assert.Equal(t, c.took, time.Since(begun).Round(time.Second))
		})
	}
}

func TestStaleFirstAttemptBeginsAgain(t *testing.T) {
	stale := refusedWith(errStaleStamp, false)
	for _, c := range []struct {
		answers []setAnswer
		ids     int
		stamps  []string
	}{
		{[]setAnswer{stale, written}, 2, []string{"first", "second"}},
		{[]setAnswer{stale, written}, 1, []string{"first", ""}},
		{[]setAnswer{stale, stale, written}, 2, []string{"first", "second", ""}},
	} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.setStamp(c.stamps[1])
			w.onSet(w.own, c.answers...)
			_, err := w.set()
			assert.Equal(t, nil, err)
			w.expectSent(t, c.ids, c.stamps...)
		})
	}
}

func TestStaleResendLeavesOutcomeUnknown(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.killInWrite()
		w.onSet(w.other, refusedWith(errStaleStamp, false), written)
		took, err := w.set()
		assert.T(t, conn.IsUnknown(err) && took < time.Second, err, took)
		w.expectSent(t, 1, "first", "first")
	})
}

// The first attempt counts for as long as its node lives, whatever the second node says.
func TestSlowFirstAttemptStillCounts(t *testing.T) {
	for _, second := range []setAnswer{unanswered, refusedWith(errStaleStamp, false), refusedWith(ErrQuota, false)} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.answerFirstAfter(2*resendFor, written)
			w.onSet(w.other, second)
			_, err := w.set()
			assert.Equal(t, []any{nil, w.own, 1}, []any{err, w.at(), w.got(w.other, proto.Request_SELF)})
		})
	}
}

// A refusal of the first attempt is the result only if the second one has had no effect either.
func TestRefusalOfLateFirstAttempt(t *testing.T) {
	refused := refusedWith(ErrQuota, false)
	for want, second := range map[*Error]setAnswer{ErrQuota: refused, ErrOutcomeUnknown: unanswered} {
		inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
			w.answerFirstAfter(time.Second, refused)
			w.onSet(w.other, second)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			_, err := w.c.Set(ctx, "/x", Clobber, nil)
			assert.T(t, errors.Is(err, want) && conn.IsUnknown(err) != errors.Is(err, ErrQuota), err)
		})
	}
}

func TestSecondAttemptOutlivesStaleFirstOne(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.answerFirstAfter(time.Second, refusedWith(errStaleStamp, false))
		w.answerAfter(w.other, 1, 2*time.Second, written)
		assert.Equal(t, nil, errorOf(w.set()))
		w.expectSent(t, 1, "first", "first")
	})
}

func TestGiveUpEndsResendingBeforeDeadline(t *testing.T) {
	inStampWorld(t, Config{GiveUp: time.Second}, func(t *testing.T, w *stampWorld) {
		w.killInWrite()
		w.onSet(w.other, refusedWith(ErrReadonly, false))
		begun := time.Now()
		_, err := w.c.Set(shortContext(t), "/x", Clobber, nil)
		assert.Equal(t, []any{true, resendFor}, []any{conn.IsUnknown(err), time.Since(begun)})
	})
}

func TestWriteIsNotResentToNodeWithoutStamps(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.killInWrite()
		w.setStamp("")
		_, err := w.set()
		assert.T(t, conn.IsUnknown(err), err)
		w.expectSent(t, 1, "first")
	})
}

// Each user has separate ids. A new secret of the same user changes nothing.
func TestWriteIsNotResentAsOtherUser(t *testing.T) {
	for secret, resends := range map[string]int{"ann:new": 1, "bob:new": 0} {
		inStampWorld(t, Config{Secret: "ann:old"}, func(t *testing.T, w *stampWorld) {
			w.killInWrite()
			time.AfterFunc(time.Microsecond, func() { assert.Equal(t, nil, w.c.Access(t.Context(), secret)) })
			_, err := w.set()
			assert.Equal(t, []any{resends, resends == 0}, []any{w.got(w.other, proto.Request_SET), conn.IsUnknown(err)})
		})
	}
}

func TestIdleClientKeepsStampFresh(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.setStamp("second")
		time.Sleep(2 * DefaultKeepalive)
		_, err := w.set()
		assert.Equal(t, nil, err)
		w.expectSent(t, 1, "second")
	})
}

// The second node has lost the race for the client, but still gives the answer. The client has to know
// that revision, or a read at it would count as one that waits for the future, and never be late.
func TestRevisionOfHedgeIsNoted(t *testing.T) {
	inStampWorld(t, Config{}, func(t *testing.T, w *stampWorld) {
		w.answerFirstAfter(time.Second, refusedWith(errStaleStamp, false))
		w.answerAfter(w.other, 1, 2*time.Second, written)
		assert.Equal(t, nil, errorOf(w.set()))
		assert.Equal(t, []any{w.own, int64(writtenRev)}, []any{w.at(), w.c.conns.Cluster().HighestSeen()})
	})
}
