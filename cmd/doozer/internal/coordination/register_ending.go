package coordination

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/text/redact"
)

// endingOf returns how a command has ended with the error err. A signal that asks for a stop is no crash:
// a service manager or a terminal can send it to the command before doozer sees it. Shells and Java report
// such a signal by the exit status 128 + its number.
func endingOf(err error, stopSignal os.Signal) services.Ending {
	ended, hasEnded := errors.AsType[child.EndedError](err)
	stops := []os.Signal{syscall.SIGTERM, os.Interrupt, stopSignal}
	switch {
	case hasEnded && ended.Signal != nil:
		return services.Ending{Crashed: !slices.Contains(stops, ended.Signal), Signal: child.SignalName(ended.Signal)}
	case hasEnded, errors.As(err, new(child.StartError)):
		status := subcmd.ExitStatus(err)
		return services.Ending{Crashed: !slices.Contains(stops, os.Signal(syscall.Signal(status-128))), ExitStatus: &status}
	case err == nil:
		return services.Ending{ExitStatus: new(0)}
	}
	return services.Ending{} // doozer was stopped before the command could start
}

// latestFailure remembers why the latest health check has failed, even if the service is still listed.
type latestFailure struct{ reason atomic.Pointer[string] }

// observe makes check record its results in f.
func (f *latestFailure) observe(check *client.HealthCheck) {
	run, timeout := check.Run, check.Timeout
	if run == nil {
		return
	}
	check.Run = func(ctx context.Context) error {
		err := run(ctx)
		switch {
		case err == nil, client.IsWarning(err):
			f.reason.Store(nil)
		case ctx.Err() == nil:
			f.reason.Store(new(redact.Message(cli.OneLine(err))))
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			f.reason.Store(new(fmt.Sprint("no result within ", timeout)))
		}
		return err
	}
}

// text returns the reason, or "" if the latest check has succeeded.
func (f *latestFailure) text() string {
	if reason := f.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}
