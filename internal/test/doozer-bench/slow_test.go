package main

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestLateStopsKeepTheShare(t *testing.T) {
	for _, late := range []time.Duration{0, 19 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var last syscall.Signal
			got := throttle(ctx, func(s syscall.Signal) {
				if last = s; s == syscall.SIGSTOP {
					time.Sleep(late)
				}
			})
			assert.Equal(t, throttling{Share: 0.1, LongestStop: 9 * (slowTurn + late)}, got)
			assert.Equal(t, syscall.SIGCONT, last)
			assert.Equal(t, nil, got.check(2))
		})
	}
}

func TestNodeThatWasNotSlowFails(t *testing.T) {
	for _, got := range []throttling{{}, {Share: 0.5}, {Share: 0.1, Cores: 0.5}} {
		assert.T(t, errors.Is(got.check(2), errNoFault), got)
	}
}

func TestElectionIsChecked(t *testing.T) {
	s := &system{readTerm: func(context.Context, int) (uint64, error) { return 3, nil }}
	for before, elected := range map[uint64]bool{2: true, 3: false} {
		assert.Equal(t, nil, s.checkElection(t.Context(), 0, before, elected))
		assert.T(t, errors.Is(s.checkElection(t.Context(), 0, before, !elected), errNoFault))
	}
}
