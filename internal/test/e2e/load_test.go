package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/seeded"
)

// write is a write that was sent. Its value is unique.
type write struct {
	addr  string // of the node
	path  string
	value string
	rev   int64     // as acknowledged
	sent  time.Time // before it was sent
	at    time.Time // when it was answered

	inStall bool // the machine stood still meanwhile, or just before
}

// load is a group of writers that write without end through any number of nodes, and record the
// acknowledged writes.
type load struct {
	t    *testing.T
	pace time.Duration // between two writes of a writer; 0: none
	stop context.CancelFunc
	ctx  context.Context
	wg   sync.WaitGroup
	rand seeded.Rand

	// hasOldNodes makes the writers use no compare-and-set, for which this client needs a node of its release.
	hasOldNodes bool

	restUntil atomic.Int64 // in nanoseconds since 1970: see restBefore

	mu      sync.Mutex
	writers int
	acked   []write
	latest  map[string]int64 // the highest revision of each writer's own file that was acknowledged or read
	reads   int
	unknown map[string][]write // writes of unknown outcome, by the address that they were sent to
	excused time.Time          // no node has to know the outcome of what was sent before
}

func newLoad(t *testing.T, pace time.Duration) *load {
	ctx, stop := context.WithCancel(t.Context())
	l := &load{
		t:       t,
		pace:    pace,
		rand:    seeded.New(0),
		ctx:     ctx,
		stop:    stop,
		unknown: make(map[string][]write),
		latest:  make(map[string]int64),
	}
	t.Cleanup(l.end)
	return l
}

// through adds writers that share a connection to a node. They end when the node ends.
func (l *load) through(addr string, writers int) {
	l.t.Helper()
	c := dial(l.t, addr)
	for range writers {
		l.mu.Lock()
		l.writers++
		w := &writer{load: l, c: c, addr: addr, id: l.writers}
		l.mu.Unlock()
		l.wg.Go(w.run)
	}
}

// restBefore lets the writers rest until shortly before a time, at which the cluster can remove a
// member at the earliest. Nothing happens until then, and the removal is under load again.
func (l *load) restBefore(removal time.Time) { l.restUntil.Store(removal.Add(-time.Second).UnixNano()) }

// end stops all writers after their last writes were answered.
func (l *load) end() {
	l.stop()
	l.wg.Wait()
}

// writer writes three kinds of files in turn: its own file (compare-and-set), a new file, and a
// file that all writers share (any revision).
type writer struct {
	load *load
	c    *client.Client
	addr string
	id   int
	rev  int64 // of its own file
}

func (w *writer) run() {
	var tick <-chan time.Time
	if w.load.pace > 0 {
		ticker := time.NewTicker(w.load.pace)
		defer ticker.Stop()
		tick = ticker.C
	}

	for i := 0; w.load.ctx.Err() == nil; i++ {
		if rest := time.Until(time.Unix(0, w.load.restUntil.Load())); rest > 0 {
			wait.Sleep(w.load.ctx, rest)
		}
		if !w.write(i) {
			return
		}
		if tick != nil {
			<-tick
		}
	}
}

// write sends the i-th write and waits for its answer, which must come. It reports whether the
// writer should continue.
func (w *writer) write(i int) bool {
	sent := write{addr: w.addr, value: fmt.Sprintf("%d.%d", w.id, i), sent: time.Now()}
	compare := int64(client.Missing)
	switch i % 3 {
	case 0:
		sent.path, compare = fmt.Sprintf("/load/own/%d", w.id), w.rev
		if w.load.hasOldNodes {
			compare = client.Clobber
		}
	case 1:
		sent.path = fmt.Sprintf("/load/new/%d/%d", w.id, i)
	case 2:
		sent.path, compare = "/load/shared", client.Clobber
	}

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	rev, err := w.c.Set(ctx, sent.path, compare, []byte(sent.value))
	sent.rev, sent.at = rev, time.Now()
	switch {
	case err == nil:
		if i%3 == 0 {
			w.rev = rev
		}
	case errors.Is(err, client.ErrReadonly):
		return true // it had no effect, and will have none
	case errors.Is(err, client.ErrClosed):
		return false // the test is over
	case errors.Is(err, client.ErrLost) && !errors.Is(err, client.ErrOutcomeUnknown):
		return false // the node was gone before it was sent
	case !errors.Is(err, client.ErrOutcomeUnknown) || ctx.Err() != nil:
		w.load.t.Errorf("writing to %s: %v", w.addr, err)
		return false
	default:
		sent.inStall = excuses.stalls.StalledSince(sent.sent.Add(-time.Second))
		w.rev = max(w.rev, 1<<62) // the next write succeeds, whether or not this one took effect
	}
	w.load.note(w.addr, sent, err)
	return !errors.Is(err, client.ErrLost)
}

func (l *load) note(addr string, sent write, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.unknown[addr] = append(l.unknown[addr], sent)
	} else {
		l.acked = append(l.acked, sent)
		l.latest[sent.path] = max(l.latest[sent.path], sent.rev)
	}
}

// couldNotAnswer reports whether a node was right to give up on a request: its time for the request
// had passed, and it completed no write in the middle of that time either. That is so after a stall
// of the machine. A node that gives up earlier, or while it serves others, has lost the request.
func (l *load) couldNotAnswer(addr string, sent, answered time.Time) bool {
	if answered.Sub(sent) < consensus.DefaultTimeout {
		return false
	}

	from, to := sent.Add(time.Second), sent.Add(consensus.DefaultTimeout-time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(l.acked, func(w write) bool {
		return w.addr == addr && w.sent.After(from) && w.at.Before(to)
	})
}

// rate returns the acknowledged writes per second in a span of time, and the longest pause between
// two of them.
func (l *load) rate(from, to time.Time) (perSecond int, longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	times := []time.Time{from, to}
	for _, w := range l.acked {
		if w.at.After(from) && w.at.Before(to) {
			times = append(times, w.at)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	for i := range times[1:] {
		longest = max(longest, times[i+1].Sub(times[i]))
	}
	return int(float64(len(times)-2) / to.Sub(from).Seconds()), longest
}

// measure returns the rate for a span of time that begins now.
func (l *load) measure(span time.Duration) (perSecond int, longest time.Duration) {
	from := time.Now()
	pause(span)
	return l.rate(from, time.Now())
}

// awaitWrites lets the load run for half a second, and then until 500 writes that were sent after
// the call are acknowledged. It returns their rate, which is only for the log: TestWriteRate in
// package peer checks rates and pauses, in virtual time. A new caller needs a case there.
func (l *load) awaitWrites() (perSecond int) {
	l.t.Helper()
	const want = 500
	from := time.Now()
	pause(500 * time.Millisecond)
	poll.UntilNil(l.t, "writes continue", func() error {
		if got := l.countAcked(from); got < want {
			return fmt.Errorf("%d of %d are acknowledged", got, want)
		}
		return nil
	})
	perSecond, _ = l.rate(from, time.Now())
	return perSecond
}

// countAcked returns the number of acknowledged writes that were sent after a time.
func (l *load) countAcked(sentAfter time.Time) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.acked {
		if w.sent.After(sentAfter) {
			count++
		}
	}
	return count
}

func TestCouldNotAnswer(t *testing.T) {
	t.Parallel()
	start := time.Now()
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	l := &load{acked: []write{{addr: "A", sent: at(2), at: at(3)}, {addr: "B", sent: at(0), at: at(8)}}}
	assert.Tf(t, l.couldNotAnswer("B", at(0), at(8)), "a node that completed nothing for 8 s may give up")
	assert.Tf(t, !l.couldNotAnswer("B", at(0), at(4)), "a node may not give up before its time limit")
	assert.Tf(t, !l.couldNotAnswer("A", at(0), at(8)), "a node may not give up while it completes later writes")
}
