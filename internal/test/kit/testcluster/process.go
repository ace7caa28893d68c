// Package testcluster runs Doozer's programs as processes of their own, for tests and measurements.
// It starts them, waits until they are ready, sends them signals, and keeps what they log.
//
// StartCluster starts the cluster that the manual sets up, with TLS, journals and a restricted user:
//
//	c, err := testcluster.StartCluster(ctx, testcluster.Config{Dir: dir, Rights: []string{"write /app/**"}})
//	...
//	defer c.Close()
//	db, err := c.User.Dial(ctx)
//
// Start starts a single program, and StartMembers attaches such nodes to each other. That is for
// diskless clusters, and for releases without init and join:
//
//	p, err := testcluster.Start("A", exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "false"))
//	...
//	defer p.Kill()
//	node, err := p.AwaitNode(ctx)
//
// The tests of a package build the programs with testenv.Programs.
package testcluster

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/difflog"
)

// stopTime limits the wait for a process to end or to stand still after a signal. Only a process
// that hangs reaches it.
const stopTime = time.Minute

// outputTime limits the wait for the end of the output after a process has ended. Its children may
// still have it open. It is short because it passes in full when a test kills a node whose child
// is frozen.
const outputTime = 5 * time.Second

// Process is a program that was started.
type Process struct {
	Name           string    // for messages
	Cmd            *exec.Cmd // its ProcessState is set once the process has ended
	Stdout, Stderr *Output   // nil if the command had another writer
	MayDiffer      bool      // the test makes trees differ

	ended chan struct{}
	node  atomic.Pointer[Node]
}

// Start starts a command. If cmd.Stdout or cmd.Stderr is nil, the process keeps that output. On
// Linux the kernel kills the process when this program dies.
func Start(name string, cmd *exec.Cmd) (*Process, error) {
	if cmd.Stdout == nil {
		cmd.Stdout = new(Output)
	}
	if cmd.Stderr == nil {
		cmd.Stderr = new(Output)
	}

	cmd.SysProcAttr = dieWithParent()
	cmd.WaitDelay = outputTime
	p := &Process{Name: name, Cmd: cmd, ended: make(chan struct{})}
	p.Stdout, _ = cmd.Stdout.(*Output)
	p.Stderr, _ = cmd.Stderr.(*Output)
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // ProcessState has the result
	}()
	return p, nil
}

// Signal sends a signal to this process. It cannot reach another one: a process id is not reused
// before Wait returns, and an ended process gets no signal. After SIGSTOP it returns when the
// process stands still, which can take a while on a busy machine.
func (p *Process) Signal(s syscall.Signal) {
	if err := p.Cmd.Process.Signal(s); err != nil || s != syscall.SIGSTOP {
		return
	}
	for end := time.Now().Add(stopTime); p.Alive() && !standsStill(p.Cmd.Process.Pid) && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// SignalGroup is Signal for the process and, on Linux, its children. These can get a signal twice.
func (p *Process) SignalGroup(s syscall.Signal) {
	if p.Alive() {
		_ = syscall.Kill(-p.Cmd.Process.Pid, s) // on other systems it leads no group
	}
	p.Signal(s)
}

// Freeze sends SIGSTOP to a process that another one has started, and returns when it stands still.
// Until then its threads can still read and write.
func Freeze(pid int) error {
	err := syscall.Kill(pid, syscall.SIGSTOP)
	for end := time.Now().Add(stopTime); err == nil && !standsStill(pid); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("process %d does not stand still after %v", pid, stopTime)
		}
	}
	return err
}

// Kill sends SIGKILL, and returns when the process is gone.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.ended
}

// Stop sends SIGTERM, and returns when the process is gone. It kills a process that hangs.
func (p *Process) Stop() { p.StopWithin(stopTime) }

// StopWithin is Stop for a caller that needs no orderly end. It kills the process after the limit.
func (p *Process) StopWithin(limit time.Duration) {
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.ended:
	case <-time.After(limit):
		p.Kill()
	}
}

// Ended returns a channel that is closed when the process has ended.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Alive reports whether the process has not ended yet.
func (p *Process) Alive() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// Await calls done until it returns true. It returns an error if the process or the context ends
// first. It calls done again after the process has ended, because that may have logged something
// last. The condition is for the message, as in "it listens".
func (p *Process) Await(ctx context.Context, condition string, done func() bool) error {
	tick := time.Tick(10 * time.Millisecond)
	for !done() {
		select {
		case <-tick:
		case <-p.ended:
			if done() {
				return nil
			}
			return fmt.Errorf("%s ended before %s: %v: %s", p.Name, condition, p.Cmd.ProcessState, p.Stderr.Tail())
		case <-ctx.Done():
			return fmt.Errorf("%s: waiting until %s: %w: %s", p.Name, condition, context.Cause(ctx), p.Stderr.Tail())
		}
	}
	return nil
}

// Crashed returns an error if the log contains a stack trace or a panic, also one that the program
// survived. A report of differing trees counts too, unless MayDiffer is set.
func (p *Process) Crashed() error {
	if log := p.Stderr.String(); strings.Contains(log, "goroutine ") || strings.Contains(log, "panic") {
		return fmt.Errorf("%s crashed: %s", p.Name, p.Stderr.Tail())
	}
	if line := difflog.Find(p.Stderr.String()); line != "" && !p.MayDiffer {
		return fmt.Errorf("%s reports a difference: %s", p.Name, line)
	}
	return nil
}

// Slowness makes a process slow: it stops and runs by turns.
type Slowness struct{ Stopped, Running time.Duration }

// SlowDown stops and continues the process until end is called. The process runs when end returns.
// Further calls of end do nothing.
func (p *Process) SlowDown(s Slowness) (end func()) {
	var done atomic.Bool
	var turns sync.WaitGroup
	turns.Go(func() {
		for !done.Load() && p.Alive() {
			_ = p.Cmd.Process.Signal(syscall.SIGSTOP) // Signal would wait
			sleep(s.Stopped)
			p.Signal(syscall.SIGCONT)
			sleep(s.Running)
		}
	})

	return func() {
		done.Store(true)
		turns.Wait()
	}
}
