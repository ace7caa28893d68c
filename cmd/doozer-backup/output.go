package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/sys/journald"
	"github.com/ha/doozer/journal"
)

// bodyIf returns value as JSON fields if the flag -values is set, and an empty Body otherwise.
func (e *env) bodyIf(value []byte) jsonlines.Body {
	if !e.values {
		return jsonlines.Body{}
	}
	return jsonlines.NewBody(value)
}

// printItem prints an object with -o json. Otherwise it prints a line and, if -values asks for
// them, each value on lines of its own. On a terminal it escapes their control characters.
func (e *env) printItem(object any, line string, values ...[]byte) error {
	if e.json {
		return jsonlines.NewEncoder(cli.JSONOutput(e.out, e.seen)).Encode(object)
	}
	_, err := fmt.Fprintln(e.out, line)
	if !e.values {
		return err
	}

	for _, value := range values {
		if e.seen {
			value = []byte(cli.PrintableText(string(value)))
		}
		_, err = fmt.Fprintf(e.out, "%s\n", value)
	}
	return err
}

// progressDelay is how long a task runs before its progress bar appears.
const progressDelay = 500 * time.Millisecond

// progressBar shows the progress of long work on a terminal. It is safe for concurrent use.
type progressBar struct {
	what  string
	total int64
	errs  io.Writer // where the bar is drawn; nil disables the bar
	begun time.Time

	mu    sync.Mutex
	count int64
	bar   *progressbar.ProgressBar // nil until the bar first appears, and after done
}

// startProgress begins a progress bar. total is the number of bytes or other units: 0 shows no bar,
// and -1 is an unknown number. Call done at the end.
func (e *env) startProgress(what string, total int64) *progressBar {
	e.bar = &progressBar{what: what, total: total, begun: time.Now()}
	if e.tty && total != 0 {
		e.bar.errs = e.errs
	}
	return e.bar
}

// add adds n to the progress.
func (p *progressBar) add(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count += n
	switch {
	case p.errs == nil:
	case p.bar != nil:
		p.bar.Add64(n)
	case time.Since(p.begun) >= progressDelay:
		p.bar = progressbar.NewOptions64(p.total, progressbar.OptionSetWriter(p.errs),
			progressbar.OptionSetDescription(p.what),
			progressbar.OptionSetWidth(30), progressbar.OptionThrottle(100*time.Millisecond),
			progressbar.OptionClearOnFinish())
		p.bar.Add64(p.count)
	}
}

// done removes the bar.
func (p *progressBar) done() {
	p.clear()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.errs, p.bar = nil, nil
}

// clear removes the bar to make room for a line of text. The next add shows it again.
func (p *progressBar) clear() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil {
		p.bar.Clear()
	}
}

// journalProgress returns the function by which package journal reports how many bytes it has read.
// Its error stops the reader when ctx ends.
func (p *progressBar) journalProgress(ctx context.Context) journal.Progress {
	return func(bytes int64) error {
		if ctx.Err() != nil {
			return cli.ErrInterrupted
		}
		p.add(bytes)
		return nil
	}
}

// warn prints a warning on a line of its own, after flushing e.out. Only the goroutine that writes to
// e.out may call it.
func (e *env) warn(format string, args ...any) {
	if e.jsonLog != nil {
		e.jsonLog.Warn(fmt.Sprintf(format, args...))
		return
	}
	e.printMessageTo(journald.Warnings(e.errs), "doozer-backup: "+format, args...)
}

// printMessage prints a message in the same way as warn, but without the program's name.
func (e *env) printMessage(format string, args ...any) { e.printMessageTo(e.errs, format, args...) }

func (e *env) printMessageTo(w io.Writer, format string, args ...any) {
	e.out.Flush() // e.out keeps a write error, so the final Flush reports it
	e.bar.clear()
	fmt.Fprintln(w, cli.PrintableText(fmt.Sprintf(format, args...)))
}

// showTime formats a time for people, and returns "an unknown time" for the zero time.
func showTime(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	return t.UTC().Format(time.RFC3339)
}

// recordTime converts a journal's timestamp, in Unix nanoseconds, to a time. 0 means unknown, and gives
// the zero time.
func recordTime(nanoseconds int64) time.Time {
	if nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds)
}
