package nodesim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// marked is a write of markFile, and a time at which that was the file's latest write.
type marked struct {
	rev int64
	at  time.Time
}

const markFile = "/sim/mark"

// markMargin is the time between a mark's write and its time, and between that and the next step.
// It is longer than a healthy journal or node takes to hear of a write.
const markMargin = 500 * time.Millisecond

func (w *world) mark() error {
	rev, err := w.write(markFile, strconv.Itoa(len(w.marks)))
	time.Sleep(markMargin)
	w.marks = append(w.marks, marked{rev, time.Now()})
	time.Sleep(markMargin)
	return err
}

// expectTimes reads markFile at the time of each mark, at the node on a host. The node may say that
// it is too late.
func (w *world) expectTimes(h *host) error {
	if w.timesSpoiled {
		return nil
	}
	for _, m := range w.marks {
		var rev int64
		err := w.ask(h, func(ctx context.Context, c *client.Client) error {
			at, err := c.RevAt(ctx, m.at)
			if err == nil {
				_, rev, err = c.Get(ctx, markFile, client.Past(at))
			}
			return err
		})
		switch {
		case errors.Is(err, client.ErrTooLate):
		case err != nil:
			return err
		case rev != m.rev:
			return fmt.Errorf("%c has the wrong state for the time %.3f: the mark of revision %d; want %d",
				h.name, m.at.Sub(w.began).Seconds(), rev, m.rev)
		}
	}
	return nil
}

// expectWatch watches from the revision of the latest mark, and expects the write of that mark.
func (w *world) expectWatch() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTime)
	defer cancel()
	want := w.marks[len(w.marks)-1].rev
	ev, err := w.admin.Wait(ctx, markFile, want)
	if err != nil || ev.Rev != want {
		return fmt.Errorf("a watch does not continue: it returns revision %d and %v; want %d", ev.Rev, err, want)
	}
	return nil
}

// pastRead is the answer to a read of the load's files at an old revision.
type pastRead struct {
	host  rune
	rev   int64
	files tree
}

// readAt reads the files of the load at a revision, and notes the answer. The node need not have
// that revision.
func (w *world) readAt(h *host, rev int64) {
	_ = w.ask(h, func(ctx context.Context, c *client.Client) error {
		files, err := readTree(ctx, c, consistency.Tree+"**", client.Past(rev))
		if err == nil {
			w.seen.past = append(w.seen.past, pastRead{h.name, rev, files})
		}
		return err
	})
}

// readPast reads at the revisions of some durable writes, which no recovery drops.
func (w *world) readPast(h *host) {
	w.takeOps()
	var revs []int64
	for _, o := range w.seen.ops {
		if o.Verb != consistency.Get && o.Out == consistency.Done && o.Durable && o.At > 0 {
			revs = append(revs, o.At)
		}
	}
	for range min(len(revs), 3) {
		w.readAt(h, revs[w.rand.IntN(len(revs))])
	}
}

// readDropped reads at revisions that recoveries have dropped.
func (w *world) readDropped(h *host) error {
	if err := w.readRollbacks(); err != nil {
		return err
	}
	for _, r := range w.seen.rollbacks {
		w.readQueue(h, r)
		for later := int64(1); later <= 1024; later *= 2 {
			w.readAt(h, r.LastKept()+later)
		}
	}
	return nil
}

// readRollbacks reads which revisions the recoveries have dropped.
func (w *world) readRollbacks() error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		text, _, err := c.Get(ctx, ctl.Lost)
		if err == nil {
			w.seen.rollbacks, err = consistency.ParseRollbacks(string(text))
		}
		return err
	})
}

// checkPast finds reads of old revisions that show a write which is later or was dropped, that miss
// an acknowledged write, or that differ from another read of the same revision. ops has no writes
// that were dropped.
func checkPast(reads []pastRead, ops []consistency.Op, list []consistency.Rollback) (wrong consistency.Problems) {
	first := make(map[int64]pastRead)
	for _, r := range reads {
		if other, ok := first[r.rev]; !ok {
			first[r.rev] = r
		} else if !maps.Equal(r.files, other.files) {
			wrong.Add("revision %d has other files at %c than at %c", r.rev, r.host, other.host)
		}

		for _, f := range r.files {
			if f.Rev > r.rev || consistency.IsLost(list, f.Rev) {
				wrong.Add("revision %d at %c shows a write that is later or was dropped: %+v", r.rev, r.host, f)
			}
		}
		for _, o := range ops {
			if f, there := r.files[o.Path]; contradicts(o, r.rev, f, there) {
				wrong.Add("revision %d at %c has %+v, which contradicts %v", r.rev, r.host, f, o)
			}
		}
	}
	return wrong
}

// contradicts reports whether an operation shows that its file was not f at a revision.
func contradicts(o consistency.Op, rev int64, f consistency.Change, there bool) bool {
	switch {
	case o.Verb == consistency.Get || o.Out != consistency.Done || o.At > rev:
		return false
	case o.Verb == consistency.Del:
		return there && f.Rev < o.At
	case !there: // it may have been deleted later
		return o.At == rev
	}
	return f.Rev < o.At || f.Rev == o.At && f.Value != o.Value
}
