package main

import (
	"context"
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
			assert.Equal(t, 0.1, got)
			assert.Equal(t, syscall.SIGCONT, last)
		})
	}
}
