package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// pace is the time between two operations of a worker.
const pace = 4 * time.Millisecond

// mix says how many of a hundred operations have each verb.
var mix = [verbs]int{get: 45, cas: 25, set: 20, del: 10}

// worker uses the files of the keyring, and records what it sees.
type worker struct {
	*campaign
	id   int
	rand *rand.Rand
	seen map[string]int64 // the latest revision that it knows, by file
	sent int              // SETs sent so far
}

// newWorker returns a worker with the next id.
func (c *campaign) newWorker() *worker {
	id := c.workers
	c.workers++
	return &worker{campaign: c, id: id, rand: rand.New(rand.NewPCG(c.seed, uint64(id))), seen: make(map[string]int64)}
}

// doOperation does one operation and waits for its result, so it may outlast the load by opTime.
func (w *worker) doOperation(one *client.Client) error {
	w.checking.RLock()
	defer w.checking.RUnlock()
	i := w.rand.IntN(ringSize)
	o := w.drawOperation(w.keys.nextFile(i))
	o.node = one.Addr()
	ctx, cancel := context.WithTimeout(context.Background(), opTime)
	defer cancel()

	o.call = w.now()
	err := sendOperation(ctx, one, &o)
	o.returns = w.now()
	if !setOutcome(&o, err) {
		return err
	}
	if o.out == unknown {
		w.keys.countUnknown(i)
	}
	if len(w.seen) > 4*ringSize {
		clear(w.seen) // most of these files are retired
	}
	if o.out == done {
		w.seen[o.path] = o.at
	}
	w.ops.add(o)
	return err
}

// drawOperation returns a random operation on a file.
func (w *worker) drawOperation(path string) op {
	o := op{client: w.id, path: path, rev: client.Clobber}
	n := w.rand.IntN(100)
	for n >= mix[o.verb] {
		n -= mix[o.verb]
		o.verb++
	}

	if o.verb == cas || o.verb == del && w.rand.IntN(2) == 0 {
		o.rev = w.seen[path] // Missing, if it never saw the file
	}
	o.txn = (o.verb == cas || o.verb == del) && w.rand.IntN(4) == 0
	if o.verb == cas || o.verb == set {
		o.value = fmt.Sprintf("%d.%d", w.id, w.sent)
		o.lasting = w.rand.IntN(4) == 0
		w.sent++
	}
	return o
}

// sendOperation does an operation. Each write that is done has a revision, also a DEL. A quarter of
// the workers write durably.
func sendOperation(ctx context.Context, one *client.Client, o *op) (err error) {
	if o.verb == get {
		var value []byte
		value, o.at, err = one.Get(ctx, o.path)
		o.value = string(value)
		return err
	}
	if o.durable = o.client%4 == 0; o.durable {
		one = one.Durable()
	}

	switch {
	case o.txn:
		o.at, err = one.Commit(ctx, newTxn(o))
	case o.verb == del:
		o.at, err = one.Commit(ctx, new(client.Txn).Del(o.path, o.rev))
	case o.lasting:
		o.at, err = one.Commit(ctx, newSet(o, o.rev))
	default:
		o.at, err = one.Set(ctx, o.path, o.rev, []byte(o.value))
	}
	return err
}

// newSet returns a transaction that does a SET if the file is not newer than rev.
func newSet(o *op, rev int64) *client.Txn {
	t := new(client.Txn).Set(o.path, rev, []byte(o.value))
	if o.lasting {
		t.Set(ctl.Links+o.path, client.Clobber, ctl.FormatLifetime(ctl.MaxLifetime))
	}
	return t
}

// newTxn returns the steps of a transaction that mean the same as a cas or del.
func newTxn(o *op) *client.Txn {
	dir, name := path.Split(o.path)
	file := client.Range{Dir: path.Clean(dir), From: name, To: name + "%"} // no name can stand between them
	if o.verb == del {
		return new(client.Txn).DelRange(file, o.rev)
	}
	t := newSet(o, client.Clobber)
	if len(o.value)%2 == 0 {
		return t.Compare(o.path, client.Revision, client.Greater|client.Not, o.rev)
	}
	return t.CompareRange(file, client.Revision, client.Less|client.Equal, o.rev)
}

// setOutcome derives the outcome of an operation from its error. It returns false if the operation
// certainly changed nothing and returned nothing.
func setOutcome(o *op, err error) bool {
	switch {
	case err == nil:
		o.out = done
	case o.verb == get, errors.Is(err, client.ErrOtherCluster): // the latter was not sent
		return false
	case errors.Is(err, client.ErrRevMismatch):
		o.out = refused
	case errors.Is(err, client.ErrOutcomeUnknown):
		o.out, o.at, o.returns = unknown, 0, never
	default:
		return false
	}
	return true
}
