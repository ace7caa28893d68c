package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// How nodes are killed.
const (
	killConns   = 16 // that write, and as many that read; each waits for one answer at a time
	killBefore  = time.Second
	killAfter   = 4 * time.Second        // longer than an election of etcd
	killTimeout = 200 * time.Millisecond // for an answer; what a dead leader has received is answered late or never
)

// killPauseGoal is the longest pause after a kill that is good enough, in milliseconds.
const killPauseGoal = 150

// Rows that have goals.
const (
	writePause = "longest pause in writes after a kill, ms"
	readPause  = "longest pause in reads after a kill, ms"
)

// killNode kills the leader while clients use the other nodes, and replaces it. It adds the longest
// times that a client was without an answer.
func (s *system) killNode(ctx context.Context, add record) error {
	victim, err := s.findLeader(ctx)
	if err != nil {
		return err
	}

	others := s.at(slices.Concat(s.addrs[:victim], s.addrs[victim+1:])...)
	var written, read sample
	clients := newGroup(ctx)
	for k, got := range map[kind]*sample{writes: &written, reads: &read} {
		clients.start(func(ctx context.Context) (err error) {
			*got, err = load{
				on: others, kind: k, level: level{killConns, killConns},
				time: killBefore + killAfter, traced: true, patience: killTimeout,
			}.measure(ctx)
			return err
		})
	}

	err = pauseFor(clients.ctx, killBefore)
	killed := time.Now()
	s.procs[victim].Kill()
	if err := errors.Join(err, clients.wait()); err != nil {
		return err
	}

	longest := func(got sample, from, to time.Duration) float64 {
		return inMicros(got.longestPause(killed.Add(from), killed.Add(to))) / 1e3
	}
	add(writePause, longest(written, 0, killAfter))
	add(readPause, longest(read, 0, killAfter))
	add("longest pause in writes before it, ms", longest(written, -killBefore/2, 0))
	return s.replace(ctx, victim)
}

// A slow node is stopped for 9 of every 10 ms. The others need some time to notice that, and that
// it is over.
const (
	slowStopped = 9 * time.Millisecond
	slowRunning = time.Millisecond
	slowNotice  = 3 * time.Second
)

// besideSlow calls measure with a healthy node: while no node is slow, while a follower is, and
// while the leader is.
func (s *system) besideSlow(ctx context.Context, measure func(state string, healthy *system) error) error {
	leader, err := s.findLeader(ctx)
	if err != nil {
		return err
	}

	n := len(s.procs)
	healthy := s.at(s.addrs[(leader+2)%n])
	if err := measure("", healthy); err != nil {
		return err
	}

	for _, slow := range []struct {
		state string
		node  int
	}{{", while a follower is slow", (leader + 1) % n}, {", while the leader is slow", leader}} {
		speedUp := s.procs[slow.node].SlowDown(testcluster.Slowness{Stopped: slowStopped, Running: slowRunning})
		err := pauseFor(ctx, slowNotice)
		if err == nil {
			err = measure(slow.state, healthy)
		}
		speedUp()
		if err := errors.Join(err, pauseFor(ctx, slowNotice)); err != nil {
			return err
		}
	}
	return nil
}
