package rules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
)

// cliDriver runs the command doozer, as a script would.
type cliDriver struct {
	ctx     context.Context
	t       *testing.T
	login   login
	program string
}

func cliDrivers(program string) newDriver {
	return func(ctx context.Context, t *testing.T, l login) driver { return &cliDriver{ctx, t, l, program} }
}

// command is a running doozer.
type command struct {
	*testcluster.Process
	ctx   context.Context
	input io.WriteCloser
}

// start starts doozer. The end of the test closes its input, and kills it.
func (d *cliDriver) start(args ...string) (*command, error) {
	cmd := exec.Command(d.program, append([]string{"-a", d.login.Addr}, args...)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "DOOZER") })
	cmd.Env = append(cmd.Env, "DOOZER_USER="+d.login.Secret)
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	p, err := testcluster.Start("doozer "+args[0], cmd)
	if err != nil {
		return nil, err
	}
	d.t.Cleanup(func() {
		input.Close()
		p.Kill()
	})
	return &command{p, d.ctx, input}, nil
}

// run runs doozer to its end, and returns its output.
func (d *cliDriver) run(input string, args ...string) (string, error) {
	c, err := d.start(args...)
	if err != nil {
		return "", err
	}
	_, _ = io.WriteString(c.input, input) // a command that fails early reads no input
	err = c.finish()
	return c.Stdout.String(), err
}

// finish closes the command's input, and returns its error when it has ended.
func (c *command) finish() error {
	c.input.Close()
	select {
	case <-c.Ended():
		return c.failure()
	case <-c.ctx.Done():
		return fmt.Errorf("%s has not ended: %s", c.Name, c.Stderr.Tail())
	}
}

// await waits until done returns true, or the command has failed.
func (c *command) await(what string, done func() bool) error {
	err := c.Await(c.ctx, what, func() bool { return done() || c.failure() != nil })
	if err != nil || done() {
		return err
	}
	return c.failure()
}

// failure returns the error with which the command has ended, or for which it waits for newer nodes, or nil.
func (c *command) failure() error {
	status := 0
	if !c.Alive() {
		status = c.Cmd.ProcessState.ExitCode()
	}
	text := c.Stderr.String()
	if strings.Contains(text, upgradeStep) {
		return &refusal{oldNodes, text}
	}
	if status == 0 {
		return nil
	}
	for _, known := range []struct {
		code   string
		status int // 0: any
		words  string
	}{
		{mismatch, 5, ""},
		{denied, 0, "permission denied"},
		{lockHeld, 0, "the lock is held"},
		{rightsChanged, 4, "changed"},
		{replaced, 75, ""},
		{unusable, 0, "unusable"},
		{unknownInstance, 22, "no server is registered"},
		{lastInstance, 0, "last"},
		{notFound, 22, ""},
	} {
		if (known.status == 0 || known.status == status) && strings.Contains(text, known.words) {
			return &refusal{known.code, text}
		}
	}
	return fmt.Errorf("%s: exit status %d: %s", c.Name, status, text)
}

func (d *cliDriver) write(w write) error {
	first := w.Steps[0]
	rev, input := strconv.FormatInt(first.Rev, 10), first.Value
	var args []string
	switch {
	case w.Form == asTxn:
		args, input = []string{"txn"}, ""
		for _, s := range w.Steps {
			input += strings.TrimSpace(fmt.Sprintln(s.Op, s.Path, s.Rev, s.Value)) + "\n"
		}
	case w.Form == asDir:
		args = []string{"deldir", "-f", first.Path}
	case w.Form == withTTL:
		args = []string{"set", "-ttl", "1h", first.Path, rev}
	case first.Op == "del" && first.Rev == client.Clobber:
		args = []string{"rm", first.Path}
	default:
		args = []string{first.Op, first.Path, rev}
	}
	if w.Now {
		args = append(args, "-now")
	}
	_, err := d.run(input, args...)
	return err
}

func (d *cliDriver) walk(path string) (paths []string, err error) {
	out, err := d.run("", "walk", "-o", "json", path)
	if codeOf(err) == notFound { // the command tells a person that there is nothing at a path
		return nil, nil
	}
	for line := range strings.Lines(out) {
		var file struct{ Path string }
		err = errors.Join(err, json.Unmarshal([]byte(line), &file))
		paths = append(paths, file.Path)
	}
	return paths, err
}

// beginWatch runs the command behind a relay, because it does not print when its watch has begun. On a busy machine
// the command can move to another node first, where the relay sees nothing. beginWatch then starts it again.
func (d *cliDriver) beginWatch(args ...string) (*command, error) {
	for limit := 3 * time.Second; ; limit *= 2 {
		s, spied, giveUp := new(spy), *d, time.Now().Add(limit)
		spied.login.Addr = s.relayTCP(d.t, d.login.Addr)
		c, err := spied.start(args...)
		if err == nil {
			err = c.await("its watch has begun", func() bool { return s.hasWatch() || time.Now().After(giveUp) })
		}
		if err != nil || s.hasWatch() {
			return c, err
		}
		c.Kill()
	}
}

func (d *cliDriver) watch(path string, from int64) (func() (event, error), error) {
	args := []string{"watch", "-o", "json", path}
	if from != 0 {
		args = append(args, "-r", strconv.FormatInt(from, 10))
	}
	c, err := d.beginWatch(args...)
	if err != nil {
		return nil, err
	}

	reported := 0
	return func() (event, error) {
		if err := c.await("it prints a change", func() bool { return strings.Count(c.Stdout.String(), "\n") > reported }); err != nil {
			return event{}, err
		}
		var change struct {
			Event, Path string
			Rev         int64
		}
		err := json.Unmarshal([]byte(strings.Split(c.Stdout.String(), "\n")[reported]), &change)
		reported++
		return event{change.Event, change.Path, change.Rev}, err
	}, nil
}

// render runs "doozer template". The result returns the present text.
func (d *cliDriver) render(glob, template string) (func() (string, error), error) {
	dir := d.t.TempDir()
	source, target := filepath.Join(dir, "template"), filepath.Join(dir, "text")
	if err := os.WriteFile(source, []byte(template+"\n"), 0o600); err != nil {
		return nil, err
	}
	c, err := d.start("template", "-glob", glob, source, target)
	if err != nil {
		return nil, err
	}
	read := func() (string, error) {
		text, err := os.ReadFile(target)
		return string(text), errors.Join(c.failure(), err)
	}
	return read, c.await("it has rendered the template", func() bool {
		_, err := os.Stat(target)
		return err == nil
	})
}

func (d *cliDriver) mirror(path string) (func() ([]string, error), error) {
	read, err := d.render(path, fmt.Sprintf("{{range gets %q}}{{.Path}} {{end}}", path))
	return func() ([]string, error) {
		text, err := read()
		return strings.Fields(text), err
	}, err
}

func (d *cliDriver) discover(service string) (func() ([]instance, error), error) {
	const fields = `{"name":"{{.ID}}","address":"{{.}}","host":"{{.Host}}","port":{{.Port}},"priority":{{.Priority}},` +
		`"weight":{{.Weight}},"standby":{{.Standby}}{{if .Tags}},"tags":{{toJson .Tags}}{{end}}}`
	read, err := d.render(service+"/*", fmt.Sprintf("{{range service %q}}%s {{end}}", service, fields))
	return func() (all []instance, err error) {
		text, err := read()
		for object := range strings.FieldsSeq(text) {
			var in instance
			err = errors.Join(err, json.Unmarshal([]byte(object), &in))
			all = append(all, in)
		}
		return all, err
	}, err
}

// job prints "running", and works until its input ends. It notices SIGTERM, and keeps working.
const job = `trap '' TERM; exec 3<&0; cat <&3 & trap 'echo signalled' TERM; echo running; until wait; do :; done`

func (d *cliDriver) lock(path string, lease time.Duration) (holder, error) {
	args := []string{"lock", "-grace", "10m"}
	if lease != 0 {
		args = []string{"lock", "-grace", "1", "-lease", lease.String()}
	}
	c, err := d.start(append(args, path, "sh", "-c", job)...)
	if err != nil {
		return nil, err
	}
	return c, c.await("it runs the job", func() bool { return strings.Contains(c.Stdout.String(), "running") })
}

func (c *command) release() error { return c.finish() }

func (*command) endSession() error { return errUnable }

func (c *command) hasLost() (bool, error) {
	return strings.Contains(c.Stdout.String(), "signalled") || !c.Alive(), nil
}

func (d *cliDriver) register(r registration) (server, error) {
	args := []string{"register"}
	if r.Replaces {
		args = append(args, "-replace")
	}
	if r.HealthFile != "" {
		check := fmt.Sprintf("test -e '%s' || { echo %s; exit 1; }", r.HealthFile, checkOutput)
		args = append(args, "-check", check, "-check-interval", checkInterval.String(), "-check-failures", "1", "-check-timeout", "1m")
	}
	c, err := d.start(append(args, r.Path, r.Value, "sh", "-c", "echo running; exec cat")...)
	if err != nil {
		return nil, err
	}
	return c, c.await("it runs the server", func() bool { return strings.Contains(c.Stdout.String(), "running") })
}

func (c *command) tend() error { return c.failure() }

func (c *command) stop() error {
	c.Signal(syscall.SIGTERM)
	return c.Await(c.ctx, "it has ended", func() bool { return !c.Alive() })
}

func (d *cliDriver) drain(q proto.DrainRequest) error {
	args := []string{"drain"}
	if q.End {
		args = []string{"undrain"}
	}
	if q.Host != "" {
		args = append(args, "-host", q.Host)
	}
	if q.TTLMS != 0 {
		args = append(args, "-ttl", fmt.Sprint(q.TTLMS, "ms"))
	}
	if q.Force {
		args = append(args, "-f")
	}
	if q.New {
		args = append(args, "-new")
	}
	_, err := d.run("", append(args, q.Paths...)...)
	return err
}
