package nodesim

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// sharedLog has the lines of all processes, and the steps, in the order of their times.
type sharedLog struct {
	now    func() time.Duration
	notice func(line string) // receives each line of a process

	mu   sync.Mutex
	text []byte
}

// add adds a line.
func (l *sharedLog) add(who, line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Appendf(l.text, "%8.3f %-9s %s\n", l.now().Seconds(), who, strings.TrimSuffix(line, "\n"))
}

func (l *sharedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}

// of returns the logger of a process. It is silent after the end of life.
func (l *sharedLog) of(who string, life context.Context) *slog.Logger {
	withoutTime := func(groups []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && len(groups) == 0 {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(processLog{l, who, life}, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

// processLog is the standard error of a process.
type processLog struct {
	to   *sharedLog
	who  string
	life context.Context
}

func (p processLog) Write(line []byte) (int, error) {
	if p.life.Err() == nil {
		p.to.add(p.who, string(line))
		p.to.notice(string(line))
	}
	return len(line), nil
}
