package api

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// timedWatch notes when it was sent away.
type timedWatch struct{ at time.Time }

func (w *timedWatch) SendAway() { w.at = time.Now() }

func TestHandOverIsEvenlySpread(t *testing.T) {
	for limit, want := range map[time.Duration][]time.Duration{
		time.Hour:               {0, time.Second, 2 * time.Second, 3 * time.Second},
		1500 * time.Millisecond: {0, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var h HandOver
			watches := make([]timedWatch, 5)
			for i := range watches {
				h.Add(&watches[i])
			}
			h.Remove(&watches[0])
			assert.Equal(t, nil, h.Check())

			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			begun := time.Now()
			h.Run(ctx, 4*time.Second)
			var got []time.Duration
			for _, w := range watches {
				if !w.at.IsZero() {
					got = append(got, w.at.Sub(begun))
				}
			}
			slices.Sort(got)
			assert.Equal(t, want, got)
			assert.Equal(t, http.StatusServiceUnavailable, ProblemOf(h.Check()).Status)
		})
	}
}
