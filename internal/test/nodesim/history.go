package nodesim

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// expectHistory watches from the first mark at the node on a host. It expects the write of each
// mark with its time, and the state that it made.
func (w *world) expectHistory(h *host) error {
	err := w.ask(h, func(ctx context.Context, c *client.Client) error {
		watch, err := c.Watch(ctx, markFile, w.marks[0].rev)
		if err != nil {
			return err
		}
		defer watch.Close()

		for i, m := range w.marks {
			ev, err := watch.Next()
			if err != nil {
				return err
			}
			value, _, err := c.Get(ctx, markFile, client.At(m.rev))
			if err != nil {
				return err
			}
			want := strconv.Itoa(i)
			if ev.Rev != m.rev || string(ev.Value) != want || string(value) != want || ev.Time.IsZero() {
				return fmt.Errorf("mark %d of revision %d is %+v, and is read as %q", i, m.rev, ev, value)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%c lacks the history: %w", h.name, err)
	}
	return nil
}

// collectHistories notes the changes of the load's files that each node has in its history, up to a
// revision at which there is one.
func (w *world) collectHistories(last int64) error {
	for _, name := range w.layout.withNodes() {
		err := w.ask(w.hosts[name], func(ctx context.Context, c *client.Client) error {
			r := consistency.Record{Name: fmt.Sprintf("the history of %c", name), From: 1, UpTo: last}
			for {
				err := readHistory(ctx, c, &r)
				first, ok := client.FirstKept(err)
				if !ok || first <= r.From {
					w.seen.histories = append(w.seen.histories, r)
					return err
				}
				if r.From, r.Changes = first, nil; first > last { // the node has copied the tree since
					return nil
				}
			}
		})
		if err != nil {
			return fmt.Errorf("reading the history of %c: %w", name, err)
		}
	}
	return nil
}

// readHistory adds the changes that a record covers to it.
func readHistory(ctx context.Context, c *client.Client, r *consistency.Record) error {
	watch, err := c.Watch(ctx, consistency.Tree+"**", r.From)
	if err != nil {
		return err
	}
	defer watch.Close()

	for {
		ev, err := watch.Next()
		if err != nil {
			return err
		}
		if ev.Rev > r.UpTo {
			return errors.New("it lacks the last write")
		}
		r.Changes = append(r.Changes,
			consistency.Change{Rev: ev.Rev, Path: ev.Path, Value: string(ev.Value), Del: ev.Del})
		if ev.Rev == r.UpTo {
			return nil
		}
	}
}

// checkHistories finds changes in the histories that a recovery has dropped. Otherwise these are
// checked as watches.
func (o *observed) checkHistories() (wrong consistency.Problems) {
	for _, r := range o.histories {
		for _, c := range r.Changes {
			if consistency.IsLost(o.rollbacks, c.Rev) {
				wrong.Add("%s has a change that was dropped: %+v", r.Name, c)
			}
		}
	}
	return wrong
}
