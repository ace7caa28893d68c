package web

import (
	"context"
	"sync"
	"time"

	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto/verbs"
)

// /v1/stats has samples of the last five minutes.
const (
	sampleEvery = time.Second
	maxSamples  = 300
)

// sample is the node's work in one second. A latency is 0 if there was nothing to measure.
type sample struct {
	Writes int64 `json:"writes"` // including the node's own writes
	Reads  int64 `json:"reads"`  // read requests over TCP
	Events int64 `json:"events"` // changes sent to watches

	// The four latencies are in microseconds, and only as precise as the histogram's buckets.
	WriteP50 int64 `json:"write_p50_us"`
	WriteP99 int64 `json:"write_p99_us"`
	ReadP50  int64 `json:"read_p50_us"`
	ReadP99  int64 `json:"read_p99_us"`
}

// counted holds the totals at one moment.
type counted struct {
	reads, events       int64
	writeTime, readTime tally.Times
}

func readCounts(c *tally.Counters) *counted {
	now := &counted{events: c.Events.Load(), writeTime: c.Writes.Load(), readTime: c.Reads.Load()}
	for verb, info := range verbs.Protocol().All() {
		if info.Does == verbs.Reads {
			now.reads += c.Requests[verb].Load()
		}
	}
	return now
}

// since returns the difference from an earlier moment.
func (c *counted) since(earlier *counted) sample {
	writes, reads := c.writeTime.Since(earlier.writeTime), c.readTime.Since(earlier.readTime)
	return sample{
		Writes: writes.N(), Reads: c.reads - earlier.reads, Events: c.events - earlier.events,
		WriteP50: writes.Quantile(0.5).Microseconds(), WriteP99: writes.Quantile(0.99).Microseconds(),
		ReadP50: reads.Quantile(0.5).Microseconds(), ReadP99: reads.Quantile(0.99).Microseconds(),
	}
}

// sampler keeps the latest samples.
type sampler struct {
	mu      sync.Mutex
	samples []sample // the oldest first
}

// run takes samples until ctx ends.
func (s *sampler) run(ctx context.Context, counters *tally.Counters) {
	for last := readCounts(counters); wait.Tick(ctx, sampleEvery); {
		now := readCounts(counters)
		s.addSample(now.since(last))
		last = now
	}
}

func (s *sampler) addSample(one sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples = append(s.samples, one)
	s.samples = s.samples[max(0, len(s.samples)-maxSamples):]
}

// copySamples returns a copy of the samples, oldest first.
func (s *sampler) copySamples() []sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]sample{}, s.samples...)
}

// serveStats answers with the samples of the last minutes. They also count the use of hidden files, so only
// monitors and the readers of the whole tree get any.
func (rq *request) serveStats() error {
	samples := []sample{}
	if rq.seesFigures() {
		samples = rq.stats.copySamples()
	}
	return rq.send(map[string]any{"every_ms": sampleEvery.Milliseconds(), "samples": samples})
}
