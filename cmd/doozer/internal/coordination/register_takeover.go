package coordination

import (
	"context"
	"errors"
	"path"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// A registration that takes over a path stops the server of its predecessor. So if another process has
// registered the path, the command starts first, and a node says when it may have the path:
//
//   - The path is free.
//   - The predecessor is abandoned, for example after a kill, and the command passes its health check. The file
//     then changes owners before the old session expires, so callers never miss it.
//   - The predecessor is replaceable, and the command has shown that it serves: it has run for trialTime, and
//     passes its health check. A command cannot show that at its predecessor's address, because the predecessor
//     would answer the check, and a server can take any time to find its port in use.

const (
	trialTime     = 3 * time.Second
	takeoverPause = 200 * time.Millisecond // the time between two questions about the predecessor
	refusalPause  = time.Second            // the time before a refused request is repeated
)

// turn says how a service may take its path.
type turn struct {
	replaces bool // the service takes the path even from a running process
	passed   bool // the health check has just succeeded
}

// readPredecessor returns the instance that another process has registered at the service's path, or nil.
func (s *service) readPredecessor(ctx context.Context, c *client.Client) (*proto.Predecessor, error) {
	dir, id := path.Split(s.file)
	return c.Predecessor(ctx, dir, id, s.value)
}

// registerInTurn registers the service of a running command as soon as it may have the path. It returns nil
// if the command ends first.
func (l *serviceListing) registerInTurn(running context.Context) (*client.Registration, error) {
	for {
		next := turn{replaces: true}
		if !l.replace {
			next = l.awaitTurn(running)
		}
		l.mu.Lock()
		if running.Err() != nil || !l.signalled.IsZero() {
			l.mu.Unlock()
			return l.relistSurvivor(running)
		}
		cfg := l.inv.ClientConfig(true)
		cfg.ReplaceAbandoned = !next.replaces
		r, err := l.registerInBackground(l.inv, cfg, next.passed)
		l.current = r
		l.mu.Unlock()
		if err != nil || next.replaces || l.awaitRegistered(running, r) || !errors.Is(r.Err(), client.ErrReplaced) {
			return r, err
		}

		// Another process was faster, or the predecessor has renewed its session after all.
		l.mu.Lock()
		l.current = nil
		_ = r.Close(running) // it has no file
		l.mu.Unlock()
		wait.Sleep(running, takeoverPause)
	}
}

// awaitTurn waits until the service may take its path, or the command has ended. It also returns if the
// cluster refuses the login or the address, which the registration then reports.
func (l *serviceListing) awaitTurn(running context.Context) turn {
	late := time.AfterFunc(l.inv.Timeouts.Away, l.reportLate)
	defer late.Stop()
	cfg := l.inv.ClientConfig(true)
	cfg.Patient, cfg.Pinned, cfg.Log = true, false, l.inv.NewReachLog()
	c, err := subcmd.DialCluster(running, cfg, l.inv.Addr)
	if err != nil {
		return turn{}
	}
	defer c.Close()

	trial, wasRefused := trial{check: l.health.check, inv: l.inv}, false
	for pause := time.Duration(0); wait.Sleep(running, pause); {
		pause = takeoverPause
		switch predecessor, err := l.readPredecessor(running, c); {
		case err == nil && predecessor == nil, errors.Is(err, client.ErrUnusable):
			return turn{}
		case err == nil:
			if trial.begun.IsZero() {
				trial.begun = time.Now()
				late.Stop()
				l.reportPredecessor(predecessor)
			}
			replaces := predecessor.Replaceable && time.Since(trial.begun) >= trialTime
			if (replaces || predecessor.Abandoned) && trial.passesCheck(running) {
				return turn{replaces: replaces, passed: true}
			}
		case isLastingRefusal(err):
			if pause = refusalPause; !wasRefused {
				wasRefused = true
				l.isAwaited.Store(true)
				l.inv.Report("the service is not listed: %s; trying again", cli.OneLine(err))
			}
		}
	}
	return turn{}
}

// isLastingRefusal reports whether err is a node's refusal that a person has to resolve.
func isLastingRefusal(err error) bool {
	return errors.As(err, new(*client.Error)) && !errors.Is(err, client.ErrNoQuorum) && !errors.Is(err, client.ErrReadonly)
}

// trial checks a command that waits for the path of a predecessor.
type trial struct {
	check     client.HealthCheck
	inv       *subcmd.Invocation
	failures  int // the number of failed checks
	reasons   services.ReasonLog
	begun     time.Time     // when the predecessor was first seen
	nextCheck time.Time     // the earliest time for the next check
	pause     time.Duration // the time between the latest failed check and nextCheck
}

// passesCheck runs the health check if that is due, and reports whether it has succeeded. The pause after a
// failure doubles up to the check's interval.
func (t *trial) passesCheck(ctx context.Context) bool {
	switch {
	case t.check.Run == nil:
		return true
	case time.Now().Before(t.nextCheck):
		return false
	}
	err := runWithin(ctx, t.check.Timeout, t.check.Run)
	if err == nil || client.IsWarning(err) {
		return true
	}
	if t.failures++; t.failures >= t.check.Failures && ctx.Err() == nil && t.reasons.Admit(err.Error(), time.Now()) {
		t.inv.Report("the service is unhealthy, and does not take the path: %.500s", cli.OneLine(err))
	}
	t.pause = min(max(2*t.pause, takeoverPause/2), t.check.Interval)
	t.nextCheck = time.Now().Add(t.pause)
	return false
}

func (l *serviceListing) reportPredecessor(predecessor *proto.Predecessor) {
	l.isAwaited.Store(true)
	until := "that registration has ended (-replace takes the path at once)"
	if predecessor.Replaceable || predecessor.Abandoned {
		until = "the command serves"
	}
	l.inv.Report("another process has registered %s, and keeps it until %s", l.file, until)
}

// reportLate says that the registration waits for the cluster, unless the user knows that it is awaited.
func (l *serviceListing) reportLate() {
	if !l.isAwaited.Swap(true) {
		l.inv.Report("the service is not registered yet; waiting for the cluster")
	}
}

// awaitRegistered waits until r is registered, and prints a note if that takes long.
func (l *serviceListing) awaitRegistered(ctx context.Context, r *client.Registration) (ok bool) {
	late := time.AfterFunc(l.inv.Timeouts.Away, l.reportLate)
	state, _ := r.AwaitChange(ctx, client.SessionInDoubt)
	late.Stop()
	if l.isAwaited.Swap(false) && state == client.SessionAlive {
		l.inv.Report("the service is registered")
	}
	return state == client.SessionAlive
}
