//go:build !race

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	protobuf "google.golang.org/protobuf/proto"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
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
	program *client.Client
	session *client.Session // of the program

	log   writeLog
	rev   int64    // the log has all writes up to it
	trace []string // of commands and writes, for a failure

	intrusion int64 // the revision of the latest write of an intruder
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
		Store: n.node.Store, Node: n.node.Local, Past: n.node.Past, Secrets: secrets,
	})
	assert.Equal(t, nil, err)
	t.Cleanup(func() { assert.Equal(t, nil, n.page.Shutdown(context.Background())) })

	setUp := func(line string) string {
		r := n.run(commandLine{args: strings.Fields(line)}, faults{})
		assert.Equal(t, 0, r.status, line, r.stderr)
		return strings.TrimSpace(r.stdout)
	}
	setUp("put " + ctl.Lease + " 1m")
	n.secrets[ann], n.secrets[bob] = setUp("user add -admin ann"), setUp("user add bob "+bobsRules)

	c, err := client.Config{Secret: secret, DialContext: virtual.Dialer(t), Keepalive: time.Hour}.
		Dial(t.Context(), n.node.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	n.program = c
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
			writes = append(writes, &fileWrite{
				rev: e.Seqn, at: origin.Of(e.Fields).Time, path: e.Path, hasTag: origin.Tag(e.Fields) != nil,
			})
		}
	}
	return writes
}

// record adds the new writes to the log as those of a command, or with nil as expiries. It returns
// them, except that of an intruder.
func (n *modelNode) record(by *modelCommand) (own writeLog) {
	for _, w := range n.newWrites() {
		w.before, w.after = n.stateAt(w.path, w.rev-1), n.stateAt(w.path, w.rev)
		if w.by = by; w.rev == n.intrusion {
			w.by = new(modelCommand)
		} else {
			own = append(own, w)
		}
		if w.by != nil {
			w.undo = w.by.undo
		}
		n.note("    %d: %s %v -> %v, own %t, tag %t", w.rev, w.path, w.before, w.after, w.by == by, w.hasTag)
		n.log, n.rev = append(n.log, w), w.rev
	}
	return own
}

// saysItEnds reports whether the tag of a revision has the flag of a last transaction.
func (n *modelNode) saysItEnds(rev int64) bool {
	tag := origin.Tag(n.node.Store.Events(rev, rev, nil)[0].Fields)
	return len(tag) > 1 && tag[1]&1 != 0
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

// passTime waits for a time, and then until no TTL can end during the next command, also not one that
// was replaced. So all writes during a command are its own.
func (n *modelNode) passTime(d time.Duration) {
	for d > 0 {
		time.Sleep(d)
		if len(n.newWrites()) > 0 {
			n.note("files expire")
			n.record(nil)
		}

		d = 0
		for _, w := range n.log {
			left := time.Until(w.at.Add(w.after.ttl))
			if w.after.ttl > 0 && left < longestRun && (left > -time.Second || n.log.of(w.path).last() == w) {
				d = max(d, left, time.Second)
			}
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

// faults is what happens to one run of a command.
type faults struct {
	kind  string // of an interruption: one of the following; "": none
	after int    // it comes as soon as the run has written so many transactions

	isOld    func(written int) bool // whether the node of the next transaction drops its tag, as at format 0
	intruder *intruder
}

// intruder is a program that writes a file between the plan of a run and one of its transactions.
type intruder struct {
	before int // the number of transactions that the run has written
	path   string
	size   int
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
	metOldNode     bool
	wasOvertaken   bool // an intruder has changed a value
}

// beforeTxn applies the faults that meet the next transaction of a run. It reports whether an
// intruder has changed a value.
func (n *modelNode) beforeTxn(f *faults, txn *proto.Request) (isOvertaken bool) {
	written := n.ownTransactions()
	if f.isOld != nil && f.isOld(written) {
		txn.CommandTag = nil
	}
	in := f.intruder
	if in == nil || in.before != written {
		return false
	}
	f.intruder = nil
	set := n.program.Set
	if path.Base(in.path) == sessionName {
		set = n.session.Set
	}
	rev, err := set(n.t.Context(), in.path, client.Clobber, valueOfSize(in.size))
	if err != nil {
		n.t.Error(err)
	}
	n.intrusion = rev
	return path.Base(in.path) != sessionName && n.stateAt(in.path, rev-1).size != in.size
}

// ownTransactions returns how many transactions the present run has written.
func (n *modelNode) ownTransactions() int {
	return n.newWrites().filter(func(w *fileWrite) bool { return w.rev != n.intrusion }).transactions()
}

// run runs doozer in this process.
func (n *modelNode) run(l commandLine, stop faults) runResult {
	var stdout, stderr testcluster.Output
	life, cancel := context.WithCancel(virtual.Context(n.t))
	defer cancel()
	inv := subcmd.NewInvocation(bytes.NewReader(l.stdin), &stdout, &stderr)
	inv.Life, inv.Config.Secret = life, n.secrets[l.user]

	var happened, wasAnswered, wasOvertaken atomic.Bool
	turn := make(chan struct{}, 1) // a lock that virtual time knows
	beforeTxn := func(txn *proto.Request) {
		turn <- struct{}{}
		defer func() { <-turn }()
		if n.beforeTxn(&stop, txn) {
			wasOvertaken.Store(true)
		}
	}
	losesAnswer := func() bool {
		if stop.kind == "" || happened.Load() {
			return false
		}
		if written := n.ownTransactions(); written < stop.after {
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
		return &faultyConn{Conn: conn, losesAnswer: losesAnswer, beforeTxn: beforeTxn}, nil
	}

	status, _ := runArgs(inv, append([]string{"-a", n.node.Addr}, l.args...))
	r := runResult{status: status, stdout: stdout.String(), stderr: stderr.String(), wasOvertaken: wasOvertaken.Load()}
	n.note("%s$ doozer %s: status %d", l.user, strings.Join(l.args, " "), status)
	if r.metOldNode = stop.isOld != nil; happened.Load() {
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

// faultyConn is a connection that can change transactions, and break in place of an answer.
type faultyConn struct {
	net.Conn
	losesAnswer func() bool
	beforeTxn   func(*proto.Request)
	unsent      []byte // the beginning of a frame
}

func (c *faultyConn) Write(b []byte) (int, error) {
	c.unsent = append(c.unsent, b...)
	for len(c.unsent) >= 4 {
		end := 4 + int(binary.BigEndian.Uint32(c.unsent))
		if end > len(c.unsent) {
			break
		}
		var q proto.Request
		if err := protobuf.Unmarshal(c.unsent[4:end], &q); err != nil {
			return 0, err
		}
		if c.unsent = c.unsent[end:]; q.GetVerb() == proto.Request_TXN || q.GetVerb() == proto.Request_COMMIT {
			c.beforeTxn(&q)
		}
		if _, err := c.Conn.Write(proto.AppendFrame(nil, &q)); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (c *faultyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && c.losesAnswer() {
		c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}
