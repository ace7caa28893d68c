package subcmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// Hook is a user's command that runs after a change, such as that of -reload. Later changes wait until
// it has exited.
type Hook struct {
	Flag  string        // the flag that names the command, such as "-reload"
	Limit time.Duration // the timeout, from the flag Flag+"-timeout"; 0 means none
}

// hookReminder is the time between two reports of a hook that still runs.
const hookReminder = time.Minute

// RunHook calls run, which runs the hook's command until its context ends. It reports a slow hook.
// One that reaches its limit has failed, whatever its exit status is.
func (inv *Invocation) RunHook(ctx context.Context, h Hook, run func(context.Context) error) error {
	limited := ctx
	if h.Limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, h.Limit)
		defer cancel()
	}

	running, ended := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		begun := time.Now()
		for pause := inv.Timeouts.Hook; wait.Sleep(running, pause); pause = hookReminder {
			inv.Report("%s still runs after %v, and changes wait for it (%[1]s-timeout limits that)",
				h.Flag, time.Since(begun).Round(time.Second))
		}
	})
	err := run(limited)
	isLate := limited.Err() != nil && ctx.Err() == nil
	ended()
	reporting.Wait()

	if isLate {
		return ExitError{ExitLate, fmt.Errorf("%s did not end within %v", h.Flag, h.Limit)}
	}
	return err
}
