package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// answerTime is for the last answers, after the end of a load.
const answerTime = 5 * time.Second

// kind is a kind of requests.
type kind string

const (
	writes kind = "write"
	reads  kind = "read"
	mixed  kind = "mixed request" // nine reads for each write; only for loads with a client library
)

// load keeps requests outstanding on a system for some time, and measures the answers.
type load struct {
	on   *system
	kind kind
	level
	round      int           // determines which address and file come first
	warm, time time.Duration // before answers count, and while they do
	traced     bool          // the sample has the time of each answer
	patience   time.Duration // not 0: a request that fails, or takes longer, does not end the load

	requests []request // for each file
}

// sample is what a load measured. Times are in microseconds.
type sample struct {
	rate     float64 // answers a second
	p50, p99 float64
	cpu      float64 // of the system's processes, for an answer
	answers  int
	times    [][]time.Time // of the answers, for each connection

	took *hdrhistogram.Histogram // of the answers that count
	span time.Duration           // in which they count
}

// followedBy returns the sample of two loads together. It takes over the histogram of next.
func (s sample) followedBy(next sample) sample {
	if s.took == nil {
		return next
	}
	next.took.Merge(s.took)
	cpu := s.cpu*float64(s.answers) + next.cpu*float64(next.answers)
	next.answers, next.span = s.answers+next.answers, s.span+next.span
	next.setFigures(cpu)
	return next
}

// setFigures derives the figures from the answers, and from the microseconds of processor time.
func (s *sample) setFigures(cpu float64) {
	s.rate = float64(s.took.TotalCount()) / s.span.Seconds()
	s.p50, s.p99 = float64(s.took.ValueAtPercentile(50))/1e3, float64(s.took.ValueAtPercentile(99))/1e3
	s.cpu = cpu / float64(max(s.answers, 1))
}

// conn is a connection that keeps its share of a load outstanding until the load ends.
type conn interface {
	keepBusy(ctx context.Context, s *share) error
	io.Closer
}

// share is the part of a load that a connection has, and what it measured.
type share struct {
	*load
	conn        conn
	outstanding int
	begin, end  time.Time
	file        atomic.Int64 // the next one

	mu      sync.Mutex
	answers int
	took    *hdrhistogram.Histogram // of the answers that count
	times   []time.Time
}

// measure connects, keeps the requests outstanding, and waits for the last answers.
func (l load) measure(ctx context.Context) (result sample, err error) {
	l.requests = encodeRequests(l.kind)
	shares, err := l.connect(ctx)
	closeAll := func() {
		for _, s := range shares {
			s.conn.Close()
		}
	}
	defer closeAll()
	if err != nil {
		return result, err
	}

	before, begin := l.on.cpuTime(), time.Now().Add(l.warm)
	end := begin.Add(l.time)
	ctx, cancel := context.WithDeadlineCause(ctx, end.Add(answerTime), fmt.Errorf("no answer for %v", answerTime))
	defer cancel()
	g := newGroup(ctx)
	defer context.AfterFunc(g.ctx, closeAll)() // not all clients heed contexts
	for _, s := range shares {
		s.begin, s.end = begin, end
		g.start(func(ctx context.Context) error { return s.conn.keepBusy(ctx, s) })
	}
	if err := g.wait(); err != nil {
		return result, err
	}
	return l.summarize(shares, l.on.cpuTime()-before), nil
}

// connect makes the connections, and divides the load over them.
func (l *load) connect(ctx context.Context) (shares []*share, err error) {
	for i := range l.conns {
		c, err := l.on.connect(ctx, l.on.addrs[(i+l.round)%len(l.on.addrs)])
		if err != nil {
			return shares, err
		}
		s := &share{
			load:        l,
			conn:        c,
			outstanding: (l.outstanding + i) / l.conns,
			took:        hdrhistogram.New(1, int64(time.Minute), 2),
		}
		s.file.Store(int64(i*files/l.conns + l.round))
		shares = append(shares, s)
	}
	return shares, nil
}

// nextFile returns the file of the next request. Neighbours do not follow each other.
func (s *share) nextFile() int {
	const stride = 7919 // a prime, so that all files have their turn
	return int(s.file.Add(stride) % files)
}

// recordAnswer records the answer to a request that was sent at a time.
func (s *share) recordAnswer(sent, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers++
	if !now.Before(s.begin) && now.Before(s.end) {
		_ = s.took.RecordValue(int64(now.Sub(sent))) // no answer takes a minute
	}
	if s.traced {
		s.times = append(s.times, now)
	}
}

func (l *load) summarize(shares []*share, cpu time.Duration) (result sample) {
	result.took, result.span = shares[0].took, l.time
	for i, s := range shares {
		if i > 0 {
			result.took.Merge(s.took)
		}
		result.answers += s.answers
		result.times = append(result.times, s.times)
	}
	result.setFigures(inMicros(cpu))
	return result
}

// longestPause returns the longest time that any connection was without an answer between two
// times.
func (s *sample) longestPause(from, to time.Time) (longest time.Duration) {
	for _, times := range s.times {
		last := from
		for _, at := range append(times[:len(times):len(times)], to) {
			if at.After(last) && last.Before(to) {
				longest = max(longest, min(at.Sub(last), to.Sub(last)))
				last = at
			}
		}
	}
	return longest
}

func inMicros(d time.Duration) float64 { return float64(d) / 1e3 }

// errWrong is a wrong answer. It always ends a load.
var errWrong = errors.New("a wrong answer")

// group runs functions at the same time. The first error ends the context of the others.
type group struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	running sync.WaitGroup
}

func newGroup(ctx context.Context) *group {
	ctx, cancel := context.WithCancelCause(ctx)
	return &group{ctx: ctx, cancel: cancel}
}

func (g *group) start(f func(context.Context) error) {
	g.running.Go(func() {
		if err := f(g.ctx); err != nil {
			g.cancel(err)
		}
	})
}

// wait waits for all functions, and returns the first error.
func (g *group) wait() error {
	g.running.Wait()
	err := context.Cause(g.ctx)
	g.cancel(nil)
	return err
}

// atOnce is how many calls forEach makes at the same time.
const atOnce = 32

// forEach calls f with each number below count, and returns the first error.
func forEach(ctx context.Context, count int, f func(number int) error) error {
	var next atomic.Int64
	calls := newGroup(ctx)
	for range atOnce {
		calls.start(func(ctx context.Context) error {
			for i := int(next.Add(1)) - 1; i < count && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := f(i); err != nil {
					return fmt.Errorf("number %d of %d: %w", i+1, count, err)
				}
			}
			return nil
		})
	}
	return calls.wait()
}

// pauseFor waits. If the context ends first, it returns the cause.
func pauseFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
