package main

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/internal/testcluster"
)

// How nodes are killed.
const (
	killConns    = 16 // that write, and as many that read; each waits for one answer at a time
	killBefore   = time.Second
	killAfter    = 8 * time.Second        // pauses can take half of it
	killPatience = 200 * time.Millisecond // for an answer; what a dead leader has received is answered late or never
)

// pauses are the longest times that a client was without an answer, in milliseconds.
type pauses struct{ writes, reads, before float64 }

// killNode kills the leader while clients use the other nodes, and replaces it.
func (s *system) killNode(ctx context.Context) (p pauses, err error) {
	victim, err := s.findLeader(ctx)
	if err != nil {
		return p, err
	}
	others := s.at(s.without(victim)...)
	got, clients := make(map[kind]*sample), newGroup(ctx)
	for _, k := range []kind{writes, reads} {
		answers := new(sample)
		got[k] = answers
		clients.start(func(ctx context.Context) (err error) {
			*answers, err = load{
				on: others, kind: k, outstanding: killConns, conns: killConns,
				time: killBefore + killAfter, traced: true, patience: killPatience,
			}.measure(ctx)
			return err
		})
	}
	err = pauseFor(clients.ctx, killBefore)
	killed := time.Now()
	s.procs[victim].Kill()
	if err := errors.Join(err, clients.wait()); err != nil {
		return p, err
	}

	longest := func(k kind, from, to time.Duration) float64 {
		return inMicros(got[k].longestPause(killed.Add(from), killed.Add(to))) / 1e3
	}
	p = pauses{longest(writes, 0, killAfter/2), longest(reads, 0, killAfter/2), longest(writes, -killBefore/2, 0)}
	return p, s.replace(ctx, victim)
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
