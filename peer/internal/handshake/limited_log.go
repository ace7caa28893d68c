package handshake

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// A LimitedLog writes at most LogLines lines within each LogWindow. It writes a warning again after
// logRepeat, so that a node with a wrong certificate, which tries again all the time, does not fill
// the logs of the others.
const (
	LogLines  = 20
	LogWindow = 10 * time.Second
	logRepeat = time.Minute
)

// LimitedLog is for the lines that other programs can cause, such as by a handshake that fails. It
// passes a limited number to a logger, and counts the others. It may be used by any goroutine.
type LimitedLog struct {
	To *slog.Logger

	mu      sync.Mutex
	since   time.Time
	lines   int
	dropped int
	warned  map[string]time.Time // when each warning was last logged, by its text without port numbers
}

// Warn logs a warning, unless too many lines were written, or the same one for the same machine.
func (t *LimitedLog) Warn(msg string, args ...any) { t.write(slog.LevelWarn, msg, args...) }

// port matches the port in an address. Each connection of a client has a different port.
var port = regexp.MustCompile(`:[0-9]+`)

// Info logs an event, unless too many lines were written.
func (t *LimitedLog) Info(msg string, args ...any) { t.write(slog.LevelInfo, msg, args...) }

func (t *LimitedLog) write(level slog.Level, msg string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	warning := ""
	if level == slog.LevelWarn {
		warning = port.ReplaceAllString(fmt.Sprintln(msg, args), "")
		if at, ok := t.warned[warning]; ok && now.Sub(at) < logRepeat {
			t.dropped++
			return
		}
	}
	if now.Sub(t.since) >= LogWindow {
		if t.dropped > 0 {
			args = append(args, "and_lines_left_out", t.dropped)
		}
		t.since, t.lines, t.dropped = now, 0, 0
		maps.DeleteFunc(t.warned, func(_ string, at time.Time) bool { return now.Sub(at) >= logRepeat })
	}

	if t.lines == LogLines {
		t.dropped++
		return
	}

	t.lines++
	if warning != "" {
		if t.warned == nil {
			t.warned = make(map[string]time.Time)
		}
		t.warned[warning] = now
	}
	t.To.Log(context.Background(), level, msg, args...)
}

// Run logs the number of lines that were left out and that no later line has reported, after each
// logRepeat and when ctx ends.
func (t *LimitedLog) Run(ctx context.Context) {
	for more := true; more; {
		more = wait.Sleep(ctx, logRepeat)
		t.mu.Lock()
		if t.dropped > 0 {
			t.To.Info("left out repeated lines", "and_lines_left_out", t.dropped)
		}
		t.dropped = 0
		t.mu.Unlock()
	}
}
