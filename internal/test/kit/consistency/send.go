package consistency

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

// mix says how many of a hundred operations have each verb.
var mix = [verbs]int{Get: 45, Cas: 25, Set: 20, Del: 10}

// Drawer draws the operations of one client.
type Drawer struct {
	id   int
	rand *rand.Rand
	seen map[string]int64 // the latest revision that it knows, by file
	sent int              // SETs drawn so far
}

// NewDrawer returns the Drawer of a client. Each client needs an id of its own.
func NewDrawer(seed uint64, id int) *Drawer {
	return &Drawer{id: id, rand: rand.New(rand.NewPCG(seed, uint64(id))), seen: make(map[string]int64)}
}

// Do draws an operation on a file of a keyring, and waits for its result. now is the clock of the
// history. The operation is added to ops, unless it certainly changed nothing and returned nothing.
func (d *Drawer) Do(
	ctx context.Context, one *client.Client, keys *Keyring, now func() time.Duration, ops *Notes[Op],
) error {
	i := d.rand.IntN(ringSize)
	o := d.drawOperation(keys.nextFile(i))
	o.Node = one.Addr()

	o.Call = now()
	err := sendOperation(ctx, one, &o)
	o.Returns = now()
	if !setOutcome(&o, err) {
		return err
	}
	if o.Out == Unknown {
		keys.countUnknown(i)
	}
	if len(d.seen) > 4*ringSize {
		clear(d.seen) // most of these files are retired
	}
	if o.Out == Done && o.Verb != Del { // the model knows only revisions that the file has had
		d.seen[o.Path] = o.At
	}
	ops.Add(o)
	return err
}

// drawOperation returns a random operation on a file.
func (d *Drawer) drawOperation(path string) Op {
	o := Op{Client: d.id, Path: path, Rev: client.Clobber}
	n := d.rand.IntN(100)
	for n >= mix[o.Verb] {
		n -= mix[o.Verb]
		o.Verb++
	}

	if o.Verb == Cas || o.Verb == Del && d.rand.IntN(2) == 0 {
		o.Rev = d.seen[path] // Missing, if it never saw the file
	}
	o.txn = (o.Verb == Cas || o.Verb == Del) && d.rand.IntN(4) == 0
	if o.Verb == Cas || o.Verb == Set {
		o.Value = fmt.Sprintf("%d.%d", d.id, d.sent)
		o.lasting = d.rand.IntN(4) == 0
		d.sent++
	}
	return o
}

// sendOperation does an operation. Each write that is done has a revision, also a DEL. A quarter of
// the workers write durably.
func sendOperation(ctx context.Context, one *client.Client, o *Op) (err error) {
	if o.Verb == Get {
		var value []byte
		value, o.At, err = one.Get(ctx, o.Path)
		o.Value = string(value)
		return err
	}
	if o.Durable = o.Client%4 == 0; o.Durable {
		one = one.Durable()
	}

	switch {
	case o.txn:
		o.At, err = one.Commit(ctx, newTxn(o))
	case o.Verb == Del:
		o.At, err = one.Commit(ctx, new(client.Txn).Del(o.Path, o.Rev))
	case o.lasting:
		o.At, err = one.Commit(ctx, newSet(o, o.Rev))
	default:
		o.At, err = one.Set(ctx, o.Path, o.Rev, []byte(o.Value))
	}
	return err
}

// newSet returns a transaction that does a SET with the revision rev.
func newSet(o *Op, rev int64) *client.Txn {
	t := new(client.Txn).Set(o.Path, rev, []byte(o.Value))
	if o.lasting {
		t.Set(ctl.Links+o.Path, client.Clobber, ctl.FormatLifetime(ctl.MaxLifetime))
	}
	return t
}

// newTxn returns the steps of a transaction that mean the same as a cas or del.
func newTxn(o *Op) *client.Txn {
	dir, name := path.Split(o.Path)
	file := client.Range{Dir: path.Clean(dir), From: name, To: name + "%"} // no name can stand between them
	t := new(client.Txn)
	if o.Verb == Cas {
		t = newSet(o, client.Clobber)
	}
	if o.Rev > client.Missing {
		t.Check(o.Path, client.Clobber)
	}
	if o.Verb == Del {
		return t.DelRange(file, o.Rev)
	}
	if len(o.Value)%2 == 0 {
		return t.Compare(o.Path, client.Revision, client.Greater|client.Not, o.Rev)
	}
	return t.CompareRange(file, client.Revision, client.Less|client.Equal, o.Rev)
}

// setOutcome derives the outcome of an operation from its error. It returns false if the operation
// certainly changed nothing and returned nothing.
func setOutcome(o *Op, err error) bool {
	switch {
	case err == nil:
		o.Out = Done
	case o.Verb == Get, errors.Is(err, client.ErrOtherCluster): // the latter was not sent
		return false
	case errors.Is(err, client.ErrRevMismatch):
		o.Out = Refused
	case errors.Is(err, client.ErrOutcomeUnknown):
		o.Out, o.At, o.Returns = Unknown, 0, Never
	default:
		return false
	}
	return true
}
