package coordination

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
)

// A registration that takes over a path stops the server of its predecessor. So if another process has
// registered the path, the command starts first, and the service is registered when the path is free, or
// when the command has shown that it serves: it has run for trialTime, and passes its health check.
//
// A command cannot show that at its predecessor's address, because the predecessor would answer the check,
// and a server can take any time to find its port in use.

const (
	trialTime     = 3 * time.Second
	takeoverPause = 200 * time.Millisecond // the time between two reads of the predecessor
)

// readPredecessor returns the instance that another process has registered at the service's path, or nil.
func (s *service) readPredecessor(ctx context.Context, c *client.Client) (*services.Status, error) {
	all, err := readInstances(ctx, &subcmd.Invocation{Client: c}, s.file)
	if errors.Is(err, client.ErrPermission) { // the registration reports this
		return nil, nil
	}
	if status := all.At(s.file).Status(); status.Session != "" {
		return &status, nil
	}
	return nil, err
}

// canReplace reports whether the service may replace a predecessor after its trial. Its address has to
// differ, and must not be unusable in place of a usable one.
func (s *service) canReplace(predecessor *services.Status) bool {
	own := services.Record{Path: s.file, Listed: services.LinkedFile{Value: s.value, Rev: 1}}
	return own.Status().Address != predecessor.Address &&
		(!s.isUnusable || services.CheckRegistered(s.file, []byte(predecessor.Address)) != nil)
}

// registerInTurn registers the service of a running command as soon as it may have the path. It returns nil
// if the command ends first.
func (l *serviceListing) registerInTurn(running context.Context) (*client.Registration, error) {
	if !l.replace {
		l.awaitTurn(running)
	}

	l.mu.Lock()
	if running.Err() != nil || !l.signalled.IsZero() {
		l.mu.Unlock()
		return l.relistSurvivor(running)
	}
	defer l.mu.Unlock()
	r, err := l.registerInBackground(l.inv, l.inv.ClientConfig(true))
	l.current = r
	return r, err
}

// awaitTurn waits until the path is free, the predecessor may be replaced, or the command has ended. It also
// returns if the cluster refuses the client, which the registration then reports.
func (l *serviceListing) awaitTurn(running context.Context) {
	late := time.AfterFunc(l.inv.Timeouts.Away, l.reportLate)
	defer late.Stop()
	cfg := l.inv.ClientConfig(true)
	cfg.Patient, cfg.Pinned, cfg.Log = true, false, l.inv.NewReachLog()
	c, err := subcmd.DialCluster(running, cfg, l.inv.Addr)
	if err != nil {
		return
	}
	defer c.Close()

	var trial sync.WaitGroup
	defer trial.Wait()
	ctx, cancel := context.WithCancel(running)
	defer cancel()
	for hasBegun, serves := false, new(atomic.Bool); ; {
		switch predecessor, err := l.readPredecessor(ctx, c); {
		case err != nil:
		case predecessor == nil, serves.Load() && l.canReplace(predecessor):
			return
		case !hasBegun:
			hasBegun = true
			late.Stop()
			l.reportPredecessor(predecessor)
			trial.Go(func() { serves.Store(l.passTrial(ctx)) })
		}
		if !wait.Sleep(ctx, takeoverPause) {
			return
		}
	}
}

// passTrial waits until the command has shown that it serves. It returns false if ctx ends first.
func (s *service) passTrial(ctx context.Context) bool {
	if wait.Sleep(ctx, trialTime) && s.health.check.Run != nil {
		for reason := range s.health.check.Changes(ctx) {
			if reason == nil {
				break
			}
		}
	}
	return ctx.Err() == nil
}

func (l *serviceListing) reportPredecessor(predecessor *services.Status) {
	l.isAwaited.Store(true)
	until := "that registration has ended (-replace takes the path at once)"
	if l.canReplace(predecessor) {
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
