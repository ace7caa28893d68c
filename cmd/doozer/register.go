package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"path"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
)

var registerVerb = verb{
	name: "register", args: "<path> <value> <command...>", min: 2, max: 2, runs: true, patient: true, holds: true,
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
- If the session is lost, the command continues. The file is written again as
  soon as a node can be reached.
- Exit status 75: another process has registered the same path. The command is
  asked to end then.
- See also "doozer help commands".
`,
	setup: func(fs *flag.FlagSet) action {
		var checks checkFlags
		checks.add(fs)
		return checks.runRegistered
	},
}

// runRegistered runs the command while the service is registered.
func (f *checkFlags) runRegistered(ctx context.Context, inv *invocation, args []string) error {
	if err := checkPath(args[0], false); err != nil {
		return err
	}
	inv.warnOfNoValue(args[1])
	command := &checkCommand{inv: inv, line: f.command}
	defer command.running.Wait()
	check, err := f.healthCheck(command)
	if err != nil {
		return usageError(err.Error())
	}

	if err := inv.connect(ctx, true); err != nil {
		return err
	}
	service, id := path.Split(args[0])
	var r *client.Registration
	err = inv.startWithQuorum(ctx, true, func(ctx context.Context) (err error) {
		if check.Run == nil {
			r, err = inv.client.Register(ctx, service, id, []byte(args[1]))
		} else {
			r, err = inv.client.RegisterChecked(ctx, service, id, []byte(args[1]), check)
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

// checkFlags are the flags for the health check of a service.
type checkFlags struct {
	http, tcp, command string
	interval, timeout  time.Duration
	failures           int
}

func (f *checkFlags) add(fs *flag.FlagSet) {
	f.interval, f.timeout, f.failures = client.DefaultCheckInterval, client.DefaultCheckTimeout,
		client.DefaultCheckFailures
	fs.StringVar(&f.http, "check-http", "", "list the service only while it answers a GET request for this `URL`")
	fs.StringVar(&f.tcp, "check-tcp", "", "list the service only while this `address`, host:port, accepts connections")
	fs.StringVar(&f.command, "check", "", "list the service only while this `command` succeeds")
	fs.Var(limitFlag(&f.interval), "check-interval", "the `time` between two checks")
	fs.Var(limitFlag(&f.timeout), "check-timeout", "the `time` after which a check has failed")
	fs.IntVar(&f.failures, "check-failures", f.failures,
		"remove the service from the list after this `number` of failed checks in a row")
}

// healthCheck returns the check that the flags describe. Without one, its function is nil.
func (f *checkFlags) healthCheck(command *checkCommand) (check client.HealthCheck, err error) {
	check = client.HealthCheck{
		Interval: f.interval,
		Timeout:  f.timeout,
		Failures: f.failures,
		Changed:  command.inv.reportHealth,
	}

	switch {
	case f.http != "" && f.tcp != "", f.command != "" && (f.http != "" || f.tcp != ""):
		err = errors.New("-check, -check-http and -check-tcp exclude each other")
	case f.http != "":
		check.Run, err = client.CheckHTTP(f.http)
	case f.tcp != "":
		check.Run, err = client.CheckTCP(f.tcp)
	case f.command != "":
		check.Run = command.run
	}

	if err == nil && f.failures < 1 { // the flags with times refuse 0 themselves
		err = errors.New("-check-interval, -check-timeout and -check-failures must be above 0")
	}
	return check, err
}

func (inv *invocation) reportHealth(reason error) {
	if reason == nil {
		inv.report("the service is healthy, and listed")
		return
	}
	inv.report("the service is unhealthy, and not listed: %.500s", cli.OneLine(reason))
}

// checkCommand is a health check by a command.
type checkCommand struct {
	inv     *invocation
	line    string
	running sync.WaitGroup
}

const (
	checkOutput  = 300                    // bytes at the end of a command's output that can appear in the reason
	pipePatience = 100 * time.Millisecond // for the output, after the command has ended
)

// run runs the command once. It kills all processes in the command's group when ctx ends, and those
// that the command has left behind.
func (c *checkCommand) run(ctx context.Context) error {
	c.running.Add(1)
	defer c.running.Done()
	cmd := c.inv.newCommand(ctx, []string{"sh", "-c", c.line}, nil)
	useOwnGroup(cmd)
	output := &lastBytes{limit: checkOutput}
	cmd.Stdout, cmd.Stderr = output, output
	cmd.Cancel = func() error { return killGroup(cmd.Process) }
	cmd.WaitDelay = pipePatience // a process that was left behind can keep the output open

	runtime.LockOSThread() // see dieWithParent
	defer runtime.UnlockOSThread()
	err := c.inv.children.Start(cmd)
	if err == nil {
		err = c.inv.children.Wait(cmd)
		_ = killGroup(cmd.Process)
	}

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
