package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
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
	slowNotice    = 3 * time.Second // for the others to notice the slow node
)

// slowShareRow is the throughput next to the slow node, as a share of that next to a dead one.
const slowShareRow = "slow / dead"

// throttleCommand makes this program slow down the process whose id is its argument. A goroutine
// next to the load would wait for a processor, while the node runs on.
const throttleCommand = "throttle"

// throttle continues and stops a process until the context ends, and leaves it running. A turn that
// ends late is followed by a longer stop. It returns the share of the time in which the process ran.
func throttle(ctx context.Context, send func(syscall.Signal)) (share float64) {
	defer send(syscall.SIGCONT)
	var running time.Duration
	for begun := time.Now(); ctx.Err() == nil; share = float64(running) / float64(time.Since(begun)) {
		continued := time.Now()
		send(syscall.SIGCONT)
		time.Sleep(slowTurn)
		send(syscall.SIGSTOP)
		turn := time.Since(continued)
		time.Sleep(slowFactor * turn)
		running += turn
	}
	return share
}

// runThrottle slows down a node and its journal until SIGTERM, and then prints its share.
func runThrottle(id string) error {
	node, err := strconv.Atoi(id)
	if err != nil || node <= 1 {
		return fmt.Errorf("%q is not the process id of a node", id)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pids := append(testcluster.Children(node), node)
	share := throttle(ctx, func(s syscall.Signal) {
		for _, pid := range pids {
			if err = errors.Join(err, syscall.Kill(pid, s)); err != nil {
				stop()
			}
		}
	})
	if err != nil {
		return fmt.Errorf("signal the processes %v: %w", pids, err)
	}
	return json.NewEncoder(os.Stdout).Encode(share)
}

// whileSlow calls measure while a node is slow. It fails if the node ran for too long.
func (s *system) whileSlow(ctx context.Context, node int, measure func() error) error {
	throttler := new(system)
	if err := throttler.startSelf(throttleCommand, strconv.Itoa(s.procs[node].Cmd.Process.Pid)); err != nil {
		return err
	}
	p := throttler.procs[0]
	err := errors.Join(pauseFor(ctx, slowNotice), measure())
	p.Stop()
	if err != nil {
		return err
	}
	var share float64
	if err := json.Unmarshal([]byte(p.Stdout.String()), &share); err != nil {
		return fmt.Errorf("read the throttle's report: %w: %s", err, p.Stderr.Tail())
	}
	if share <= 0 || share > mostSlowShare {
		return fmt.Errorf("%w: the slow node ran for %.1f %% of the time", errNoFault, 100*share)
	}
	return nil
}

// measureSlowFollowers starts new clusters for each round, because Doozer remembers a sick member.
func (b *bench) measureSlowFollowers(starters []starter) measurement {
	return func(ctx context.Context, t *table) error {
		t.columns = append(t.columns, b.name, rival(b, "etcd", b.old.name))
		for range b.rounds {
			for i, start := range starters {
				if err := b.measureSlowFollower(ctx, start, t.column(1+i)); err != nil {
					return fmt.Errorf("%s: %w", t.columns[1+i], err)
				}
			}
		}
		return nil
	}
}

// measureSlowFollower adds the throughput of one follower, while the other one is healthy, slow, and
// dead.
func (b *bench) measureSlowFollower(ctx context.Context, start starter, add record) error {
	all, err := startSystems(ctx, b.disk, start)
	if err != nil {
		return err
	}
	defer all.kill()
	s := all[0]
	leader, term, err := s.findLeaderAndTerm(ctx)
	if err != nil {
		return err
	}

	var rates []float64
	measure := func(state string) error {
		got, err := b.measureFastest(ctx, s.at(s.addrs[(leader+2)%len(s.addrs)]), writes, many, 0)
		add("writes per second at one node"+state, got.rate)
		rates = append(rates, got.rate)
		return err
	}
	if err := measure(""); err != nil {
		return err
	}
	other := (leader + 1) % len(s.addrs)
	if s.journals != nil { // a load lasts until each journal has a new snapshot, which a weak one may never write
		s.journals = slices.Delete(s.journals, other, other+1)
	}
	if err := s.whileSlow(ctx, other, func() error { return measure(", while a non-leader is slow") }); err != nil {
		return err
	}
	_, later, err := s.findLeaderAndTerm(ctx)
	if err != nil {
		return err
	}
	if later != term {
		return fmt.Errorf("the term rose from %d to %d, so the nodes may not have stayed followers", term, later)
	}

	if err := errors.Join(endNodes(ctx, s.procs[other:other+1], syscall.SIGKILL), pauseFor(ctx, slowNotice)); err != nil {
		return err
	}
	if err := measure(", while that non-leader is dead"); err != nil {
		return err
	}
	add(slowShareRow, rates[1]/rates[2])
	return nil
}
