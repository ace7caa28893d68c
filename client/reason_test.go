package client

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// All kinds of writes have the reason of their context, and a session has none.
func TestWithReason(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		ctx := WithReason(t.Context(), "why")
		s, err := c.NewSession(ctx)
		assert.Equal(t, nil, err)
		w, err := c.Watch(ctx, s.filePath(), 1)
		assert.Equal(t, nil, err)
		defer w.Close()

		_, err1 := c.Set(ctx, "/k/set", Missing, nil)
		_, err2 := c.SetFor(ctx, "/k/d/ttl", Missing, nil, time.Hour)
		_, err3 := s.Set(ctx, "/k/d/ephemeral", Missing, nil)
		err4 := c.Del(ctx, "/k/set", Clobber)
		_, err5 := c.Commit(ctx, new(Txn).DelRange(Range{Dir: "/k"}, Clobber))
		plain, err6 := c.Set(WithReason(ctx, ""), "/k/plain", Missing, nil)
		assert.Equal(t, nil, errors.Join(err1, err2, err3, err4, err5, err6))

		page, err := c.Log(ctx, "/k", proto.LogFilter{})
		assert.Equal(t, nil, err)
		assert.Equal(t, 7, len(page.Changes))
		for _, e := range page.Changes {
			assert.Equal(t, e.Rev != plain, page.Reasons[e.Rev] == "why", e)
		}
		for range 3 { // its beginning, and renewals
			ev, err := w.Next()
			assert.Equal(t, []any{nil, ""}, []any{err, origin.Reason(ev.Fields)})
		}
		assert.Equal(t, nil, s.Close(ctx))
		assert.T(t, !ReasonDropped(ctx))
	})
}

func TestReasonThatIsNotKept(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		for text, want := range map[string]string{strings.Repeat("r", MaxReason+1): "at most 800", "\xff": "UTF-8"} {
			_, err := c.Set(WithReason(t.Context(), text), "/d/a", Missing, nil)
			assert.T(t, err != nil && strings.Contains(err.Error(), want), err)

			cl := c.callAt(proto.Request_SET, "/d/a", Missing, nil) // the node checks it, too
			cl.Msg.Reason = []byte(text)
			_, err = c.do(t.Context(), cl)
			assert.T(t, errors.Is(err, ErrOther) && strings.Contains(err.Error(), want), err)
		}

		ctx := WithReason(t.Context(), strings.Repeat("r", MaxReason))
		_, err := c.Set(ctx, "/d/a", Missing, nil)
		assert.Equal(t, []any{nil, false}, []any{err, ReasonDropped(ctx)})
		_, err = c.Commit(ctx, new(Txn).DelRange(Range{Dir: "/d"}, Clobber).Check("/d/a", Missing))
		failed, _ := FailedStep(err)
		assert.Equal(t, []any{1, false}, []any{failed, ReasonDropped(ctx)}, err)
		_, err = c.Commit(ctx, new(Txn).SetWithNote("/d/b", Missing, nil, make([]byte, 900)))
		assert.Equal(t, []any{nil, true}, []any{err, ReasonDropped(ctx)})
	})
}
