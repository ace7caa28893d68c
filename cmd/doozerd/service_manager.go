package main

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/cmd/internal/notify"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// serviceManager reports to the service manager that started the program, if it supports that, as
// systemd does for units of type notify.
type serviceManager struct {
	log      *slog.Logger
	watchdog time.Duration // the manager kills the program after this much silence; 0: never
	socket   notify.Socket
	failing  atomic.Bool // the latest message has failed, so the next failure needs no warning
}

// statusSource is the part of a node whose state is reported.
type statusSource interface {
	Sync(context.Context) error
	Status(context.Context) (*proto.Status, error)
}

// sendState sends a message, if there is a service manager. It returns false if the message is lost.
func (m *serviceManager) sendState(state string) bool {
	err := m.socket.Tell(state)
	if wasFailing := m.failing.Swap(err != nil); err != nil && !wasFailing {
		m.log.Warn("cannot notify the service manager", "err", err)
	}
	return err == nil
}

// stopMargin is the time that a node may take to stop beyond -drain: it waits while another node
// copies its tree.
const stopMargin = 11 * time.Minute

// reportStop waits until ctx ends. Then it reports that the node is stopping, and extends the service
// manager's stop timeout to cover the graceful shutdown, since that timeout may be shorter than -drain.
func (m *serviceManager) reportStop(ctx context.Context, drain time.Duration) {
	<-ctx.Done()
	m.sendState(notify.Stopping)
	m.sendState(notify.ExtendTimeout(drain + stopMargin))
}

// readyPollInterval is the time between two checks of a node that is not ready yet.
const readyPollInterval = 100 * time.Millisecond

// reportStatus reports the node's state until ctx ends. The node is ready as soon as its tree is up to
// date, and its journal has saved something. The watchdog is only notified while the node's event loop
// answers.
func (m *serviceManager) reportStatus(ctx context.Context, node statusSource, tree *store.Store) {
	every := 2 * time.Second
	if m.watchdog > 0 {
		every = min(every, m.watchdog/4)
	}

	current, ready, reported := false, false, ""
	for pause := min(every, readyPollInterval); ctx.Err() == nil; wait.Sleep(ctx, pause) {
		current = current || node.Sync(ctx) == nil
		asking, cancel := context.WithTimeout(ctx, every)
		now, err := node.Status(asking) // an answer proves that the node's event loop runs
		cancel()
		if err != nil {
			continue
		}
		if !ready && current && status.WhyUnsaved(now.Recovery) == "" {
			ready, pause = m.sendState(notify.Ready), every
		}
		if line := statusLine(now, tree.View()); line != reported && m.sendState(notify.Status(line)) {
			reported = line
		}
		if m.watchdog > 0 {
			m.sendState(notify.Alive)
		}
	}
}

// keepAlive reports that the program is alive, until ctx ends. A node that looks for its cluster
// again may take long, and the manager must not end it, since its memory may be the last copy of
// the tree.
func (m *serviceManager) keepAlive(ctx context.Context) {
	for ; m.watchdog > 0 && ctx.Err() == nil; wait.Sleep(ctx, m.watchdog/4) {
		m.sendState(notify.Alive)
	}
}

// awaitJoin keeps the program alive until the node has its place in the cluster, which can take any time. It
// returns false if ctx ends first.
func (m *serviceManager) awaitJoin(ctx context.Context, joined <-chan struct{}) bool {
	var pings sync.WaitGroup
	defer pings.Wait()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	pings.Go(func() { m.keepAlive(waiting) })
	return wait.ForChange(ctx, joined, 0)
}

// reportWait reports what the node waits for.
func (m *serviceManager) reportWait(w health.Wait) {
	m.sendState(notify.Status(health.Assess(health.Facts{Waiting: []health.Wait{w}}).String()))
}

// statusLine returns a line with the cluster's health, and the node's role in the cluster.
func statusLine(s *proto.Status, tree store.View) string {
	role := "spare node"
	if s.Member {
		role = "member"
	}
	return fmt.Sprintf("%s This is a %s of cluster %s at %s.", health.Assess(health.ReadFacts(s, tree)), role,
		s.Cluster, s.Addr)
}
