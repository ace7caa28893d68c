// Package reads puts the reads of etcd's clients through the admission of expensive reads: see api.Turn.
//
// The size of a range is unknown until it has been read. So a read starts at once, and reserves memory for each
// key before it keeps it. It never waits while it holds memory. If its reservation cannot grow, it drops all that it
// has, waits for a turn of the estimated size, and starts again: see [Build]. Reads that each hold a part therefore
// cannot block each other, and a read that is alone makes the same requests as it would without a limit.
//
//	memory of a read    how it is paid
//	up to FreeBytes     by the charge of its call
//	up to smallBytes    as a buffer of its connection, unless the user is throttled
//	more                by a turn
//
// A response keeps its part of the reservation until it has been sent: see [Hold].
package reads

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/internal/sys/intake"
)

const (
	// FreeBytes is the memory that a call may take without a reservation.
	FreeBytes = 16 << 10
	// smallBytes is the most that a read takes without a turn. It has room for the queue of a lock with 1,000 waiters.
	smallBytes = 1 << 20

	// keyBytes is the memory of a key without its name and value: a client.File in a slice that doubles, and a
	// KeyValue. The name and the value count twice, since gRPC encodes a copy.
	keyBytes = 400
)

// ErrNoRoom ends one attempt of a Build.
var ErrNoRoom = errors.New("the read has to wait for memory")

// ErrTooLarge refuses a transaction whose ranges could otherwise multiply the largest possible response.
var ErrTooLarge = status.Error(codes.ResourceExhausted,
	"the ranges of the transaction exceed the gateway's memory: read them one by one")

// Read is the memory of one call, or of a part of a stream. A nil Read has no limit. One goroutine at a time may build
// with it, and any may call Hold.
type Read struct {
	conn   *Conn
	whole  *Read // the stream of which this is a part, or nil
	weight int   // the multiple of the usual memory that this client's responses take

	mu      sync.Mutex
	room    *reservation // nil while nothing is reserved
	lender  *Read        // the part whose response the stream is sending, or nil
	attempt attempt
}

// attempt is the memory that one attempt of a Build has needed so far. No field includes Read.weight.
type attempt struct {
	isOpen  bool
	isTxn   bool  // see LimitRanges
	refusal error // ErrNoRoom, ErrTooLarge or nil

	used    int
	keys    int // the keys in used
	largest int // the part of used that the largest range takes
	expects int // the estimate for the ranges that were refused
}

// With returns a context whose searches are charged to r during a Build.
func With(ctx context.Context, r *Read) context.Context { return intake.With(ctx, r) }

// Of returns the Read of a call, or nil.
func Of(ctx context.Context) *Read {
	r, _ := intake.Of(ctx).(*Read)
	return r
}

// Part returns a Read for one of the responses that a stream builds at the same time.
func (r *Read) Part() *Read {
	if r == nil {
		return nil
	}
	return &Read{conn: r.conn, whole: r, weight: r.weight}
}

// Build calls build until the memory for its result is reserved. build must be repeatable, and must keep nothing of an
// attempt that fails with ErrNoRoom. The memory stays reserved until End, and a further Build reuses it. So the result
// of the previous one must have been dropped or sent.
func Build[T any](ctx context.Context, r *Read, build func() (T, error)) (T, error) {
	if r == nil {
		return build()
	}
	for {
		r.swapAttempt(attempt{isOpen: true})
		result, err := build()
		a := r.swapAttempt(attempt{})
		if !errors.Is(err, ErrNoRoom) {
			r.built(a.used)
			return result, err
		}
		// A few large values can inflate the estimate, and no user's share exceeds a quarter of the memory.
		if err := r.AwaitTurn(ctx, a.used+max(a.used/2, min(a.expects, r.conn.most/2))); err != nil {
			var none T
			return none, err
		}
	}
}

func (r *Read) swapAttempt(next attempt) (previous attempt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	previous, r.attempt = r.attempt, next
	return previous
}

// NewMeter implements intake.Limit.
func (r *Read) NewMeter() intake.Meter {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.attempt.isOpen {
		return nil
	}
	ofRange := 0
	return func(files, bytes int) error {
		ofRange += memoryOf(files, bytes)
		return r.keep(files, bytes, ofRange)
	}
}

func memoryOf(keys, bytes int) int { return keys*keyBytes + 2*bytes }

// Keep charges keys that no search has charged. bytes is the length of their names and values. It does nothing outside
// of a Build.
func (r *Read) Keep(keys, bytes int) error { return r.keep(keys, bytes, memoryOf(keys, bytes)) }

// LimitRanges makes the attempt fail with ErrTooLarge if its ranges, without the largest one, exceed the memory for all
// clients. One range is bounded by the cluster's size, but a transaction can name the same keys many times.
func (r *Read) LimitRanges() {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.attempt.isTxn = true
	}
}

// keep charges more of a range, which has then taken ofRange bytes.
func (r *Read) keep(keys, bytes, ofRange int) error {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	a := &r.attempt
	if !a.isOpen || a.refusal != nil {
		return a.refusal
	}
	a.used, a.keys = a.used+memoryOf(keys, bytes), a.keys+keys
	a.largest = max(a.largest, ofRange)
	switch {
	case a.isTxn && a.used-a.largest > r.conn.most/r.weight:
		a.refusal = ErrTooLarge
	case a.used <= FreeBytes, r.room != nil && a.used*r.weight <= r.room.owned:
	case a.used <= smallBytes:
		a.refusal = r.grow(2*a.used, true)
	default:
		a.refusal = r.grow(a.used+a.used/8, false)
	}
	return a.refusal
}

// grow raises the reservation without waiting. r.mu is held.
func (r *Read) grow(bytes int, mayBeBuffer bool) error {
	if r.room == nil {
		r.room = &reservation{conn: r.conn}
	}
	if !r.room.grow(bytes*r.weight, mayBeBuffer) {
		return ErrNoRoom
	}
	return nil
}

// Forget says that the attempt has sent or dropped all that it has kept. The reservation stays.
func (r *Read) Forget() {
	if r != nil {
		r.swapAttempt(attempt{isOpen: true})
	}
}

// Expect improves the estimate for the next attempt, after ErrNoRoom: the refused range has so many keys. If
// maxBytes is not 0, the search ends after values of that length.
func (r *Read) Expect(keys, maxBytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := &r.attempt
	most := r.conn.most
	if maxBytes > 0 {
		most = memoryOf(keys, maxBytes)
	}
	a.expects += int(min(int64(keys)*int64(a.used/max(a.keys, 1)), int64(most)))
}

// AwaitTurn ends the reservation, and waits for a turn with the given memory. It is for reads that are always
// expensive. It fails only if ctx ends.
func (r *Read) AwaitTurn(ctx context.Context, bytes int) error {
	if r == nil {
		return nil
	}
	r.End()
	turn, err := r.conn.memory.AwaitTurn(ctx, bytes*r.weight)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.room = &reservation{conn: r.conn, turn: turn, owned: bytes * r.weight}
	return nil
}

// ReserveCopy reserves the memory to encode a response whose data the gateway holds anyway. It waits only while the
// user is throttled. The Read must have no reservation.
func (r *Read) ReserveCopy(ctx context.Context, bytes int) error {
	if r == nil || bytes <= FreeBytes {
		return nil
	}
	r.mu.Lock()
	err := r.grow(bytes, true)
	r.mu.Unlock()
	if err != nil {
		return r.AwaitTurn(ctx, bytes)
	}
	return nil
}

// built lets the user's next read build, and returns what an estimate has reserved far beyond the used bytes.
func (r *Read) built(used int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.room != nil {
		r.room.change(func() { r.room.owned = min(r.room.owned, 2*used*r.weight) })
	}
}

// End frees the reservation, apart from what unsent responses hold. The Read can be used again.
func (r *Read) End() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if room := r.room; room != nil {
		room.change(func() { room.owned = 0 })
		r.room = nil
	}
}

// Lend makes a part pay for the responses of its stream, until the caller calls done. The caller must keep the other
// parts from sending meanwhile.
func (r *Read) Lend() (done func()) {
	if r == nil {
		return func() {}
	}
	r.whole.setLender(r)
	return func() { r.whole.setLender(nil) }
}

func (r *Read) setLender(part *Read) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lender = part
}

// Hold keeps bytes charged for a response that is built, until the caller releases the result. The reservation pays
// for them, and grows if it has to.
func (r *Read) Hold(bytes int) *Hold {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.lender != nil:
		return r.lender.Hold(bytes)
	case r.room != nil:
		return r.room.hold(bytes)
	}
	return (&reservation{conn: r.conn}).hold(bytes)
}

// AwaitClient says that the read is about to wait for its client, until the caller releases the result. The user's
// next read may build, and a client that stalls can be disconnected to free the reservation.
func (r *Read) AwaitClient() *Hold {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.room == nil {
		return nil
	}
	return r.room.hold(0)
}
