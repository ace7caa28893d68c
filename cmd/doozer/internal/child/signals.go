package child

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"

	"github.com/ha/doozer/internal/sys/proc"
)

// signals handles signals while a verb runs that has to clean up. Each signal ends doozer, or goes
// to the command that doozer was asked to run.
type signals struct {
	end context.CancelCauseFunc // ends the verb, with a proc.Interrupted as the cause

	catching sync.WaitGroup // done once the signals for the user's main command are caught

	mu         sync.Mutex
	command    *os.Process     // the user's main command (see RunGiven) while it runs, or nil
	started    bool            // the user's main command (see RunGiven) runs, or has run
	asked      bool            // doozer has asked the command to exit
	stopped    bool            // the command was sent SIGINT or SIGQUIT
	beforeStop func(os.Signal) // called before a signal to stop is handled; may be nil
}

// HandleSignals handles signals until stop is called. A signal is forwarded to the user's main command,
// which RunGiven runs, or cancels the returned context with a proc.Interrupted as the cause. The
// parameter runs says that there will be such a command, so signals that mean nothing to doozer are also
// caught, to be forwarded.
func (r *Runner) HandleSignals(parent context.Context, runs bool) (life context.Context, stop func()) {
	life, end := context.WithCancelCause(parent)
	g := &signals{end: end}
	r.signals = g
	ending, passed := make(chan os.Signal, 16), make(chan os.Signal, 16)
	catch(ending, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	if runs {
		// The runtime waits for another thread to catch or release each signal, and there are dozens. They mean
		// nothing without the command, so neither the verb's start nor its end waits for that.
		g.catching.Go(func() { catch(passed, passedSignals()...) })
	}

	go func() {
		for {
			var sig os.Signal
			select {
			case sig = <-ending:
			case sig = <-passed:
			}
			if sig == nil { // stop has closed ending
				g.catching.Wait()
				signal.Stop(passed)
				return
			}
			if sig == syscall.SIGTERM || sig == syscall.SIGINT || sig == r.StopSignal {
				g.prepareStop(sig)
			}
			g.handleSignal(sig)
		}
	}()

	return life, func() {
		signal.Stop(ending)
		close(ending)
		end(nil)
	}
}

// catch relays signals to a channel. An ignored signal, as under nohup, stays ignored for the command too.
func catch(to chan<- os.Signal, sigs ...os.Signal) {
	for _, sig := range sigs {
		if !signal.Ignored(sig) {
			signal.Notify(to, sig)
		}
	}
}

// BeforeStop sets a function that is called when doozer receives SIGTERM, SIGINT or r.StopSignal during
// RunGiven. That signal and all later ones wait until the function returns.
func (r *Runner) BeforeStop(prepare func(os.Signal)) {
	r.signals.mu.Lock()
	defer r.signals.mu.Unlock()
	r.signals.beforeStop = prepare
}

func (g *signals) prepareStop(sig os.Signal) {
	g.mu.Lock()
	prepare, runs := g.beforeStop, g.command != nil
	g.mu.Unlock()
	if prepare != nil && runs {
		prepare(sig)
	}
}

// handleSignal forwards a signal to the user's main command, or cancels the verb, or both. The first
// SIGTERM is not forwarded here: it cancels the verb, and Runner.run then asks the command's whole
// process group to exit.
func (g *signals) handleSignal(sig os.Signal) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.command != nil && (g.asked || sig != syscall.SIGTERM) {
		_ = passOn(g.command, sig) // an error means that the command has exited
		g.stopped = g.stopped || sig == syscall.SIGINT || sig == syscall.SIGQUIT
	}
	if g.endsDoozer(sig) {
		g.end(proc.Interrupted{Signal: sig})
	}
}

// endsDoozer reports whether a signal makes doozer exit. A running command decides what SIGINT, SIGQUIT
// and SIGHUP mean. But while doozer is stopping the command to restart it, SIGINT and SIGQUIT also end
// doozer, so that the user's request is not lost.
func (g *signals) endsDoozer(sig os.Signal) bool {
	switch sig {
	case syscall.SIGTERM:
		return true
	case syscall.SIGINT, syscall.SIGQUIT:
		return g.command == nil || g.asked
	case syscall.SIGHUP:
		return !g.started
	}
	return false
}

// startGiven starts the user's main command, to which signals are forwarded until commandEnded is
// called. A signal that arrives during the start is handled afterwards.
func (g *signals) startGiven(cmd *exec.Cmd, start func(*exec.Cmd) error) error {
	g.catching.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	err := start(cmd)
	if err == nil {
		g.command, g.started, g.asked, g.stopped = cmd.Process, true, false, false
	}
	return err
}

func (g *signals) commandEnded() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.command = nil
}

// wasStopped reports whether doozer has forwarded SIGINT or SIGQUIT to the command.
func (g *signals) wasStopped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopped
}

// askedToEnd records that doozer has asked the command to end.
func (g *signals) askedToEnd() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.asked = true
}
