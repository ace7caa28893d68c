package roll

import (
	"bytes"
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
)

// This file runs commands on the machines, and reads their answers.

// Command is a program to run as root on a host.
type Command struct {
	Host           string
	Args           []string
	Stdin          io.Reader // nil: empty
	Stdout, Stderr io.Writer
}

// Shell runs a command. Its error wraps ErrUnreachable if the connection has failed.
type Shell func(context.Context, Command) error

// ErrUnreachable says that ssh has failed, and not the command.
var ErrUnreachable = errors.New("ssh has failed")

const (
	queryLimit  = 2 * time.Minute  // with time for a password
	changeLimit = 20 * time.Minute // a node that stops can wait while another one copies its tree

	// The -t of a first look at the cluster, and of later ones. A look at mixed releases takes all of it.
	lookLimit    = 5 * time.Second
	maxLookLimit = 20 * time.Second
)

// query returns the output of a command that changes nothing. The error has its messages.
func (r *roller) query(ctx context.Context, host string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryLimit)
	defer cancel()
	var out, errs bytes.Buffer
	err := r.Shell(ctx, Command{Host: host, Args: args, Stdout: &out, Stderr: &errs})
	if err != nil {
		err = fmt.Errorf("%s at %s: %w: %s", args[0], host, err, strings.TrimSpace(errs.String()))
	}
	return out.String(), err
}

// change returns the output of a command on the present machine, and prints its messages.
func (r *roller) change(ctx context.Context, stdin io.Reader, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	var out bytes.Buffer
	errs := r.out.indented()
	defer errs.flush()
	err := r.Shell(ctx, Command{Host: r.machine.host, Args: args, Stdin: stdin, Stdout: &out, Stderr: errs})
	if err != nil {
		err = fmt.Errorf("%s at %s: %w", strings.Join(args, " "), r.machine.host, err)
	}
	return out.String(), err
}

// doozer returns the command line of that program on a node.
func (r *roller) doozer(args ...string) []string {
	return slices.Concat([]string{"doozer"}, r.Login, args)
}

// survey returns the nodes, as the first peer sees them at which the cluster serves, and sets via to
// that peer. Otherwise it returns the error of the first one that ssh reaches, and what that knows.
func (r *roller) survey(ctx context.Context) (nodes []node, down error) {
	r.via, down = "", errors.New("all are left out")
	for _, addr := range r.Peers {
		host := hostOf(addr)
		if slices.ContainsFunc(r.Without, func(word string) bool { return hostOf(word) == host }) {
			continue
		}
		said, err := r.query(ctx, host, r.doozer("status", "-o", "json")...)
		listed := decodeLines[node](said)
		if err == nil && listed == nil {
			err = fmt.Errorf("doozer status at %s lists no node", host)
		}
		switch {
		case err == nil:
			r.via = host
			return listed, nil
		case r.via != "":
		case errors.Is(err, ErrUnreachable):
			down = err
		default:
			r.via, nodes, down = host, listed, err
		}
	}
	return nodes, down
}

// askClearance returns the verdict of "doozer status" with -wait or -may-stop.
func (r *roller) askClearance(ctx context.Context, limit time.Duration, args ...string) (health.Clearance, error) {
	said, err := r.query(ctx, r.via, r.doozer(append([]string{"status", "-o", "json", "-t", limit.String()}, args...)...)...)
	if answers := decodeLines[health.Clearance](said); len(answers) == 1 && ctx.Err() == nil {
		return answers[0], nil // the exit status only repeats it
	}
	if err == nil {
		err = fmt.Errorf("doozer status at %s has printed no verdict", r.via)
	}
	return health.Clearance{}, err
}

// decodeLines returns the JSON objects in an output. It skips other lines, as from a login script.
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
	mu sync.Mutex
	to io.Writer
}

func (p *printer) printf(format string, args ...any) {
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
