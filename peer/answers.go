package peer

import (
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/tally"
)

// answers passes results to clients. Each connection that got an answer in a turn writes its output
// once, at the end of the turn. It is an admission.Clients.
type answers struct {
	latency  latencyBatch // the latencies of the writes that ended in this turn
	finished time.Time    // when this turn's writes ended

	last  flusher
	flush map[flusher]struct{}
}

// flusher is a api.Completer or a api.Reader. A connection is both.
type flusher interface{ Flush() }

// Fail ends a write that consensus has not finished.
func (a *answers) Fail(to api.Completer, tag uint64, err error) {
	to.Complete(tag, 0, err)
	a.markForFlush(to)
}

// Complete passes the result of a write that consensus has finished to its client. It adds took to the
// latency metric, unless the receiver is a api.TimedCompleter that measures the latency itself.
func (a *answers) Complete(to api.Completer, tag uint64, rev int64, err error, took time.Duration) {
	counted := false
	if timed, ok := to.(api.TimedCompleter); ok {
		counted = timed.CompleteTimed(tag, rev, err, a.finished, took)
	} else {
		to.Complete(tag, rev, err)
	}
	if !counted {
		a.latency.add(int64(took))
	}
	a.markForFlush(to)
}

func (a *answers) markForFlush(f flusher) {
	if f == a.last {
		return
	}
	a.last = f
	if a.flush == nil {
		a.flush = make(map[flusher]struct{})
	}
	a.flush[f] = struct{}{}
}

// flushAll writes the answers of this turn.
func (a *answers) flushAll() {
	if a.last == nil {
		return
	}
	for f := range a.flush {
		f.Flush()
	}
	clear(a.flush)
	a.last = nil
}

// latencyBatch counts the latency of writes that end in one turn. Writes that came together took
// the same time, and are counted together.
type latencyBatch struct {
	times *tally.Histogram
	d     int64 // the latency of the last n writes, which are not counted yet
	n     int
}

func (t *latencyBatch) add(d int64) {
	if d != t.d {
		t.record()
	}
	t.d = d
	t.n++
}

// record counts the writes that were added.
func (t *latencyBatch) record() {
	if t.n > 0 {
		t.times.Add(time.Duration(t.d), t.n)
		t.n = 0
	}
}
