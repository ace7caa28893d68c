package coordination

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
)

// healthFlags describe the health checks of register or elect.
type healthFlags struct {
	inv      *subcmd.Invocation
	given    checkList
	options  checkOptions
	check    client.HealthCheck // runs all given checks; its Run is nil if there are none
	checking sync.Mutex         // held while a check command runs
}

// addFlags adds the flags. Their help says what the verb does while the service is healthy, and
// when it becomes unhealthy.
func (s *healthFlags) addFlags(fs *flag.FlagSet, healthy, unhealthy string) {
	s.check.Interval, s.check.Timeout = client.DefaultCheckInterval, client.DefaultCheckTimeout
	s.given.addFlag(fs, "check-http", healthy+" only while this `URL` answers a GET request")
	s.given.addFlag(fs, "check-tcp", healthy+" only while this `address`, host:port, accepts connections")
	s.given.addFlag(fs, "check", healthy+" only while this `command` succeeds")
	s.options.addFlags(fs)
	fs.Var(subcmd.LimitFlag(&s.check.Interval), "check-interval", "the `time` between checks")
	fs.Var(subcmd.LimitFlag(&s.check.Timeout), "check-timeout", "a check fails after this `time`")
	fs.IntVar(&s.check.Failures, "check-failures", client.DefaultCheckFailures,
		unhealthy+" after this `number` of consecutive failures")
}

// chooseCheck sets s.check.Run to a function that runs the given checks, if there are any.
func (s *healthFlags) chooseCheck(inv *subcmd.Invocation) error {
	s.inv = inv
	s.check.NewReason = func(reason error) { inv.Report("the service is still unhealthy: %.500s", cli.OneLine(reason)) }
	s.check.Warned = func(reason error) {
		if reason == nil {
			inv.Report("the check no longer warns")
			return
		}
		inv.Report("the check warns: %.500s", cli.OneLine(reason))
	}
	if err := s.options.prepare(s.given); err != nil {
		return subcmd.UsageError(err.Error())
	}
	runs := make([]checkFunc, len(s.given))
	err := s.given.forEach(func(i int) (err error) {
		runs[i], err = s.newCheck(s.given[i])
		return err
	})
	if err == nil && s.check.Failures < 1 { // the duration flags already reject 0 when they are parsed
		err = errors.New("-check-interval, -check-timeout and -check-failures must be above 0")
	}
	if err != nil {
		return subcmd.UsageError(err.Error())
	}

	switch {
	case len(runs) == 1:
		s.check.Run = runs[0]
	case len(runs) > 1:
		// Each check has its own timeout, so that the reason can name a check that hangs. The timeout
		// of the whole round is only a backstop.
		timeout := s.check.Timeout
		s.check.Timeout = max(timeout, time.Duration(len(runs))*timeout+time.Second) // max guards against an overflow
		s.check.Run = func(ctx context.Context) error { return s.runAll(ctx, timeout, runs) }
	}
	return nil
}

// runAll runs several checks in their order. It returns the first failure, or else the first warning.
func (s *healthFlags) runAll(ctx context.Context, timeout time.Duration, runs []checkFunc) error {
	warnings := make([]error, len(runs))
	failure := s.given.forEach(func(i int) (err error) {
		if err = runWithin(ctx, timeout, runs[i]); client.IsWarning(err) {
			warnings[i], err = err, nil
		}
		return err
	})
	return cmp.Or(failure, s.given.forEach(func(i int) error { return warnings[i] }))
}

// checkFunc runs a check once, and returns why it fails or warns, or nil.
type checkFunc = func(context.Context) error

func (s *healthFlags) newCheck(given checkFlag) (checkFunc, error) {
	switch given.name {
	case "check-http":
		return s.options.newHTTPCheck(given.value)
	case "check-tcp":
		return client.CheckTCP(given.value)
	}
	return func(ctx context.Context) error { return s.runCheck(ctx, given.value) }, nil
}

// runWithin runs a check, and ends it after a timeout.
func runWithin(ctx context.Context, timeout time.Duration, run checkFunc) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := run(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no result within %v", timeout)
	}
	return err
}

// awaitCommand waits until the command of the last check is killed, after the checks have ended.
func (s *healthFlags) awaitCommand() {
	s.checking.Lock()
	defer s.checking.Unlock()
}

const (
	checkOutput = 300                    // how many trailing bytes of a failed check's output appear in its error
	pipeTimeout = 100 * time.Millisecond // how long to wait for more output after the command exits
)

// runCheck runs the command of -check once. It kills all processes in the command's group when ctx
// ends, and those that the command has left behind.
func (s *healthFlags) runCheck(ctx context.Context, command string) error {
	s.checking.Lock()
	defer s.checking.Unlock()
	cmd := s.inv.NewCommand(ctx, []string{"sh", "-c", command}, nil)
	output := &lastBytes{limit: checkOutput}
	cmd.Stdout, cmd.Stderr = output, output
	cmd.WaitDelay = pipeTimeout // a process that was left behind can keep the output open

	err := s.inv.Runner.RunCheck(cmd)
	var ended *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay) && cmd.ProcessState.Success():
		return nil
	case !errors.As(err, &ended):
		return fmt.Errorf("check command: %w", err)
	}
	reason := fmt.Sprint("check command: ", ended) // omit the command line, which can contain secrets
	if text := strings.TrimSpace(string(output.bytes)); text != "" {
		reason += ": " + text
	}
	if slices.Contains(s.options.warn, ended.ExitCode()) {
		return client.Warn(errors.New(reason))
	}
	return errors.New(reason)
}

// lastBytes is an io.Writer that keeps only the last bytes of its input, at most limit.
type lastBytes struct {
	limit int
	bytes []byte
}

func (l *lastBytes) Write(p []byte) (int, error) {
	l.bytes = append(l.bytes, p[max(0, len(p)-l.limit):]...)
	l.bytes = l.bytes[max(0, len(l.bytes)-l.limit):]
	return len(p), nil
}
