// Package audit writes the log lines about failed logins, refused requests, and changes of users
// and members. All ports use it, so the lines have the same fields. doc/security-reference.md lists them.
//
// No function here logs a secret or the value of a user's file. Failed logins and handshakes share one
// rate limit, refused requests have a second, and changes a third. The first two also limit each client.
// So a flood from one client hides neither other clients nor a change.
package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/api/load"
)

// The rate limits for each kind of log line. The next line that is written reports how many were
// dropped. If no line follows within the window, that number gets a line of its own.
const (
	window      = 10 * time.Second
	maxLines    = 100 // lines per window, for all clients together
	clientLines = 10  // lines per window for one user at one address
	// changeLines is the limit per window for lines about changed users and members. Only administrators
	// and nodes cause those.
	changeLines = 1000
	maxText     = 256 // the length at which text from a client is truncated
)

// Log writes audit lines. Any goroutine may use it.
type Log struct {
	// Warn and Info write a line, as the methods of a slog.Logger do. Info receives the lines about
	// changed users, groups and members.
	Warn, Info func(msg string, args ...any)

	logins, refusals, changes limiter
}

// Client is the sender of a request.
type Client struct {
	Addr string // host:port
	Port string // the port of the request: load.TCP, load.HTTP or load.Etcd

	// User must be the name of an existing user, or "". Any other name in a failed login may be a
	// secret in the wrong field.
	User string
}

// withoutConn returns c without the port number in Addr, so that all connections of a client compare
// equal.
func (c Client) withoutConn() Client {
	c.Addr, _, _ = net.SplitHostPort(c.Addr)
	return c
}

// fields returns the fields of a line. why may be nil. The fields before "audit" must keep their
// order, since filters such as fail2ban match them.
func (c Client) fields(event string, why error, more ...any) []any {
	fields := []any{"client", c.Addr}
	if c.Port == load.HTTP {
		fields = append(fields, "by", "HTTP")
	}
	if why != nil {
		fields = append(fields, "err", shorten(why.Error()))
	}
	return append(append(fields, "audit", event, "user", c.User, "port", c.Port), more...)
}

// FailedLogin logs that a client has presented a wrong secret.
func (l *Log) FailedLogin(c Client) {
	leftOut, ok := l.logins.allow(c.withoutConn(), clientLines, maxLines, l.Flush)
	if ok {
		l.Warn("a client presented a wrong secret", c.fields("login-failed", nil, leftOut...)...)
	}
}

// BadCertificate logs that a client lacks the certificate that it needs.
func (l *Log) BadCertificate(c Client, why error) {
	leftOut, ok := l.logins.allow(c.withoutConn(), clientLines, maxLines, l.Flush)
	if ok {
		l.Warn("a client has no valid certificate", c.fields("tls-failed", why, leftOut...)...)
	}
}

// FailedHandshake logs why a TLS handshake has failed, unless the connection was merely closed, as by a
// health check.
func (l *Log) FailedHandshake(c Client, why error) {
	for _, end := range []error{io.EOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed, context.Canceled} {
		if errors.Is(why, end) {
			return
		}
	}
	leftOut, ok := l.logins.allow(c.withoutConn(), clientLines, maxLines, l.Flush)
	if ok {
		l.Warn("refused a connection", c.fields("tls-failed", why, leftOut...)...)
	}
}

// Refused logs a request that has failed because of its client's permissions, a quota or a limit.
func (l *Log) Refused(c Client, verb, path string, why error) {
	leftOut, ok := l.refusals.allow(c.withoutConn(), clientLines, maxLines, l.Flush)
	if ok {
		fields := c.fields("refused", why, "verb", shorten(verb), "path", shorten(path))
		l.Warn("refused a request", append(fields, leftOut...)...)
	}
}

// Flush logs the numbers of lines that were left out, if any. Call it when the program stops.
func (l *Log) Flush() {
	report := func(kind string, of *limiter) {
		of.mu.Lock()
		defer of.mu.Unlock()
		if leftOut := of.takeDropped(); leftOut != nil {
			l.Warn("left out audit lines", append([]any{"audit", "left-out", "kind", kind}, leftOut...)...)
		}
	}
	report("logins", &l.logins)
	report("refusals", &l.refusals)
	report("changes", &l.changes)
}

func shorten(text string) string { return fmt.Sprintf("%.*s", maxText, text) }

// limiter limits the rate of one kind of line.
type limiter struct {
	mu       sync.Mutex
	since    time.Time      // the beginning of the window
	lines    int            // lines written in this window
	byClient map[Client]int // lines per client in this window; len(byClient) <= lines
	dropped  int
	end      *time.Timer // fires when the window ends; runs while dropped > 0
}

// allow reports whether a line about c may be written. ofClient and ofAll are the limits per window for
// c and for all clients. leftOut is the log field with the number of lines dropped before this one, or
// nil. flush is called if the window ends with dropped lines that are not yet reported.
func (l *limiter) allow(c Client, ofClient, ofAll int, flush func()) (leftOut []any, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) >= window {
		l.since, l.lines, l.byClient = time.Now(), 0, make(map[Client]int)
	}
	if l.lines >= ofAll || l.byClient[c] >= ofClient {
		if l.dropped++; l.dropped == 1 {
			l.end = time.AfterFunc(window-time.Since(l.since), flush)
		}
		return nil, false
	}

	l.lines++
	l.byClient[c]++
	return l.takeDropped(), true
}

// takeDropped returns the field with the number of dropped lines, or nil. The caller holds l.mu.
func (l *limiter) takeDropped() (leftOut []any) {
	if l.dropped > 0 {
		l.end.Stop()
		leftOut, l.dropped = []any{"and_lines_left_out", l.dropped}, 0
	}
	return leftOut
}
