package journal

import (
	"cmp"
	"errors"

	"github.com/ha/doozer/store"
)

// This file reads, checks and copies the records of a replay on a goroutine of its own. That is
// more than half of the work, and needs no store.

// replayStep is one change of a record, or the whole first record of a recovered cluster.
type replayStep struct {
	change    store.Change
	successor *Record // a recovered cluster's first record; if set, change is unused
	ends      int64   // the record's revision if this step is the record's last, and otherwise 0
}

// The limits of what is read ahead. A batch ends with the step that reaches one of its limits.
const (
	batchSteps = 512
	batchBytes = 256 << 10
	maxBatches = 32
)

// readAhead decodes records on its own goroutine, and passes their changes to the replay in batches.
type readAhead struct {
	// batches carries the steps to the replay, and is closed at the end. A batch is valid until the next
	// one is received.
	batches chan []replayStep
	err     error // the reader's error; valid once batches is closed
	stopped chan struct{}

	batch []replayStep // the steps that have not been sent yet
	bytes int          // the size of batch in bytes

	// memory is a ring of reusable buffers. It has one for each batch in the channel, one for the batch
	// being replayed, and one for the batch being filled.
	memory [maxBatches + 2][]replayStep
	turn   int
}

var errStopped = errors.New("the replay has ended")

// beginReadAhead calls read on another goroutine. read passes each record to add, which keeps
// nothing of it. The caller has to call stop.
func beginReadAhead(read func(add func(*Record) error) error) *readAhead {
	r := &readAhead{batches: make(chan []replayStep, maxBatches), stopped: make(chan struct{})}
	go func() {
		defer close(r.batches)
		err := read(r.addRecord)
		r.err = cmp.Or(err, r.sendBatch()) // send the last batch even after an error, so it is replayed
	}()
	return r
}

// stop ends the reading goroutine, and waits for it.
func (r *readAhead) stop() {
	close(r.stopped)
	for range r.batches {
	}
}

func (r *readAhead) addRecord(rec *Record) error {
	if rec.Id != "" {
		msg, err := rec.MarshalVT()
		own := new(Record)
		if err = cmp.Or(err, own.UnmarshalVT(msg)); err != nil {
			return err
		}
		return r.addStep(replayStep{successor: own, ends: rec.Rev}, len(msg))
	}

	for i, c := range rec.Changes {
		more := i+1 < len(rec.Changes)
		s := replayStep{change: store.NewChange(&store.Event{
			Seqn: cmp.Or(c.Rev, rec.Rev), Path: c.Path, Value: c.Value, Del: c.Del, More: more,
			Fields: c.Fields, Created: c.Created, Writes: c.Writes,
		})}
		if !more {
			s.ends = rec.Rev
		}
		if err := r.addStep(s, len(c.Path)+len(c.Value)); err != nil {
			return err
		}
	}
	return nil
}

func (r *readAhead) addStep(s replayStep, bytes int) error {
	r.batch, r.bytes = append(r.batch, s), r.bytes+bytes
	if len(r.batch) < batchSteps && r.bytes < batchBytes {
		return nil
	}
	return r.sendBatch()
}

// sendBatch passes the batch to the replay. Error: errStopped.
func (r *readAhead) sendBatch() error {
	select {
	case <-r.stopped:
		return errStopped
	default:
		r.batches <- r.batch // cannot block forever, since stop drains the channel
		r.memory[r.turn], r.turn = r.batch, (r.turn+1)%len(r.memory)
		r.batch, r.bytes = r.memory[r.turn][:0], 0
		return nil
	}
}
