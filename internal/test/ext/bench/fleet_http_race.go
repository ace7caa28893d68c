package main

import (
	"cmp"
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The times of late requests, as in timeouts.ts.
const (
	httpLeastLate        = 150 * time.Millisecond
	httpFirstLate        = 3 * time.Second
	httpFirstSearchPause = 500 * time.Millisecond
	httpMaxSearchPause   = 30 * time.Second
	httpSearchCalm       = 10 * time.Second
	httpOverdue          = 3 * time.Second
)

// httpLateness has a program's latency and searches, as failover.ts does. It is safe for concurrent
// use.
type httpLateness struct {
	mu          sync.Mutex
	read, write time.Duration // 0 without a sample
	isSearching bool
	pause       time.Duration
	pausedUntil time.Time
}

func (l *httpLateness) latencyOf(isWrite bool) *time.Duration {
	if isWrite {
		return &l.write
	}
	return &l.read
}

// limitFor returns the silence after which a request is late, among few clients.
func (l *httpLateness) limitFor(isWrite bool) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(httpLeastLate, cmp.Or(4**l.latencyOf(isWrite), 4*l.read, 4*l.write, httpFirstLate))
}

func (l *httpLateness) noteLatency(isWrite bool, took time.Duration) {
	limit := l.limitFor(isWrite)
	l.mu.Lock()
	defer l.mu.Unlock()
	if latency := l.latencyOf(isWrite); *latency == 0 {
		*latency = took
	} else {
		*latency += (min(took, 2*limit) - *latency) / 8
	}
}

// beginSearch reports whether a late request may ask another node. Then it has to call endSearch.
func (l *httpLateness) beginSearch(silence time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	calm := time.Since(l.pausedUntil)
	if l.isSearching || (calm < 0 && silence < httpOverdue) {
		return false
	}
	if l.isSearching, l.pause = true, min(2*l.pause, httpMaxSearchPause); calm >= httpSearchCalm {
		l.pause = httpFirstSearchPause
	}
	return true
}

func (l *httpLateness) endSearch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isSearching, l.pausedUntil = false, time.Now().Add(l.pause)
}

// httpAttempt is a request at one node, as in attempt.ts.
type httpAttempt struct {
	node       int
	progressed atomic.Pointer[time.Time]
	isDropped  atomic.Bool // its call has ended without it
	err        error       // its result
}

func newHTTPAttempt(node int) *httpAttempt {
	a := &httpAttempt{node: node}
	a.noteProgress()
	return a
}

func (a *httpAttempt) noteProgress() { a.progressed.Store(new(time.Now())) }

func (a *httpAttempt) silence() time.Duration { return time.Since(*a.progressed.Load()) }

// httpRace is an attempt with its hedges, as in race.ts. It asks each node once.
type httpRace struct {
	*httpProgram
	call      httpCall
	allowance time.Duration        // for the crowd
	try       func(httpCall) error // makes an attempt

	open        []*httpAttempt
	ended       chan *httpAttempt
	tried       []int
	isSearching bool
}

// race sends a call to a node, and to further ones while it is late. It returns the attempt that
// has settled the call, or has failed last.
func (p *httpProgram) race(ctx context.Context, node int, call httpCall, try func(httpCall) error) *httpAttempt {
	r := &httpRace{httpProgram: p, call: call, try: try, ended: make(chan *httpAttempt, len(p.choice.nodes))}
	r.allowance = time.Duration(float64(p.choice.crowd.spread()) * (0.5 + rand.Float64()))
	var endReads func()
	r.call.read, endReads = readOnce(call.read)
	defer endReads()
	defer r.end()

	for r.begin(node); ; {
		var late <-chan time.Time
		if call.isHedged() && ctx.Err() == nil && len(r.tried) < len(p.choice.nodes) {
			late = time.After(r.hedgeIfLate())
		}
		select {
		case <-late:
		case a := <-r.ended:
			at := slices.Index(r.open, a)
			r.open = slices.Delete(r.open, at, at+1)
			if a.err == nil {
				for _, earlier := range r.open[:at] {
					p.choice.noteOvertaking(a.node, earlier.node)
				}
			}
			if a.err == nil || !isOutage(a.err) || len(r.open) == 0 {
				return a
			}
		}
	}
}

// readOnce returns a reader that discards all answers after a success, or after a call of end.
func readOnce(read httpReader) (_ httpReader, end func()) {
	var mu sync.Mutex
	end = func() {
		mu.Lock()
		defer mu.Unlock()
		read = decodeInto(nil)
	}
	return func(c *httpConn, body io.Reader) error {
		mu.Lock()
		defer mu.Unlock()
		err := read(c, body)
		if err == nil {
			read = decodeInto(nil)
		}
		return err
	}, end
}

func (r *httpRace) begin(node int) {
	call := r.call
	call.attempt = newHTTPAttempt(node)
	r.open, r.tried = append(r.open, call.attempt), append(r.tried, node)
	go func() {
		call.attempt.err = r.try(call)
		r.ended <- call.attempt
	}()
}

// hedgeIfLate begins a hedge if one is due, and returns the time until the next look.
func (r *httpRace) hedgeIfLate() time.Duration {
	silence, limit := r.open[len(r.open)-1].silence(), r.lateness.limitFor(r.call.isWrite())+r.allowance
	if silence < limit {
		return limit - silence
	}
	node := r.choice.nodeForHedge(r.tried)
	if node != r.choice.order()[0] {
		if wait := limit<<(len(r.tried)-1) - silence; wait > 0 {
			return wait
		}
		if r.isSearching = r.isSearching || r.lateness.beginSearch(silence-r.allowance); !r.isSearching {
			return httpLeastLate
		}
	}
	r.begin(node)
	return 0
}

func (r *httpRace) end() {
	for _, a := range r.open {
		a.isDropped.Store(true)
	}
	if r.isSearching {
		r.lateness.endSearch()
	}
}
