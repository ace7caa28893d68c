// Package stalls tells a stall of the machine from a node that does not answer, for tests that need
// real time. After a stall, nodes rightly refuse the requests that have expired. Without one, the
// same errors remain failures.
package stalls

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

const (
	// minDelay is how late a probe has to be to count. Shorter delays are usual.
	minDelay = 100 * time.Millisecond

	// standstill is how long a single wait for a processor has to be for StalledSince.
	standstill = time.Second

	// maxDelays is how many delays a probe keeps. It forgets the oldest, which is minutes old.
	maxDelays = 2000

	processorInterval = 20 * time.Millisecond
	diskInterval      = 500 * time.Millisecond
)

// Meter adds up how long the machine lets programs wait for a processor or for the disk. A request
// that passes through several processes can expire by many short stalls, or by one slow fsync.
type Meter struct{ processor, disk probe }

// Start lets the meter run until stop is called. It watches the disk with the temporary files.
func (m *Meter) Start() (stop func() error, err error) {
	f, err := os.CreateTemp("", "stalls")
	if err != nil {
		return nil, fmt.Errorf("probing the disk: %w", err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { m.processor.run(ctx, processorInterval, func() {}) })
	running.Go(func() {
		m.disk.run(ctx, diskInterval, func() { // only the time matters: a failing disk excuses nothing
			_, _ = f.WriteAt([]byte{0}, 0)
			_ = f.Sync()
		})
	})
	return func() error {
		cancel()
		running.Wait()
		return errors.Join(f.Close(), os.Remove(f.Name()))
	}, nil
}

// LostSince returns the total length of the stalls that ended after a time, or still last.
func (m *Meter) LostSince(began time.Time) time.Duration {
	return max(m.processor.lostSince(began), m.disk.lostSince(began))
}

// StalledSince reports whether the process has stood still for a second on end, up to a moment
// after a time. It is for strict tests, which neither short delays nor a slow disk excuse.
func (m *Meter) StalledSince(began time.Time) bool { return m.processor.stoodStillSince(began) }

// ProcessorStalls returns the lengths of the waits for a processor after a time, by their ends.
func (m *Meter) ProcessorStalls(since time.Time) map[time.Time]time.Duration {
	m.processor.mu.Lock()
	defer m.processor.mu.Unlock()
	lengths := make(map[time.Time]time.Duration)
	for _, d := range m.processor.delays {
		if d.end.After(since) {
			lengths[d.end] = d.length
		}
	}
	return lengths
}

// Others notices when another process stands still, which a busy machine can do to one alone.
type Others struct {
	mu     sync.Mutex
	probes []*probe
}

// Watch probes a process until ctx ends. ask returns when that process has answered, or is gone.
func (o *Others) Watch(ctx context.Context, ask func()) {
	p := new(probe)
	o.mu.Lock()
	o.probes = append(o.probes, p)
	o.mu.Unlock()
	p.run(ctx, processorInterval, ask)

	o.mu.Lock()
	defer o.mu.Unlock()
	o.probes = slices.DeleteFunc(o.probes, func(q *probe) bool { return q == p }) // it would be overdue
}

// StalledSince is Meter.StalledSince for any of the processes.
func (o *Others) StalledSince(began time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.probes, func(p *probe) bool { return p.stoodStillSince(began) })
}

// probe repeats an action, and records when that completes late.
type probe struct {
	mu     sync.Mutex
	due    time.Time // of the next action; zero before the probe runs
	delays []delay
}

type delay struct {
	end    time.Time
	length time.Duration
}

func (p *probe) run(ctx context.Context, interval time.Duration, action func()) {
	for p.schedule(interval); wait.Sleep(ctx, interval); p.schedule(interval) {
		action()
	}
}

// schedule records the delay of the last action, and sets the time of the next one.
func (p *probe) schedule(interval time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	late := p.overdue(now)
	if late > 0 {
		p.delays = append(p.delays, delay{now, late})
		p.delays = p.delays[max(0, len(p.delays)-maxDelays):]
	}
	p.due = now.Add(interval)
}

// overdue returns how late the next action is, or 0 if that does not count.
func (p *probe) overdue(now time.Time) time.Duration {
	if p.due.IsZero() || now.Sub(p.due) < minDelay {
		return 0
	}
	return now.Sub(p.due)
}

// delaysSince returns the present delay, which may be 0, and those that ended after a time.
func (p *probe) delaysSince(began time.Time) []time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	lengths := []time.Duration{p.overdue(time.Now())}
	for _, d := range p.delays {
		if d.end.After(began) {
			lengths = append(lengths, d.length)
		}
	}
	return lengths
}

func (p *probe) stoodStillSince(began time.Time) bool {
	return slices.Max(p.delaysSince(began)) >= standstill
}

func (p *probe) lostSince(began time.Time) (lost time.Duration) {
	for _, length := range p.delaysSince(began) {
		lost += length
	}
	return lost
}
