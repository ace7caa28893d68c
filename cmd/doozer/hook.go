package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// hook is a command for which later changes wait, such as that of -reload.
type hook struct {
	flag  string        // that has the command. With "-timeout" appended, it sets limit
	limit time.Duration // 0: none
}

// hookReminder is the time between two reports of a hook that still runs.
const hookReminder = time.Minute

// runHook calls run, which runs the hook's command until its context ends. It reports a slow hook.
// One that reaches its limit has failed, whatever its exit status is.
func (inv *invocation) runHook(ctx context.Context, h hook, run func(context.Context) error) error {
	limited := ctx
	if h.limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, h.limit)
		defer cancel()
	}

	running, ended := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		begun := time.Now()
		for pause := inv.timeouts.hook; wait.Sleep(running, pause); pause = hookReminder {
			inv.report("%s still runs after %v, and changes wait for it (%[1]s-timeout limits that)",
				h.flag, time.Since(begun).Round(time.Second))
		}
	})
	err := run(limited)
	isLate := limited.Err() != nil && ctx.Err() == nil
	ended()
	reporting.Wait()

	if isLate {
		return exitError{exitLate, fmt.Errorf("%s did not end within %v", h.flag, h.limit)}
	}
	return err
}
