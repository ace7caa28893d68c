package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// heardBy plays the service manager: next returns the next message that it receives.
func heardBy(t *testing.T) (next func() string) {
	t.Helper()
	addr := &net.UnixAddr{Name: filepath.Join(t.TempDir(), "notify"), Net: "unixgram"}
	l, err := net.ListenUnixgram("unixgram", addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	t.Setenv("NOTIFY_SOCKET", addr.Name)
	return func() string {
		buf := make([]byte, 1<<10)
		assert.Equal(t, nil, l.SetReadDeadline(time.Now().Add(patience)))
		n, err := l.Read(buf)
		assert.Equal(t, nil, err)
		return string(buf[:n])
	}
}

// The service manager learns when the node is ready, how it is, that it lives, and when it ends.
func TestTellsServiceManager(t *testing.T) {
	next := heardBy(t)
	t.Setenv("WATCHDOG_USEC", "40000")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	status := make(chan int, 1)
	go func() {
		status <- run(ctx, []string{"-l", "127.0.0.1:0", "-w", "false", "-drain", "5m"}, io.Discard,
			new(testcluster.Output))
	}()

	first := next()
	for first == "WATCHDOG=1" { // while the node joins
		first = next()
	}
	assert.Equal(t, "READY=1", first)
	line := next()
	assert.T(t, strings.HasPrefix(line, "STATUS=well: 1 member works (fault tolerance needs 3); ") &&
		strings.Contains(line, ". This is a member of cluster local at 127.0.0.1:"), line)
	assert.Equal(t, "WATCHDOG=1", next())
	assert.Equal(t, "WATCHDOG=1", next())
	stop()
	for last := ""; last != "STOPPING=1"; {
		last = next()
	}
	for line = next(); line == "WATCHDOG=1"; { // another goroutine sends these
		line = next()
	}
	assert.Equal(t, "EXTEND_TIMEOUT_USEC=960000000", line) // -drain, and 11 minutes more
	assert.Equal(t, 0, <-status)
}

// sick is a node that has not caught up, or whose loop hangs.
type sick struct{ hangs, ended bool }

func (s sick) Sync(context.Context) error { return errors.New("no quorum") }

func (s sick) Status(ctx context.Context) (*proto.Status, error) {
	if s.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if s.ended {
		return nil, api.ErrReadonly
	}
	return &proto.Status{
		Cluster: "c",
		Addr:    "h:1",
		ID:      "A",
		Quorum:  2,
		Members: []proto.MemberStatus{
			{ID: "A"}, {ID: "B", HeardMS: -1, Suspect: true}, {ID: "C", HeardMS: -1, Suspect: true},
		},
		Recovery: &proto.RecoveryStatus{On: true},
	}, nil
}

func emptyTree(t *testing.T) *store.Store {
	t.Helper()
	tree, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return tree
}

// A node that has not caught up is not ready, and one whose loop hangs is not alive.
func TestTellsNoLies(t *testing.T) {
	next := heardBy(t)
	m := &serviceManager{log: slog.New(slog.DiscardHandler), watchdog: 20 * time.Millisecond}
	for node, want := range map[sick]string{
		{}: "STATUS=down: h:1 (A) has lost quorum, so writes fail: B, C are unreachable or cut off. " +
			"Do not restart a running node: its memory may have the newest data. Start the missing members with " +
			"their data directories, or repair the network. This is a spare node of cluster c at h:1.",
		{hangs: true}: "end",
	} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		if node.hangs {
			time.AfterFunc(100*time.Millisecond, stop) // in which it reports nothing
		}
		tree := emptyTree(t)
		go func() {
			m.reportStatus(ctx, node, tree)
			m.sendState("end")
		}()
		assert.Equal(t, want, next())
		stop()
		for want != "end" {
			if want = next(); want != "end" {
				assert.Equal(t, "WATCHDOG=1", want)
			}
		}
	}
}

// A node that has given up its cluster may wait for its place in the next one for longer than the watchdog does.
func TestIsAliveWhileJoining(t *testing.T) {
	next := heardBy(t)
	m := &serviceManager{log: slog.New(slog.DiscardHandler), watchdog: 20 * time.Millisecond}
	joined, result := make(chan struct{}), make(chan bool)
	go func() { result <- m.awaitJoin(t.Context(), joined) }()
	assert.Equal(t, []string{"WATCHDOG=1", "WATCHDOG=1"}, []string{next(), next()})
	close(joined)
	assert.T(t, <-result)
}

// unsavedNode is an up-to-date node whose journal has saved nothing yet, until saved is set.
type unsavedNode struct{ saved atomic.Bool }

func (*unsavedNode) Sync(context.Context) error { return nil }

func (n *unsavedNode) Status(context.Context) (*proto.Status, error) {
	return &proto.Status{ID: "A", Addr: "h:1", Recovery: &proto.RecoveryStatus{Unsaved: !n.saved.Load()}}, nil
}

func TestReadyWhenJournalHasSaved(t *testing.T) {
	next := heardBy(t)
	node := new(unsavedNode)
	var reporting sync.WaitGroup
	t.Cleanup(reporting.Wait)
	m, tree := &serviceManager{log: slog.New(slog.DiscardHandler)}, emptyTree(t)
	reporting.Go(func() { m.reportStatus(t.Context(), node, tree) })

	line := next()
	assert.T(t, strings.HasPrefix(line,
		"STATUS=at risk: the journal of h:1 (A) is failing: it has saved nothing since the node started. "), line)
	node.saved.Store(true)
	assert.Equal(t, "READY=1", next())
	line = next()
	assert.T(t, strings.HasPrefix(line, "STATUS=well: "), line)
}
