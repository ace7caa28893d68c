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

	// maxTake limits the bytes that take returns at once, because a batch is in memory twice while it is
	// written.
	maxTake = 8 << 20
)

// changeQueue holds the records between the goroutine that reads the watch and the one that writes
// the journal.
type changeQueue struct {
	some chan struct{} // signals that records are due; capacity 1
	room chan struct{} // signals that the queue has room again; capacity 1
	// wait returns how long new records may stay queued before the committer is woken. If wait is nil,
	// the committer is woken at once.
	wait func([]*journal.Record) time.Duration

	mu       sync.Mutex
	recs     []*journal.Record
	bytes    int
	shortest time.Duration // the shortest allowed wait among the queued records
	due      *time.Timer   // wakes the committer after the shortest wait; created on first use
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

// signalAfter schedules the signal on q.some, which wakes the committer. The caller holds q.mu.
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

// changeBytes is the approximate memory that a change takes in addition to its path and value.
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
		q.due.Stop() // A leftover signal would commit the next records too early.
	}
	wakeReader(q.room)
	more = len(q.recs) > 0
	if more || q.err != nil {
		wakeReader(q.some) // The committer has to return for more records, or for the error.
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
func (f *tailer) readWatch(ctx context.Context, w *client.Watch, q *changeQueue) error {
	var g grouper
	filter := f.newRenewalFilter(ctx)
	if filter != nil {
		filter.learnFormat() // Ask now: the node may be gone when the first renewal is handled.
	}
	var events []client.Event
	for {
		clear(events) // Release the old values, which may be large.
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
	partial *journal.Record // the record of a revision whose changes have not all arrived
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
