package child

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// PastReader is the past.Journal of a node.
type PastReader struct {
	dir     string // the journal's directory
	program Program
	running chan struct{} // a semaphore with one element for each child process

	received atomic.Int64 // the total bytes received from child processes
}

// maxProcesses limits the child processes that exist at once. Only one of them works: the others have
// been killed, but still wait for the disk or a processor. At the limit, a question waits until a
// process has ended.
const maxProcesses = 3

// NewPastReader returns a PastReader for the journal in the directory dir.
func NewPastReader(dir string, program Program) *PastReader {
	return &PastReader{dir: dir, program: program, running: make(chan struct{}, maxProcesses)}
}

// RevAt implements past.Journal.
func (r *PastReader) RevAt(ctx context.Context, at time.Time, kept int64) (int64, error) {
	return r.askRev(ctx, question{Time: at, Kept: kept})
}

// LastChange implements past.Journal.
func (r *PastReader) LastChange(ctx context.Context, area past.Area, after, upTo int64) (int64, error) {
	return r.askRev(ctx, question{Change: true, Area: area.String(), After: after, Rev: upTo})
}

// Log implements past.Journal.
func (r *PastReader) Log(ctx context.Context, q past.LogQuery) (*past.LogPart, error) {
	a, err := r.ask(ctx, question{Log: &q})
	if err != nil {
		return nil, err
	}
	defer a.end()
	if a.Log == nil {
		return nil, &past.JournalError{Why: "doozer-backup has sent no changes"}
	}
	return a.Log, nil
}

// askRev asks a question whose answer is a revision.
func (r *PastReader) askRev(ctx context.Context, q question) (int64, error) {
	a, err := r.ask(ctx, q)
	if err != nil {
		return 0, err
	}
	defer a.end()
	return a.Rev, nil
}

// Files implements past.Journal.
func (r *PastReader) Files(ctx context.Context, w past.Wanted, yield func(store.File) bool) (string, error) {
	a, err := r.ask(ctx, question{Rev: w.Rev, Area: w.Area.String(), Most: w.Most, Parts: true, AfterPath: w.After})
	if err != nil {
		return "", err
	}
	defer a.end()

	s, err := journal.NewSnapshotReader(a.out, "the answer of the journal")
	if err != nil {
		return "", a.explain(err)
	}
	for f, err := range s.Files() {
		if err != nil {
			return "", a.explain(err)
		}
		if !yield(f) {
			break
		}
	}
	return a.Last, nil
}

// Progress implements past.Journal.
func (r *PastReader) Progress() int64 { return r.received.Load() }

// countedOutput wraps the output of a child process, so that each byte read counts toward Progress.
func (r *PastReader) countedOutput(out io.Reader) *bufio.Reader {
	count := journal.Progress(func(bytes int64) error {
		r.received.Add(bytes)
		return nil
	})
	return bufio.NewReaderSize(count.Reader(out), 1<<16)
}

// process is a doozer-backup that answers a question.
type process struct {
	answer
	program Program
	ctx     context.Context
	out     *bufio.Reader
	end     func()        // stops the process once the caller needs no more output
	gone    chan struct{} // closed when the process has ended: then errs and err are set
	errs    bytes.Buffer
	err     error
}

// ask starts a process for a question, and returns once it has read the answer's line of JSON. The
// caller reads any files from process.out, and must call process.end.
func (r *PastReader) ask(ctx context.Context, q question) (*process, error) {
	select {
	case r.running <- struct{}{}:
	case <-ctx.Done():
		if !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			return nil, ctx.Err()
		}
		return nil, &past.JournalError{Why: "the disk of the journal does not answer"}
	}

	p, err := r.start(ctx, q)
	if err != nil {
		<-r.running
		return nil, &past.JournalError{Why: "the journal cannot be read: " + err.Error()}
	}

	line, err := p.out.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &p.answer)
	}

	switch {
	case err != nil:
		err = p.explain(err)
	case p.Large:
		err = past.ErrLarge
	case !p.Begins.IsZero() || p.Lacks != "":
		err = &past.JournalError{Begins: p.Begins, Why: p.Lacks}
	default:
		return p, nil
	}
	p.end()
	return nil, err
}

// start starts a process, and sends it the question. The caller has taken a place in r.running, which is
// freed when the process ends.
func (r *PastReader) start(ctx context.Context, q question) (*process, error) {
	path, err := r.program.Find()
	if err != nil {
		return nil, err
	}

	q.Dir = r.dir
	text, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}

	text = append(text, '\n')
	if r.program.StandIn != nil {
		return r.startStandIn(ctx, text), nil
	}

	out, theirs, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()

	p := &process{program: r.program, ctx: ctx, out: r.countedOutput(out), gone: make(chan struct{})}
	cmd := exec.Command(path, AnswerCommand)
	cmd.Env, cmd.Stdout, cmd.Stderr = r.program.Env, theirs, &p.errs
	in, err := cmd.StdinPipe()
	if err == nil {
		err = r.program.Children.Start(cmd)
	}
	if err != nil {
		out.Close()
		return nil, err
	}

	go func() {
		p.err = r.program.Children.Wait(cmd)
		close(p.gone)
		<-r.running
	}()

	end := sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // A process that is blocked on its disk ends only later.
		out.Close()
	})

	stop := context.AfterFunc(ctx, end)
	p.end = func() {
		stop()
		end()
	}
	_, _ = in.Write(text) // A failed write shows later as a missing answer.
	return p, nil
}

// explain returns the error for a process whose answer is incomplete or wrong. why is used if the
// process says nothing itself.
func (p *process) explain(why error) error {
	select {
	case <-p.gone:
	case <-p.ctx.Done():
	}

	switch err := p.ctx.Err(); { // If the context has ended, the node itself has killed the process.
	case errors.Is(context.Cause(p.ctx), context.DeadlineExceeded):
		return &past.JournalError{Why: "the journal does not answer in time"}
	case err != nil:
		return err
	}

	if p.program.isOtherRelease(p.err) {
		return &past.JournalError{
			Why: "the journal cannot be read, because doozer-backup is of another release than the node",
		}
	}

	said, _, _ := strings.Cut(strings.TrimSpace(p.errs.String()), "\n")
	return &past.JournalError{
		Why: "the journal cannot be read: " + cmp.Or(strings.TrimPrefix(said, "doozer-backup: "), why.Error()),
	}
}
