package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
)

var registerVerb = verb{
	name: "register", args: "<path> <value> <command...>", min: 2, max: 2,
	runs: true, survivesOutage: true, hasSession: true,
	brief: "register a service while it runs",
	help: `Keeps the value, usually an address, in the file while the command runs. The
file is deleted when the command ends, or when doozer or its machine dies.

    $ doozer register /services/web/a 10.0.0.1:80 ./server
    $ doozer watch '/services/web/*'

With a health check, the file exists only while the service works. It appears
after the first check that succeeds, disappears after some that fail in a row,
and appears again after the next success. Meanwhile the file
/ctl/unhealthy/<path> says why.

    $ doozer register -check-http http://10.0.0.1:80/health \
        /services/web/a 10.0.0.1:80 ./server
    $ doozer get /ctl/unhealthy/services/web/a
    49340 58
    GET http://10.0.0.1:80/health: 503 Service Unavailable

- -check-http: the service answers with a status 2xx. Redirects are failures.
- -check: a command that ends with status 0, for example 'pg_isready -q'. The
  shell runs it. All processes that it leaves behind are killed.
- The file stays during an outage of the cluster.
- If the session is lost, the command continues. The file is written again as
  soon as a node can be reached.
- Exit status 75: another process has registered the same path. The command is
  asked to end then.
- See also "doozer help commands".
`,
	setup: func(fs *flag.FlagSet) action {
		var s service
		s.check.Interval, s.check.Timeout = client.DefaultCheckInterval, client.DefaultCheckTimeout
		fs.StringVar(&s.http, "check-http", "", "list the service only while it answers a GET request for this `URL`")
		fs.StringVar(&s.tcp, "check-tcp", "",
			"list the service only while this `address`, host:port, accepts connections")
		fs.StringVar(&s.command, "check", "", "list the service only while this `command` succeeds")
		fs.Var(limitFlag(&s.check.Interval), "check-interval", "the `time` between two checks")
		fs.Var(limitFlag(&s.check.Timeout), "check-timeout", "the `time` after which a check has failed")
		fs.IntVar(&s.check.Failures, "check-failures", client.DefaultCheckFailures,
			"remove the service from the list after this `number` of failed checks in a row")
		return s.runRegistered
	},
}

// service is a service to register, with the flags for its health check.
type service struct {
	inv                *invocation
	http, tcp, command string
	check              client.HealthCheck // without one, its function is nil
	checking           sync.WaitGroup     // runs of the command
}

// runRegistered runs the command while the service is registered.
func (s *service) runRegistered(ctx context.Context, inv *invocation, args []string) error {
	if err := validate.Path(args[0], false); err != nil {
		return err
	}
	inv.warnOfNoValue(args[1])
	s.inv, s.check.Changed = inv, inv.reportHealth
	defer s.checking.Wait()
	if err := s.chooseCheck(); err != nil {
		return usageError(err.Error())
	}

	if err := inv.connect(ctx, true); err != nil {
		return err
	}
	dir, id := path.Split(args[0])
	var r *client.Registration
	err := inv.startWithQuorum(ctx, true, func(ctx context.Context) (err error) {
		if s.check.Run == nil {
			r, err = inv.client.Register(ctx, dir, id, []byte(args[1]))
		} else {
			r, err = inv.client.RegisterChecked(ctx, dir, id, []byte(args[1]), s.check)
		}
		return err
	})
	if err != nil {
		return nameRequest("register "+args[0], err)
	}

	h := inv.newHeld()
	defer h.end(nil)
	return h.release(h.whileHeld(r, h.runCommand), r.Close)
}

// warnOfNoValue prints a warning if the value that others are to find is empty.
func (inv *invocation) warnOfNoValue(value string) {
	if strings.TrimSpace(value) == "" {
		inv.report("warning: the value is empty: is a variable not set?")
	}
}

// chooseCheck sets the function of the check that the flags describe, if there is one.
func (s *service) chooseCheck() (err error) {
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
	return err
}

func (inv *invocation) reportHealth(reason error) {
	if reason == nil {
		inv.report("the service is healthy, and listed")
		return
	}
	inv.report("the service is unhealthy, and not listed: %.500s", cli.OneLine(reason))
}

const (
	checkOutput  = 300                    // bytes at the end of a command's output that can appear in the reason
	pipePatience = 100 * time.Millisecond // for the output, after the command has ended
)

// runCheck runs the command of -check once. It kills all processes in the command's group when ctx
// ends, and those that the command has left behind.
func (s *service) runCheck(ctx context.Context) error {
	s.checking.Add(1)
	defer s.checking.Done()
	cmd := s.inv.newCommand(ctx, []string{"sh", "-c", s.command}, nil)
	output := &lastBytes{limit: checkOutput}
	cmd.Stdout, cmd.Stderr = output, output
	cmd.WaitDelay = pipePatience // a process that was left behind can keep the output open

	err := s.inv.runner.RunCheck(cmd)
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
