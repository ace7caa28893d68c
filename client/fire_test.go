package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/stalls"
)

// write is one that was sent. No other has its value.
type write struct {
	path, value string
	rev         int64 // as acknowledged
}

// writeLoad is a load that goes through clients while something is done to their
// nodes: writers, readers, and watches of everything.
type writeLoad struct {
	t    *testing.T
	from int64 // watches begin there
	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup // writers and readers

	isCalm  atomic.Bool // see calmly
	machine *stalls.Meter

	watches context.Context // theirs
	leave   context.CancelFunc

	mu       sync.Mutex
	acked    []write
	unknown  []write
	refused  []write
	latest   map[string]int64 // revisions acknowledged or shown
	reads    int
	pause    time.Duration // the longest between two acknowledgements
	last     time.Time
	watching sync.WaitGroup
	seen     map[string][]Event // by each watch
	mark     chan struct{}      // closed when the mark is written
}

// startFireCluster starts three members. Unlike startCluster it makes no request, which a stall of
// the machine could fail.
func startFireCluster(t *testing.T) []*testNode {
	t.Helper()
	cfg := steadyConfig()
	cfg.Members = 3
	nodes := []*testNode{startNode(t, cfg)}
	for range cfg.Members - 1 {
		nodes = append(nodes, startNode(t, steadyConfig(), nodes[0].Started.Addr))
	}
	for _, r := range nodes {
		poll.Until(t, "all are members", r.Writable)
	}
	return nodes
}

// newFire returns a load whose watches begin after the current revision, which it reads through c.
func newFire(t *testing.T, c *Client) *writeLoad {
	f := &writeLoad{
		t: t, machine: stalls.Measure(t), latest: make(map[string]int64), seen: make(map[string][]Event),
		mark: make(chan struct{}),
	}
	f.ctx, f.stop = context.WithCancel(t.Context())
	f.watches, f.leave = context.WithCancel(t.Context())
	t.Cleanup(f.stop)
	t.Cleanup(f.leave)
	assert.Equal(t, nil, outlastStall(f.machine, func() error {
		rev, err := c.Rev(shortContext(t))
		f.from = rev + 1
		return err
	}))
	return f
}

// through adds writers, a reader and two watches to a client: one that is as
// fast as it can, and one that is slower than the changes.
func (f *writeLoad) through(name string, c *Client, writers int) {
	for i := range writers {
		path := fmt.Sprintf("/fire/%s/%d", name, i)
		f.wg.Go(func() { f.write(c, path) })
		f.wg.Go(func() { f.read(c, path) })
	}
	f.watch(name+" fast", c, 0)
	f.watch(name+" slow", c, 2*time.Millisecond)
}

// calmly calls wait, for something that takes a fixed time. Meanwhile the load continues slowly.
func (f *writeLoad) calmly(wait func()) {
	f.isCalm.Store(true)
	defer f.isCalm.Store(false)
	wait()
}

// proceed reports whether a writer or reader makes another request.
func (f *writeLoad) proceed() bool {
	if f.isCalm.Load() {
		time.Sleep(20 * time.Millisecond)
	}
	return f.ctx.Err() == nil
}

// write writes one file after the other by compare-and-set, as a counter.
func (f *writeLoad) write(c *Client, path string) {
	rev := int64(Missing)
	for i := 0; f.proceed(); i++ {
		w := write{path: path, value: fmt.Sprintf("%s:%d", path, i)}
		got, err := c.Set(shortContext(f.t), path, rev, []byte(w.value))
		w.rev = got
		switch {
		case err == nil:
			rev = got
		case errors.Is(err, ErrOutcomeUnknown), errors.Is(err, ErrRevMismatch) && i > 0:
			// The outcome of the previous compare-and-set was unknown.
			if rev, err = f.revOf(c, path); err != nil {
				f.t.Errorf("get after an unknown outcome: %v", err)
				return
			}
			w.rev = 0
		case followsStall(f.machine, err):
			f.mu.Lock()
			f.refused = append(f.refused, w)
			f.mu.Unlock()
			time.Sleep(10 * time.Millisecond)
			continue
		default:
			f.t.Errorf("set: %v", err)
			return
		}
		f.note(w)
	}
}

// revOf reads the revision of a file.
func (f *writeLoad) revOf(c *Client, path string) (rev int64, err error) {
	err = outlastStall(f.machine, func() (err error) {
		_, rev, err = c.Get(shortContext(f.t), path)
		return err
	})
	return rev, err
}

func (f *writeLoad) note(w write) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.rev == 0 {
		f.unknown = append(f.unknown, w)
		return
	}
	f.acked = append(f.acked, w)
	f.latest[w.path] = max(f.latest[w.path], w.rev)
	if !f.last.IsZero() {
		f.pause = max(f.pause, time.Since(f.last))
	}
	f.last = time.Now()
}

// read checks that a file never goes back.
func (f *writeLoad) read(c *Client, path string) {
	for f.proceed() {
		f.mu.Lock()
		least := f.latest[path]
		f.mu.Unlock()
		rev, err := f.revOf(c, path)
		if err != nil || rev < least {
			f.t.Errorf("get %s: revision %d, at least %d is known; %v", path, rev, least, err)
			return
		}
		f.mu.Lock()
		f.latest[path] = max(f.latest[path], rev)
		f.reads++
		f.mu.Unlock()
	}
}

// watch collects changes up to the mark. A slow one takes a rest after every 64th.
func (f *writeLoad) watch(name string, c *Client, rest time.Duration) {
	w, err := c.Watch(f.watches, "/**", f.from)
	assert.Equal(f.t, nil, err)
	f.watching.Go(func() {
		defer w.Close()
		for i := 1; ; i++ {
			ev, err := w.Next()
			if err != nil {
				f.t.Errorf("watch %s: %v", name, err)
				return
			}
			f.mu.Lock()
			f.seen[name] = append(f.seen[name], ev)
			f.mu.Unlock()
			if ev.Path == "/mark" {
				return
			}
			if rest > 0 && i%64 == 0 {
				select {
				case <-time.After(rest):
				case <-f.mark: // the load has ended: catch up
				}
			}
		}
	})
}

// count is the number of acknowledged writes.
func (f *writeLoad) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.acked)
}

// goesOn waits until n more writes were acknowledged.
func (f *writeLoad) goesOn(n int) {
	f.t.Helper()
	begun := f.count()
	poll.Until(f.t, "writes go on", func() bool { return f.count() >= begun+n || f.t.Failed() })
}

// verify ends the load. It compares the changes from each watch, and the outcome of each write,
// with the history of a node that survived.
func (f *writeLoad) verify(survivor *Client) {
	f.t.Helper()
	f.stop()
	f.wg.Wait()
	assert.Equal(f.t, nil, outlastStall(f.machine, func() error {
		_, err := survivor.Set(shortContext(f.t), "/mark", Clobber, nil)
		return err
	}))
	close(f.mark)
	late := time.AfterFunc(patience, f.leave)
	f.watching.Wait()
	late.Stop()
	history := f.history(survivor)

	for name, seen := range f.seen {
		checkSameHistory(f.t, name, history, seen)
	}
	f.once(history)
	f.t.Logf("%d writes acknowledged, %d of unknown outcome, %d reads, longest pause %v; %d watches saw %d changes each",
		len(f.acked), len(f.unknown), f.reads, f.pause.Round(time.Millisecond), len(f.seen), len(history))
}

// history returns the changes up to the mark.
func (f *writeLoad) history(c *Client) (history []Event) {
	f.t.Helper()
	w, err := c.Watch(shortContext(f.t), "/**", f.from)
	assert.Equal(f.t, nil, err)
	defer w.Close()

	for {
		ev, err := w.Next()
		if err != nil {
			f.t.Fatal(err)
		}
		history = append(history, ev)
		if ev.Path == "/mark" {
			return history
		}
	}
}

func checkSameHistory(t *testing.T, name string, history, seen []Event) {
	t.Helper()
	for i := range min(len(history), len(seen)) {
		a, b := history[i], seen[i]
		if a.Rev != b.Rev || a.Path != b.Path || a.Del != b.Del || string(a.Value) != string(b.Value) {
			t.Fatalf("watch %s: change %d is %v, in the history it is %v", name, i, b, a)
		}
	}
	assert.Equal(t, len(history), len(seen), name)
}

// once checks that each acknowledged write happened once, at the returned revision, and each write
// with an unknown outcome at most once.
func (f *writeLoad) once(history []Event) {
	f.t.Helper()
	times := make(map[string]int)
	at := make(map[string]int64)
	for _, ev := range history {
		times[string(ev.Value)]++
		at[string(ev.Value)] = ev.Rev
	}

	for _, w := range f.acked {
		if times[w.value] != 1 || at[w.value] != w.rev {
			f.t.Fatalf("acknowledged: %+v; it happened %d times, the last at %d", w, times[w.value], at[w.value])
		}
	}

	for _, w := range f.unknown {
		if times[w.value] > 1 {
			f.t.Fatalf("%+v happened %d times", w, times[w.value])
		}
	}

	for _, w := range f.refused {
		if times[w.value] > 0 {
			f.t.Fatalf("%+v was refused, and happened", w)
		}
	}
}
