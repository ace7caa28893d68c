//go:build !race

package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/web"
)

// This file runs the command lines of the model test at a real node, and observes their writes.

// largeSize is the least size of a large value. Two of them fill a transaction.
const largeSize = 700_000

// largeValues begins with all large values. They are binary, so a diff shows only their sizes.
var largeValues = append([]byte{0xff}, make([]byte, largeSize+100_000)...)

// valueOfSize returns the only value that has a size.
func valueOfSize(size int) []byte {
	if size >= largeSize {
		return largeValues[:size]
	}
	return bytes.Repeat([]byte("v"), size)
}

// modelNode is a node with two users and a web UI.
type modelNode struct {
	t       *testing.T
	node    *memcluster.Node
	page    *web.Server
	secrets map[modelUser]string
	session *client.Session

	began time.Time // when the latest command did
	log   writeLog
	rev   int64    // the log has all writes up to it
	trace []string // of commands and writes, for a failure
}

func startModelNode(t *testing.T) *modelNode {
	const secret = "the-secret-of-the-model"
	secrets, err := access.New(secret, "")
	assert.Equal(t, nil, err)
	n := &modelNode{t: t, secrets: map[modelUser]string{"": secret}}

	// Slow heartbeats make the wait for a TTL cheap.
	n.node = memcluster.Start(t, 1, peer.Config{
		Addr: "10.0.1.1:8046", Secrets: secrets, Fill: 2 * time.Second, Timeout: time.Minute, Pulse: time.Minute,
	})[0]
	n.page, err = web.New(web.Config{
		Store: n.node.Store, Node: n.node.Local, Past: n.node.Past, Now: n.node.Local.Now, Secrets: secrets,
	})
	assert.Equal(t, nil, err)
	t.Cleanup(func() { assert.Equal(t, nil, n.page.Shutdown(context.Background())) })

	setUp := func(line string) string {
		r := n.run(commandLine{args: strings.Fields(line)}, interruption{})
		assert.Equal(t, 0, r.status, line, r.stderr)
		return strings.TrimSpace(r.stdout)
	}
	setUp("put " + ctl.Lease + " 1m")
	n.secrets[ann], n.secrets[bob] = setUp("user add -admin ann"), setUp("user add bob "+bobsRules)

	c, err := client.Config{Secret: secret, DialContext: virtual.Dialer(t), Keepalive: time.Hour}.
		Dial(t.Context(), n.node.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	n.session, err = c.NewSession(t.Context())
	assert.Equal(t, nil, err)
	n.trace, n.rev = nil, n.node.Store.View().Rev()
	return n
}

func (n *modelNode) note(format string, args ...any) {
	n.trace = append(n.trace, fmt.Sprintf(format, args...))
}

// newWrites returns the writes that the log lacks.
func (n *modelNode) newWrites() (writes writeLog) {
	for _, e := range n.node.Store.Events(n.rev+1, n.node.Store.View().Applied(), nil) {
		if !ctl.Contains(e.Path) {
			writes = append(writes, &fileWrite{rev: e.Seqn, at: n.began, path: e.Path})
		}
	}
	return writes
}

// record adds the new writes to the log as those of a command, or with nil as expiries.
func (n *modelNode) record(by *modelCommand) writeLog {
	writes := n.newWrites()
	for _, w := range writes {
		w.by, w.before, w.after = by, n.stateAt(w.path, w.rev-1), n.stateAt(w.path, w.rev)
		if by != nil {
			w.undo = by.undo
		}
		n.note("    %d: %s %v -> %v", w.rev, w.path, w.before, w.after)
		n.log, n.rev = append(n.log, w), w.rev
	}
	return writes
}

func (n *modelNode) stateAt(file string, rev int64) fileState {
	view, err := n.node.Store.At(rev)
	assert.Equal(n.t, nil, err)
	value, fileRev := view.Get(file)
	if fileRev <= 0 {
		return fileState{}
	}
	assert.T(n.t, len(value) > 0 && bytes.Equal(value, valueOfSize(len(value))), file, "has a value of no command")
	link, _ := view.Get(ctl.Links + file)
	ttl, hasTTL := ctl.ParseLifetime(string(link))
	return fileState{size: len(value), ttl: ttl, session: len(link) > 0 && !hasTTL}
}

// longestRun is more than a preview and its command take, with an interruption.
const longestRun = 40 * time.Second

// passTime waits for a time, and then for the expiry of each file that could otherwise expire during
// the next command. So all writes during a command are its own.
func (n *modelNode) passTime(d time.Duration) {
	for {
		time.Sleep(d)
		if len(n.newWrites()) > 0 {
			n.note("files expire")
			n.record(nil)
		}

		d = 0
		for file, state := range n.log.tree() {
			if state.ttl == 0 {
				continue
			}
			if left := time.Until(n.log.of(file).last().at.Add(state.ttl)); left < longestRun {
				d = max(d, left, time.Second)
			}
		}
		if d == 0 {
			n.began = time.Now()
			return
		}
	}
}

// commandLine is a call of doozer.
type commandLine struct {
	user  modelUser
	args  []string
	stdin []byte
}

// with returns the line with further flags.
func (l commandLine) with(flags ...string) commandLine {
	l.args = append(append([]string{l.args[0]}, flags...), l.args[1:]...)
	return l
}

// interruption is a fault that meets a command as soon as it has written some transactions.
type interruption struct {
	kind  string // one of the following; "": none
	after int
}

const (
	bySignal     = "a signal"
	byLostAnswer = "a lost answer" // the command can connect again
	byOutage     = "an outage"     // it cannot
)

// runResult is what a user sees of a command.
type runResult struct {
	status         int
	stdout, stderr string
	fault          string // the kind of the interruption, if it has happened
	wasAnswered    bool   // an answer has arrived between its first write and the interruption
}

// run runs doozer in this process.
func (n *modelNode) run(l commandLine, stop interruption) runResult {
	var stdout, stderr testcluster.Output
	life, cancel := context.WithCancel(virtual.Context(n.t))
	defer cancel()
	inv := subcmd.NewInvocation(bytes.NewReader(l.stdin), &stdout, &stderr)
	inv.Life, inv.Config.Secret = life, n.secrets[l.user]

	var happened, wasAnswered atomic.Bool
	losesAnswer := func() bool {
		if stop.kind == "" || happened.Load() {
			return false
		}
		if written := n.newWrites().transactions(); written < stop.after {
			wasAnswered.Store(written > 0)
			return false
		}
		happened.Store(true)
		switch stop.kind {
		case bySignal:
			cancel()
		case byOutage:
			time.AfterFunc(longestRun/4, cancel) // the user gives up
		}
		return stop.kind != bySignal
	}
	inv.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if stop.kind == byOutage && happened.Load() {
			return nil, net.ErrClosed
		}
		conn, err := virtual.Dialer(n.t)(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return lossyConn{conn, losesAnswer}, nil
	}

	status, _ := runArgs(inv, append([]string{"-a", n.node.Addr}, l.args...))
	r := runResult{status: status, stdout: stdout.String(), stderr: stderr.String()}
	n.note("%s$ doozer %s: status %d", l.user, strings.Join(l.args, " "), status)
	if happened.Load() {
		r.fault, r.wasAnswered = stop.kind, wasAnswered.Load()
		n.note("    with %s after transaction %d", stop.kind, stop.after)
	}
	for line := range strings.Lines(r.stderr) {
		if strings.HasPrefix(line, "doozer: ") {
			n.note("    %s", strings.TrimSpace(line))
		}
	}
	return r
}

// lossyConn is a connection that can break in place of an answer.
type lossyConn struct {
	net.Conn
	losesAnswer func() bool
}

func (c lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && c.losesAnswer() {
		c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}
