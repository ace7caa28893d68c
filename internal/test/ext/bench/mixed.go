package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// recoveredRow compares reads after a full load of writes with those before it.
const recoveredRow = "the same, relative to before them"

// burstPhase is a time relative to a full load of writes.
type burstPhase int32

const (
	beforeBurst burstPhase = iota
	duringBurst
	rightAfterBurst
	afterBurst
	burstPhases
)

// quietPhaseTime is the length of each phase without writes.
const quietPhaseTime = 200 * time.Millisecond

// row returns the beginning of the names of the phase's rows.
func (p burstPhase) row() string {
	return "a sequential read " + [burstPhases]string{
		"before a full load of writes", "during the writes", "up to 0.2 s after them", "0.2 to 0.4 s after them",
	}[p]
}

func (p burstPhase) medianRow() string { return p.row() + ", median, µs" }
func (p burstPhase) p99Row() string    { return p.row() + ", p99, µs" }

func mixedGoals() []goal {
	return []goal{
		{row: duringBurst.medianRow(), to: 2, most: 1},
		{row: duringBurst.p99Row(), to: 2, most: 1},
		{row: recoveredRow, most: 1.25}, // without a read lease, a read takes twice as long or more
	}
}

// burstStep measures lone reads around a full load of writes.
func (b *bench) burstStep(ctx context.Context, round int) step {
	return func(s *system, add record) error {
		got, err := s.readAroundBurst(ctx, load{on: s, kind: writes, level: busy, time: b.round}, round)
		for p := range burstPhases {
			add(p.medianRow(), got[p].p50)
			if p == duringBurst {
				add(p.p99Row(), got[p].p99)
			}
		}
		add(recoveredRow, got[afterBurst].p50/got[beforeBurst].p50)
		return err
	}
}

// readAroundBurst reads one file at a time before, during and after a load, and returns a sample
// for each phase. A read belongs to the phase in which it began. All use the same connection,
// because their time depends on where the kernel puts its ends.
func (s *system) readAroundBurst(ctx context.Context, burst load, round int) (got [burstPhases]sample, err error) {
	c, err := s.dial(ctx, s.addrs[round%len(s.addrs)])
	if err != nil {
		return got, err
	}
	defer c.Close()
	for p := range got {
		got[p].took = hdrhistogram.New(1, int64(time.Minute), 2)
	}

	var phase atomic.Int32
	reader := &share{load: &load{kind: reads, requests: encodeRequests(reads), patience: answerTime}}
	g := newGroup(ctx)
	g.start(func(ctx context.Context) error {
		for p := burstPhase(phase.Load()); p < burstPhases; p = burstPhase(phase.Load()) {
			begun := time.Now()
			if err := (library{c}).request(ctx, reader, reader.nextFile()); err != nil {
				return err
			}
			_ = got[p].took.RecordValue(int64(time.Since(begun))) // no answer takes a minute
			got[p].answers++
		}
		return nil
	})

	var cpu [burstPhases]time.Duration
	begun, before := time.Now(), s.cpuTime()
	endPhase := func() {
		p := phase.Add(1) - 1
		now, used := time.Now(), s.cpuTime()
		got[p].span, cpu[p] = now.Sub(begun), used-before
		begun, before = now, used
	}
	_ = pauseFor(g.ctx, quietPhaseTime) // the group returns the cause
	burst.onEdge = endPhase             // the quick reads while it connects must not count as under load
	_, err = burst.measure(g.ctx)
	for burstPhase(phase.Load()) < burstPhases {
		_ = pauseFor(g.ctx, quietPhaseTime-time.Since(begun))
		endPhase()
	}
	err = errors.Join(err, g.wait())

	for p := range got {
		if got[p].answers == 0 { // an earlier read has outlasted the phase
			_ = got[p].took.RecordValue(int64(got[p].span))
		}
		got[p].setFigures(inMicros(cpu[p]))
	}
	return got, err
}
