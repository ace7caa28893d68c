package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// These constants configure the benchmark that kills nodes.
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
	victim, term, err := s.findLeaderAndTerm(ctx)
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
	if err := s.checkElection(ctx, (victim+1)%len(s.procs), term); err != nil {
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

// errNoFault ends a measurement whose table would claim a fault that did not happen.
var errNoFault = errors.New("the fault did not happen")

// findLeaderAndTerm is findLeader, and also returns the leader's term if the system has elections.
func (s *system) findLeaderAndTerm(ctx context.Context) (leader int, term uint64, err error) {
	if leader, err = s.findLeader(ctx); err == nil && s.readTerm != nil {
		term, err = s.readTerm(ctx, leader)
	}
	return leader, term, err
}

// checkElection asks a node whether there was an election since a term, and returns an error if there
// was none. A system without elections passes.
func (s *system) checkElection(ctx context.Context, node int, since uint64) error {
	if s.readTerm == nil {
		return nil
	}
	term, err := s.readTerm(ctx, node)
	if err == nil && term == since {
		err = fmt.Errorf("%w to the leader: the term is still %d", errNoFault, term)
	}
	return err
}
