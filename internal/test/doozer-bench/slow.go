package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A slow node runs for a tenth of the time, in short turns.
const (
	slowTurn      = time.Millisecond
	slowFactor    = 9               // each stop lasts so many times as long as the turn before it
	mostSlowShare = 0.125           // a node that ran for more of the time was not slow
	slowNotice    = 3 * time.Second // for the others to notice the slow node, and its recovery
)

// throttleCommand makes this program slow down the process whose id is its argument. A goroutine
// next to the load would wait for a processor, while the node runs on.
const throttleCommand = "throttle"

// throttling is what happened to a slow node.
type throttling struct {
	Share       float64 // of the time, in which it was not stopped
	LongestStop time.Duration
	Cores       float64 // that it used, by the kernel's count
}

// check returns an error unless the node was slow, on a machine with so many cores.
func (t throttling) check(cores int) error {
	if t.Share > 0 && t.Share <= mostSlowShare && t.Cores <= mostSlowShare*float64(cores) {
		return nil
	}
	return fmt.Errorf("%w: the slow node ran for %.1f %% of the time, and used %.2f cores",
		errNoFault, 100*t.Share, t.Cores)
}

// throttle continues and stops a process until the context ends, and leaves it running. A turn that
// ends late is followed by a longer stop.
func throttle(ctx context.Context, send func(syscall.Signal)) (t throttling) {
	defer send(syscall.SIGCONT)
	var running time.Duration
	for begun := time.Now(); ctx.Err() == nil; t.Share = float64(running) / float64(time.Since(begun)) {
		continued := time.Now()
		send(syscall.SIGCONT)
		time.Sleep(slowTurn)
		send(syscall.SIGSTOP)
		turn := time.Since(continued)
		time.Sleep(slowFactor * turn)
		running, t.LongestStop = running+turn, max(t.LongestStop, time.Since(continued)-turn)
	}
	return t
}

// runThrottle slows down a node and its journal until SIGTERM, and then prints the throttling.
func runThrottle(id string) error {
	node, err := strconv.Atoi(id)
	if err != nil || node <= 1 {
		return fmt.Errorf("%q is not the process id of a node", id)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pids := append(testcluster.Children(node), node)
	t := throttle(ctx, func(s syscall.Signal) {
		for _, pid := range pids {
			if err = errors.Join(err, syscall.Kill(pid, s)); err != nil {
				stop()
			}
		}
	})
	if err != nil {
		return fmt.Errorf("signal the processes %v: %w", pids, err)
	}
	return json.NewEncoder(os.Stdout).Encode(t)
}

// whileSlow calls measure while a node is slow. It fails if the node ran for too long.
func (s *system) whileSlow(ctx context.Context, node int, measure func() error) (t throttling, err error) {
	slow, helper := &system{procs: s.procs[node : node+1]}, new(system)
	if err := helper.startSelf(throttleCommand, strconv.Itoa(s.procs[node].Cmd.Process.Pid)); err != nil {
		return t, err
	}
	p := helper.procs[0]
	defer p.Stop()
	if err := pauseFor(ctx, slowNotice); err != nil {
		return t, err
	}

	used, begun := slow.cpuTime(), time.Now()
	if err := measure(); err != nil {
		return t, err
	}
	cores := float64(slow.cpuTime()-used) / float64(time.Since(begun))
	p.Stop()
	if err := json.Unmarshal([]byte(p.Stdout.String()), &t); err != nil {
		return t, fmt.Errorf("read the throttle's report: %w: %s", err, p.Stderr.Tail())
	}
	t.Cores = cores
	return t, errors.Join(t.check(runtime.NumCPU()), pauseFor(ctx, slowNotice))
}

// besideSlow calls measure with a healthy node: while no node is slow, while a follower is, and
// while the leader is. It adds how slow these were, and fails if an election changed their roles.
func (s *system) besideSlow(ctx context.Context, add record, measure func(state string, healthy *system) error) error {
	leader, term, err := s.findLeaderAndTerm(ctx)
	if err != nil {
		return err
	}
	n := len(s.procs)
	healthy := s.at(s.addrs[(leader+2)%n])
	if err := measure("", healthy); err != nil {
		return err
	}

	for _, slow := range []struct {
		role string
		node int
	}{{"a follower", (leader + 1) % n}, {"the leader", leader}} {
		t, err := s.whileSlow(ctx, slow.node, func() error { return measure(", while "+slow.role+" is slow", healthy) })
		if err != nil {
			return fmt.Errorf("%s is slow: %w", slow.role, err)
		}
		add("time for which "+slow.role+" ran meanwhile, %", 100*t.Share)
		add("cores that "+slow.role+" used meanwhile", t.Cores)
		add("longest stop of "+slow.role+", ms", t.LongestStop.Seconds()*1e3)
	}
	return s.checkElection(ctx, leader, term, false)
}
