package roll

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file runs commands on the machines, and reads their answers.

// Command is a program to run as root on a host.
type Command struct {
	Host           string
	Args           []string
	Stdin          io.Reader // nil: empty
	Stdout, Stderr io.Writer
}

// Shell runs a command, and passes on only that command's output. Its error wraps ErrUnreachable if
// the connection has failed.
type Shell func(context.Context, Command) error

// ErrUnreachable says that ssh has failed, and not the command.
var ErrUnreachable = errors.New("ssh has failed")

const (
	// queryLimit is the timeout of a remote command that changes nothing. It includes time to type an ssh
	// password.
	queryLimit = 2 * time.Minute
	// changeLimit is the timeout of a remote join, restart or reload. It is long, because a stopping node
	// can wait while another node copies its tree.
	changeLimit = 20 * time.Minute

	// lookLimit is the time limit (-t) of the first "doozer status" each time that the roll waits for the
	// cluster. Retries double it, up to maxLookLimit. With mixed releases, the command uses up the whole
	// limit.
	lookLimit    = 5 * time.Second
	maxLookLimit = 20 * time.Second

	// Once a remote command has run for commandQuiet, the roll prints what it is waiting for. It repeats
	// that every noteInterval.
	commandQuiet = 30 * time.Second
	noteInterval = time.Minute
)

// capture runs a command, and returns its standard output and standard error. The error includes the
// standard error. awaited tells the operator why the command can take long, or is "".
func (r *roller) capture(ctx context.Context, limit time.Duration, c Command, awaited string) (out, errs string, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	var noting sync.WaitGroup
	defer noting.Wait()
	defer cancel()
	what := strings.Join(c.Args, " ") + " at " + c.Host
	noting.Go(func() {
		for begun, pause := time.Now(), commandQuiet; wait.Sleep(ctx, pause); pause = noteInterval {
			r.out.printf("  waiting for %v: %s", time.Since(begun).Round(time.Second), cmp.Or(awaited, what))
		}
	})

	var stdout, stderr bytes.Buffer
	c.Stdout, c.Stderr = &stdout, &stderr
	if err = r.Shell(ctx, c); err != nil {
		err = fmt.Errorf("%s: %w", what, err)
		if said := strings.TrimSpace(strings.ReplaceAll(stderr.String(), "\r\n", "\n")); said != "" {
			err = fmt.Errorf("%w: %s", err, said)
		}
	}
	return stdout.String(), stderr.String(), err
}

// query returns the output of a command that changes nothing.
func (r *roller) query(ctx context.Context, host string, args ...string) (string, error) {
	out, _, err := r.capture(ctx, queryLimit, Command{Host: host, Args: args}, "")
	return out, err
}

// joinCommand returns "doozerd join" with a flag, and with the file for a machine as its input.
func (r *roller) joinCommand(m machine, flag string) Command {
	args, text := []string{"doozerd", "join", flag}, r.Text
	if m.role == backup {
		args, text = append(args, "-backup"), r.BackupText
	}
	return Command{Host: m.host, Args: append(args, "-"), Stdin: strings.NewReader(text)}
}

// doozer returns the command line that runs the doozer CLI with args on a node's machine.
func (r *roller) doozer(args ...string) []string {
	return slices.Concat([]string{"doozer"}, r.Login, args)
}

// askClearance returns the verdict of "doozer status" with -wait or -may-stop.
func (r *roller) askClearance(ctx context.Context, limit time.Duration, args ...string) (health.Clearance, error) {
	said, err := r.query(ctx, r.via, r.doozer(append([]string{"status", "-o", "json", "-t", limit.String()}, args...)...)...)
	if answers := decodeLines[health.Clearance](said); len(answers) == 1 && ctx.Err() == nil {
		return answers[0], nil // err is ignored: the exit status only repeats the verdict
	}
	if err == nil {
		err = fmt.Errorf("doozer status at %s has printed no verdict", r.via)
	}
	return health.Clearance{}, err
}

// decodeLines returns the JSON objects in an output. It skips other lines.
func decodeLines[T any](text string) (all []T) {
	for line := range strings.Lines(text) {
		var value T
		if strings.HasPrefix(line, "{") && json.Unmarshal([]byte(line), &value) == nil {
			all = append(all, value)
		}
	}
	return all
}

// printer prints whole lines for several goroutines, without control characters.
type printer struct {
	mu      sync.Mutex
	to      io.Writer
	heading string // printed once, before the next line; "": none
}

// setHeading sets the heading of the next step. The heading is printed only when the step prints a line.
func (p *printer) setHeading(heading string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heading = heading
}

// showHeading prints the current heading, unless it has been printed already.
func (p *printer) showHeading() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.heading != "" {
		fmt.Fprintln(p.to, p.heading)
	}
	p.heading = ""
}

func (p *printer) printf(format string, args ...any) {
	p.showHeading()
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintln(p.to, cli.PrintableText(fmt.Sprintf(format, args...)))
}

// indented returns a writer for the messages of a command.
func (p *printer) indented() *lineWriter {
	return &lineWriter{each: func(line string) { p.printf("  %s", line) }}
}

// maxLine is the length at which a lineWriter breaks a line.
const maxLine = 4096

// lineWriter calls a function for each line that is not blank.
type lineWriter struct {
	each func(line string)
	line []byte
}

// Write never fails.
func (w *lineWriter) Write(data []byte) (int, error) {
	for _, b := range data {
		if w.line = append(w.line, b); b == '\n' || len(w.line) >= maxLine {
			w.flush()
		}
	}
	return len(data), nil
}

func (w *lineWriter) flush() {
	if line := strings.TrimSpace(string(w.line)); line != "" {
		w.each(line)
	}
	w.line = w.line[:0]
}
