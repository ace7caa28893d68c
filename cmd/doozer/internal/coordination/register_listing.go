package coordination

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
)

// minRelistPause is the shortest time before each attempt to list a service again.
const minRelistPause = time.Second

// serviceListing unlists a service before its command gets a signal to stop, and lists it again if
// the command survives a SIGINT that is not its stop signal.
type serviceListing struct {
	*service
	inv       *subcmd.Invocation
	stopping  atomic.Bool // the stop signal has arrived, so the service is never listed again
	isAwaited atomic.Bool // a message has said that the service is not registered yet

	mu        sync.Mutex           // held during the wait of -drain, which thus delays signals
	current   *client.Registration // nil while the service is unlisted
	closeErr  error                // the error from closing the latest registration
	signalled time.Time            // when unlist last returned; a signal to stop is held back until then
}

// runListed runs the command. Whatever asks the command to stop, the service is first unlisted, then the
// time of -drain passes, and only then does the command get the signal.
func (s *service) runListed(inv *subcmd.Invocation, r *client.Registration) error {
	h := newHeld(inv)
	defer h.end(nil)
	running, ended := context.WithCancel(context.Background())
	l := &serviceListing{service: s, inv: inv, current: r}
	inv.Runner.BeforeStop(func(sig os.Signal) {
		if sig == inv.Runner.StopSignal {
			l.stopping.Store(true)
		}
		// The error is kept in l.closeErr, for h.release.
		_ = l.unlist(running, services.Ending{Signal: child.SignalName(sig)})
	})

	var watching sync.WaitGroup
	watching.Go(func() {
		err := l.keepListed(running, r)
		if err != nil {
			h.end(subcmd.ExitError{Status: subcmd.ExitLost, Err: err})
		}
	})
	err := h.runCommand()
	ended()
	watching.Wait()
	ending := endingOf(err, inv.Runner.StopSignal)
	return h.release(err, func(context.Context) error { return l.unlist(running, ending) })
}

// keepListed reports the state of r while the command runs, and registers the service again if the
// command survives a SIGINT that is not its stop signal. If the command has to be stopped, it returns an
// error, after the wait of -drain. r is nil if the service is still to be registered.
func (l *serviceListing) keepListed(running context.Context, r *client.Registration) (err error) {
	if r == nil {
		r, err = l.registerInTurn(running)
	}
	for isRelisted := false; r != nil; isRelisted = true {
		if l.awaitRegistered(running, r) {
			printDoubts(running, l.inv, r)
		}
		if running.Err() != nil {
			return nil
		}
		// The error is kept in l.closeErr, for heldCommand.release.
		_ = l.unlist(running, services.Ending{})
		// Do not stop the command: it was signalled earlier, and may be finishing its work.
		if isRelisted && errors.Is(r.Err(), client.ErrReplaced) {
			l.inv.Report("another process has registered the path; the command keeps running, unlisted")
			return nil
		}
		if !errors.Is(r.Err(), client.ErrClosed) {
			return r.Err()
		}
		r, err = l.relistSurvivor(running)
	}
	return err
}

// unlist closes the registration with a record of its ending, and then waits for -drain while the command
// runs. Without a registration it does not wait.
func (l *serviceListing) unlist(running context.Context, ending services.Ending) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current != nil {
		ctx, cancel := context.WithTimeout(context.Background(), l.inv.Timeouts.Closing+l.drain)
		defer cancel()
		ending.FailedCheck = l.failure.text()
		l.current, l.closeErr = nil, l.current.CloseWithNote(ctx, ending.Note())
		wait.Sleep(running, l.drain)
	}
	l.signalled = time.Now()
	return l.closeErr
}

// relistSurvivor registers the service again if its command still runs -grace after the latest signal,
// once no process has registered the path. It returns nil if the command or doozer ends first, or if the
// command has received its stop signal.
func (l *serviceListing) relistSurvivor(running context.Context) (r *client.Registration, err error) {
	pause := max(l.inv.Runner.Grace, minRelistPause)
	reportWait := sync.OnceFunc(func() {
		l.inv.Report("the command still runs after the signal; its path is taken, or the cluster is down")
	})
	for r == nil && err == nil && wait.Sleep(running, pause) && l.inv.Life.Err() == nil {
		if l.stopping.Load() {
			l.inv.Report("the command still runs after the signal, and the service stays unlisted")
			break
		}
		if !l.isPathFree(running) {
			reportWait()
			continue
		}
		l.mu.Lock()
		if time.Since(l.signalled) >= pause && !l.stopping.Load() && l.inv.Life.Err() == nil {
			l.inv.Report("the command still runs after the signal; registering it again")
			cfg := l.inv.ClientConfig(true)
			cfg.NoReplace = true
			r, err = l.registerInBackground(l.inv, cfg, false)
			l.current = r
		}
		l.mu.Unlock()
	}
	return r, err
}

// isPathFree reports whether the cluster confirms that no process has registered the path. After an
// outage, the file of this process's own closed registration can still be there.
func (l *serviceListing) isPathFree(ctx context.Context) bool {
	cfg := l.inv.ClientConfig(false)
	cfg.NoReplace = true
	c, err := subcmd.DialCluster(ctx, cfg, l.inv.Addr) // with -start-anyway, inv has no client
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = l.readPredecessor(ctx, c)
	return err == nil || errors.Is(err, client.ErrPermission) // the registration reports a denial
}
