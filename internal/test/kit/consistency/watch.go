package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// Change is an event of a watch, or a file.
type Change struct {
	Rev   int64
	Path  string
	Value string
	Del   bool
}

// Record is what a watcher received without a gap, in order of arrival.
type Record struct {
	Name    string
	From    int64 // the first revision that it asked for
	UpTo    int64 // the last revision before a gap that was reported to it; 0: no gap
	Changes []Change
}

// covers reports whether the watcher should have received a revision.
func (r *Record) covers(rev int64) bool { return rev >= r.From && (r.UpTo == 0 || rev <= r.UpTo) }

// Watcher watches the files of the load from a revision on, and records what it receives. After
// each gap that is reported to it, it continues with a new record.
type Watcher struct {
	Name string
	One  *client.Client

	mu      sync.Mutex
	records []Record
	next    int64 // the lowest revision that may come next
	err     error // why it ended
}

// Run records changes until the context ends, or an error occurs that a program need not expect.
func (w *Watcher) Run(ctx context.Context) {
	for wait.Sleep(ctx, 20*time.Millisecond) {
		rev, err := w.One.Rev(ctx)
		if errors.Is(err, client.ErrNoQuorum) {
			continue
		}
		if err == nil {
			w.mu.Lock()
			w.records = append(w.records, Record{Name: w.Name, From: rev + 1})
			w.next = rev + 1
			w.mu.Unlock()
			err = w.follow(ctx, rev+1)
		}

		w.mu.Lock()
		if !errors.Is(err, client.ErrTooLate) {
			w.err = err
			w.mu.Unlock()
			return
		}
		w.records[len(w.records)-1].UpTo = w.next - 1
		w.mu.Unlock()
	}
}

func (w *Watcher) follow(ctx context.Context, from int64) error {
	watch, err := w.One.Watch(ctx, Tree+"**", from)
	if err != nil {
		return err
	}
	defer watch.Close()

	for {
		ev, err := watch.Next()
		if err != nil {
			return err
		}
		w.mu.Lock()
		w.next = ev.Rev + 1
		last := &w.records[len(w.records)-1]
		last.Changes = append(last.Changes, Change{Rev: ev.Rev, Path: ev.Path, Value: string(ev.Value), Del: ev.Del})
		w.mu.Unlock()
	}
}

// TakeRecords waits until the watcher has received all changes up to a revision, at which there
// must be one. It returns them, and forgets them.
func (w *Watcher) TakeRecords(ctx context.Context, upTo int64) (list []Record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.next <= upTo && w.err == nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s is at revision %d, and should be at %d: %w", w.Name, w.next-1, upTo, ctx.Err())
		}
		w.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
		w.mu.Lock()
	}

	if w.err != nil {
		return nil, fmt.Errorf("%s ended: %w", w.Name, w.err)
	}
	for i := range w.records {
		r := &w.records[i]
		n := slices.IndexFunc(r.Changes, func(c Change) bool { return c.Rev > upTo })
		if n < 0 {
			n = len(r.Changes)
		}
		taken := *r
		taken.Changes = r.Changes[:n:n]
		list = append(list, taken)
		r.From, r.Changes = max(r.From, upTo+1), slices.Clone(r.Changes[n:])
	}
	w.records = slices.DeleteFunc(w.records, func(r Record) bool { return r.UpTo > 0 && r.UpTo <= upTo })
	return list, nil
}

// Place is where a change stands in the log.
type Place struct {
	Rev  int64
	Path string
}

// CheckRecords returns all changes that watchers received. It also finds changes that came out of
// order or twice, watchers that received different changes of the same file, and watchers that
// missed one.
func CheckRecords(records []Record) (all map[Place]Change, wrong Problems) {
	all = make(map[Place]Change)
	received := make([]map[Place]bool, len(records))
	for i, r := range records {
		received[i] = make(map[Place]bool)
		last := int64(0)
		for _, c := range r.Changes {
			at := Place{c.Rev, c.Path}
			if c.Rev < last || received[i][at] {
				wrong.Add("%s: revision %d of %s came after %d", r.Name, c.Rev, c.Path, last)
			}
			if old, known := all[at]; known && old != c {
				wrong.Add("%s received %+v, and another watcher %+v", r.Name, c, old)
			}
			last, received[i][at], all[at] = c.Rev, true, c
		}
	}

	for i, r := range records {
		for at, c := range all {
			if r.covers(at.Rev) && !received[i][at] {
				wrong.Add("%s missed %+v", r.Name, c)
			}
		}
	}
	return all, wrong
}

// CheckWrites compares the answers that writers got with the changes that watchers received. Every
// acknowledged SET is there at its revision if a watcher should have received that, one of unknown
// outcome is there at most once, and a refused one never.
func CheckWrites(ops []Op, records []Record, all map[Place]Change) (wrong Problems) {
	times := make(map[string]int) // by value, since every value is unique
	for _, c := range all {
		if !c.Del {
			times[c.Value]++
		}
	}

	for _, o := range ops {
		if o.Verb != Cas && o.Verb != Set {
			continue
		}
		covered := slices.ContainsFunc(records, func(r Record) bool { return r.covers(o.At) })
		switch n := times[o.Value]; {
		case o.Out == Done && covered && all[Place{o.At, o.Path}] != Change{Rev: o.At, Path: o.Path, Value: o.Value}:
			wrong.Add("lost: %v", o)
		case n > 1:
			wrong.Add("it happened %d times: %v", n, o)
		case o.Out == Refused && n > 0:
			wrong.Add("it happened though it was refused: %v", o)
		}
	}
	return wrong
}
