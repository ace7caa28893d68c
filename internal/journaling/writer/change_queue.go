package writer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/journal"
)

const (
	// maxQueue bounds the changes that wait to be written, in bytes. While the disk is full,
	// further changes wait in the cluster's history.
	maxQueue = 64 << 20

	// maxTake bounds what is taken at once, in bytes: while it is written it is in memory twice.
	maxTake = 8 << 20
)

// changeQueue holds the records between the goroutine that reads the watch and the one that writes
// the journal.
type changeQueue struct {
	some chan struct{}                         // cap 1: there is something to take
	room chan struct{}                         // cap 1: there is room again
	wait func([]*journal.Record) time.Duration // how long records may wait before some has a signal; nil: not at all

	mu       sync.Mutex
	recs     []*journal.Record
	bytes    int
	shortest time.Duration // of the waits of recs
	due      *time.Timer   // signals some after that wait; nil: there was none yet
	err      error         // why the queue has ended
}

func newChangeQueue() *changeQueue {
	return &changeQueue{some: make(chan struct{}, 1), room: make(chan struct{}, 1)}
}

// put adds records once there is room.
func (q *changeQueue) put(ctx context.Context, recs []*journal.Record) error {
	for {
		q.mu.Lock()
		if q.bytes < maxQueue {
			break
		}
		q.mu.Unlock()
		select {
		case <-q.room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	var wait time.Duration
	if q.wait != nil {
		wait = q.wait(recs)
	}

	defer q.mu.Unlock()
	if len(q.recs) == 0 || wait < q.shortest {
		q.signalAfter(wait)
	}
	q.recs = append(q.recs, recs...)
	for _, r := range recs {
		q.bytes += sizeOf(r)
	}
	return nil
}

// signalAfter replaces the time at which some gets its signal. q.mu is held.
func (q *changeQueue) signalAfter(wait time.Duration) {
	q.shortest = wait
	switch {
	case wait == 0:
		wakeReader(q.some)
	case q.due == nil:
		q.due = time.AfterFunc(wait, func() { wakeReader(q.some) })
	default:
		q.due.Reset(wait)
	}
}

// changeBytes is what a change takes in memory beside its path and value, about.
const changeBytes = 200

// sizeOf returns about how many bytes of memory a record takes.
func sizeOf(r *journal.Record) (bytes int) {
	for _, c := range r.Changes {
		bytes += len(c.Path) + len(c.Value) + changeBytes
	}
	return bytes
}

// end closes the queue. take returns err after the last record.
func (q *changeQueue) end(err error) {
	q.mu.Lock()
	q.err = err
	q.mu.Unlock()
	wakeReader(q.some)
}

// take moves the waiting changes, up to maxTake, to buf, and reports whether there are more. If
// there are none, it returns the error that ended the queue.
func (q *changeQueue) take(buf []*journal.Record) (recs []*journal.Record, more bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.recs) == 0 {
		return buf[:0], false, q.err
	}

	n, bytes := 0, 0
	for n < len(q.recs) && (n == 0 || bytes < maxTake) {
		bytes += sizeOf(q.recs[n])
		n++
	}

	recs = append(buf[:0], q.recs[:n]...)
	q.recs = slices.Delete(q.recs, 0, n)
	q.bytes -= bytes
	if q.due != nil {
		q.due.Stop() // its signal would cut the wait of the next records short
	}
	wakeReader(q.room)
	more = len(q.recs) > 0
	if more || q.err != nil {
		wakeReader(q.some) // to come again, or to be told of it
	}
	return recs, more, nil
}

// wakeReader sends a signal on a channel of capacity 1, unless one is waiting there already.
func wakeReader(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// readWatch reads the events of a watch, and puts them into a queue as records, until the watch
// ends.
func (f *follower) readWatch(ctx context.Context, w *client.Watch, q *changeQueue) error {
	var g grouper
	filter := f.newRenewalFilter(ctx)
	if filter != nil {
		filter.learnFormat() // now, because the node may be gone when its first renewal arrives
	}
	var events []client.Event
	for {
		clear(events) // their values may be large
		var err error
		if events, err = w.NextBatch(events[:0]); err != nil {
			return err
		}
		recs := filter.dropRenewals(g.groupEvents(events, f.wall.Time()))
		f.precedence.noteArriving(len(g.partial.GetChanges()))
		if len(recs) == 0 {
			continue
		}
		f.received.Store(recs[len(recs)-1].Rev)
		if !isRoutine(recs) {
			f.receivedWrite.Store(recs[len(recs)-1].Rev)
		}
		if err := q.put(ctx, recs); err != nil {
			return err
		}
	}
}

// grouper makes one record of all changes that have the same revision.
type grouper struct {
	recs    []*journal.Record
	partial *journal.Record // of a revision more changes of which are to come
}

// groupEvents returns the complete records. They are valid until the next call.
func (g *grouper) groupEvents(events []client.Event, heard time.Time) []*journal.Record {
	g.recs = g.recs[:0]
	changes := make([]journal.Change, len(events))
	for i := range events {
		ev := &events[i]
		if g.partial == nil {
			g.partial = &journal.Record{Rev: ev.Rev, Time: heard.UnixNano()}
		}
		changes[i] = journal.Change{
			Path:    ev.Path,
			Value:   ev.Value,
			Del:     ev.Del,
			Fields:  ev.Fields,
			Created: ev.Created,
			Writes:  ev.Writes,
		}
		g.partial.Changes = append(g.partial.Changes, &changes[i])
		if !ev.More {
			g.recs = append(g.recs, g.partial)
			g.partial = nil
		}
	}
	return g.recs
}
