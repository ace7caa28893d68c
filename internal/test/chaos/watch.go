package main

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

// change is an event of a watch, or a file.
type change struct {
	rev   int64
	path  string
	value string
	del   bool
}

// record is what a watcher received without a gap, in order of arrival.
type record struct {
	name    string
	from    int64 // the first revision that it asked for
	upTo    int64 // the last revision before a gap that was reported to it; 0: no gap
	changes []change
}

// covers reports whether the watcher should have received a revision.
func (r *record) covers(rev int64) bool { return rev >= r.from && (r.upTo == 0 || rev <= r.upTo) }

// watcher watches the files of the load from a revision on, and records what it receives. After
// each gap that is reported to it, it continues with a new record.
type watcher struct {
	name string
	one  *client.Client

	mu      sync.Mutex
	records []record
	next    int64 // the lowest revision that may come next
	err     error // why it ended
}

// run records changes until the context ends, or an error occurs that a program need not expect.
func (w *watcher) run(ctx context.Context) {
	for wait.Sleep(ctx, 20*time.Millisecond) {
		rev, err := w.one.Rev(ctx)
		if errors.Is(err, client.ErrNoQuorum) {
			continue
		}
		if err == nil {
			w.mu.Lock()
			w.records = append(w.records, record{name: w.name, from: rev + 1})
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
		w.records[len(w.records)-1].upTo = w.next - 1
		w.mu.Unlock()
	}
}

func (w *watcher) follow(ctx context.Context, from int64) error {
	watch, err := w.one.Watch(ctx, tree+"**", from)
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
		last.changes = append(last.changes, change{rev: ev.Rev, path: ev.Path, value: string(ev.Value), del: ev.Del})
		w.mu.Unlock()
	}
}

// takeRecords waits until the watcher has received all changes up to a revision, at which there
// must be one. It returns them, and forgets them.
func (w *watcher) takeRecords(ctx context.Context, upTo int64) (list []record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.next <= upTo && w.err == nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s is at revision %d, and should be at %d: %w", w.name, w.next-1, upTo, ctx.Err())
		}
		w.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
		w.mu.Lock()
	}

	if w.err != nil {
		return nil, fmt.Errorf("%s ended: %w", w.name, w.err)
	}
	for i := range w.records {
		r := &w.records[i]
		n := slices.IndexFunc(r.changes, func(c change) bool { return c.rev > upTo })
		if n < 0 {
			n = len(r.changes)
		}
		taken := *r
		taken.changes = r.changes[:n:n]
		list = append(list, taken)
		r.from, r.changes = max(r.from, upTo+1), slices.Clone(r.changes[n:])
	}
	w.records = slices.DeleteFunc(w.records, func(r record) bool { return r.upTo > 0 && r.upTo <= upTo })
	return list, nil
}

// place is where a change stands in the log.
type place struct {
	rev  int64
	path string
}

// checkRecords returns all changes that watchers received. It also finds changes that came out of
// order or twice, watchers that received different changes of the same file, and watchers that
// missed one.
func checkRecords(records []record) (all map[place]change, wrong problems) {
	all = make(map[place]change)
	received := make([]map[place]bool, len(records))
	for i, r := range records {
		received[i] = make(map[place]bool)
		last := int64(0)
		for _, c := range r.changes {
			at := place{c.rev, c.path}
			if c.rev < last || received[i][at] {
				wrong.add("%s: revision %d of %s came after %d", r.name, c.rev, c.path, last)
			}
			if old, known := all[at]; known && old != c {
				wrong.add("%s received %+v, and another watcher %+v", r.name, c, old)
			}
			last, received[i][at], all[at] = c.rev, true, c
		}
	}

	for i, r := range records {
		for at, c := range all {
			if r.covers(at.rev) && !received[i][at] {
				wrong.add("%s missed %+v", r.name, c)
			}
		}
	}
	return all, wrong
}

// checkWrites compares the answers that writers got with the changes that watchers received. Every
// acknowledged SET is there at its revision if a watcher should have received that, one of unknown
// outcome is there at most once, and a refused one never.
func checkWrites(ops []op, records []record, all map[place]change) (wrong problems) {
	times := make(map[string]int) // by value, since every value is unique
	for _, c := range all {
		if !c.del {
			times[c.value]++
		}
	}

	for _, o := range ops {
		if o.verb != cas && o.verb != set {
			continue
		}
		covered := slices.ContainsFunc(records, func(r record) bool { return r.covers(o.at) })
		switch n := times[o.value]; {
		case o.out == done && covered && all[place{o.at, o.path}] != change{rev: o.at, path: o.path, value: o.value}:
			wrong.add("lost: %v", o)
		case n > 1:
			wrong.add("it happened %d times: %v", n, o)
		case o.out == refused && n > 0:
			wrong.add("it happened though it was refused: %v", o)
		}
	}
	return wrong
}
