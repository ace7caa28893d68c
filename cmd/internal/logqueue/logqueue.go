// Package logqueue keeps a daemon independent of the reader of its log. All nodes of a cluster
// usually have the same log service, so a reader that hangs or exits would stop them all at once.
//
// A Queue stands between the daemon and its standard error. Lines wait there in order. If the queue
// overflows, it drops the oldest lines, because the newest ones say why a daemon has exited.
package logqueue

import (
	"bytes"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/text/redact"
)

const (
	// maxBytes limits the size of the waiting lines. It is enough for about 5,000 usual ones.
	maxBytes = 1 << 20

	// flushTimeout limits how long a blocked log delays the exit of a daemon.
	flushTimeout = 2 * time.Second
)

// Queue is an io.Writer that never blocks and never fails. Each write counts as one line. A queue
// has a goroutine only while lines wait, so it needs no Close, and never wakes an idle daemon.
type Queue struct {
	out *output // only the goroutine of writeLines writes to it

	mu       sync.Mutex
	lines    [][]byte      // the waiting lines, oldest first
	size     int           // the total bytes of the waiting lines
	drained  chan struct{} // closed when writeLines returns; nil while writeLines does not run
	dropped  int64         // the number of lines lost to an overflow or to a failed write
	reported int64         // the part of dropped that the log has already reported
	reporter *slog.Logger  // logs straight to out: the number of dropped lines, and the lines of End
	ended    bool          // End was called
}

// New returns a queue that writes to w. If w is the standard error of the process, a closed pipe no
// longer ends the process, and Go's default logger, which net/http uses, also writes to the queue.
func New(w io.Writer) *Queue {
	q := &Queue{out: &output{to: w}}
	q.reporter = redact.NewLog(q.out, "text", slog.LevelWarn)
	if w == os.Stderr {
		signal.Ignore(syscall.SIGPIPE)
		log.SetOutput(q)
	}
	return q
}

// NewLog returns a program's logger, which writes to w and adds attrs to each line. If w is a Queue,
// its report of dropped lines gets the same format and attrs, but appears at every level.
func NewLog(w io.Writer, format string, level slog.Leveler, attrs ...any) *slog.Logger {
	if q, ok := w.(*Queue); ok {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.reporter = redact.NewLog(q.out, format, slog.LevelWarn).With(attrs...)
	}
	return redact.NewLog(w, format, level).With(attrs...)
}

// Unwrap returns the destination, so that package journald can recognize systemd's journal.
func (q *Queue) Unwrap() io.Writer { return q.out.to }

// Write adds a line to the queue.
func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ended {
		return len(line), nil
	}
	for len(q.lines) > 0 && q.size+len(line) > maxBytes {
		q.removeOldest()
		q.dropped++
	}
	q.lines = append(q.lines, bytes.Clone(line))
	q.size += len(line)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.writeLines()
	}
	return len(line), nil
}

// Dropped returns the number of lines that have been lost so far. It returns 0 for a nil queue.
func (q *Queue) Dropped() int64 {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Flush waits until the queue is empty, for at most flushTimeout. A daemon calls it before it exits.
func (q *Queue) Flush() {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(flushTimeout):
	}
}

// End writes the waiting lines, and then the errors that last logs. It discards all later lines. It
// returns after flushTimeout at the latest. Only the first call has an effect.
func (q *Queue) End(last func(log func(msg string, args ...any))) {
	q.mu.Lock()
	hadEnded, drained, reporter := q.ended, q.drained, q.reporter
	q.ended = true
	q.mu.Unlock()
	if hadEnded {
		return
	}

	written := make(chan struct{})
	go func() {
		defer close(written)
		if drained != nil {
			<-drained
		}
		last(reporter.Error)
	}()
	select {
	case <-written:
	case <-time.After(flushTimeout):
	}
}

// removeOldest takes the first line out of the queue. The caller holds q.mu.
func (q *Queue) removeOldest() []byte {
	line := q.lines[0]
	q.lines[0], q.lines = nil, q.lines[1:]
	q.size -= len(line)
	return line
}

// writeLines empties the queue. Each line is a write of its own, because child processes share the
// stream, and the kernel mixes longer writes. Losses are reported only once the reader has caught
// up, so that a slow reader gets one report, and not one after each line.
func (q *Queue) writeLines() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		line := q.removeOldest()
		q.mu.Unlock()
		_, err := q.out.Write(line)
		q.mu.Lock()

		if err != nil {
			q.dropped++
		} else if len(q.lines) == 0 && q.reported < q.dropped {
			q.reportLoss()
		}
	}
	close(q.drained)
	q.lines, q.drained = nil, nil
}

// reportLoss logs the number of lines that were dropped since the last report. The caller holds
// q.mu, which is released during the write.
func (q *Queue) reportLoss() {
	reporter, lost := q.reporter, q.dropped-q.reported
	q.mu.Unlock()
	reporter.Warn("dropped log lines, because the log was blocked or could not be written", "lines", lost)
	q.mu.Lock()
	if !q.out.failed {
		q.reported += lost
	}
}

// output is the destination of a queue. After a partial write, as on a full disk, it ends the torn
// line, so that the next line can still be parsed.
type output struct {
	to     io.Writer
	failed bool // the latest write has failed
	torn   bool // a failed write has left a part of a line
}

// Unwrap returns the destination, so that package journald can recognize systemd's journal.
func (o *output) Unwrap() io.Writer { return o.to }

// Write implements io.Writer.
func (o *output) Write(line []byte) (n int, err error) {
	if o.torn {
		_, err = io.WriteString(o.to, "\n")
	}
	if err == nil {
		n, err = o.to.Write(line)
		o.torn = err != nil && n > 0
	}
	o.failed = err != nil
	return n, err
}
