package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
)

// healthFlags describe the health check of register or elect.
type healthFlags struct {
	inv                *subcmd.Invocation
	http, tcp, command string
	check              client.HealthCheck // without one, its function is nil
	checking           sync.Mutex         // held while the command runs
}

// addFlags adds the flags. Their help says what the verb does while the service is healthy, and
// when it becomes unhealthy.
func (s *healthFlags) addFlags(fs *flag.FlagSet, healthy, unhealthy string) {
	s.check.Interval, s.check.Timeout = client.DefaultCheckInterval, client.DefaultCheckTimeout
	fs.StringVar(&s.http, "check-http", "", healthy+" only while this `URL` answers a GET request")
	fs.StringVar(&s.tcp, "check-tcp", "",
		healthy+" only while this `address`, host:port, accepts connections")
	fs.StringVar(&s.command, "check", "", healthy+" only while this `command` succeeds")
	fs.Var(subcmd.LimitFlag(&s.check.Interval), "check-interval", "the `time` between checks")
	fs.Var(subcmd.LimitFlag(&s.check.Timeout), "check-timeout", "a check fails after this `time`")
	fs.IntVar(&s.check.Failures, "check-failures", client.DefaultCheckFailures,
		unhealthy+" after this `number` of consecutive failures")
}

// chooseCheck sets the function of the check that the flags describe, if there is one.
func (s *healthFlags) chooseCheck(inv *subcmd.Invocation) (err error) {
	s.inv = inv
	switch {
	case s.http != "" && s.tcp != "", s.command != "" && (s.http != "" || s.tcp != ""):
		err = errors.New("-check, -check-http and -check-tcp exclude each other")
	case s.http != "":
		s.check.Run, err = client.CheckHTTP(s.http)
	case s.tcp != "":
		s.check.Run, err = client.CheckTCP(s.tcp)
	case s.command != "":
		s.check.Run = s.runCheck
	}

	if err == nil && s.check.Failures < 1 { // the flags with times refuse 0 themselves
		err = errors.New("-check-interval, -check-timeout and -check-failures must be above 0")
	}
	if err != nil {
		return subcmd.UsageError(err.Error())
	}
	return nil
}

// awaitCommand waits until the command of the last check is killed, after the checks have ended.
func (s *healthFlags) awaitCommand() {
	s.checking.Lock()
	defer s.checking.Unlock()
}

const (
	checkOutput = 300                    // bytes at the end of a command's output that can appear in the reason
	pipeTimeout = 100 * time.Millisecond // for the output, after the command has ended
)

// runCheck runs the command of -check once. It kills all processes in the command's group when ctx
// ends, and those that the command has left behind.
func (s *healthFlags) runCheck(ctx context.Context) error {
	s.checking.Lock()
	defer s.checking.Unlock()
	cmd := s.inv.NewCommand(ctx, []string{"sh", "-c", s.command}, nil)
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
	reason := fmt.Sprint("check command: ", ended) // the command itself can have secrets
	if text := strings.TrimSpace(string(output.bytes)); text != "" {
		reason += ": " + text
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
