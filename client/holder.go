package client

import (
	"context"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Holder is what the sender of a write knows about the programs whose locks that write takes. A write takes a
// lock if it deletes a session's file below /ctl/sess, or changes the file by which a session holds the lock.
//
// The holder may still be working, so the node gives it time to stop: it ends the session, and the lock passes on
// after the session's lease and lock-delay. Where that would also delete other files of the session, the node
// refuses the write with [ErrLockHeld]. See doc/lock-reference.md#end-a-session.
type Holder int32

// The values for [WithHolder].
const (
	// HolderUnknown is the default. The holder gets time to stop, unless the sender could be that holder: the
	// session belongs to the same user, and was made by [Client.Checkin] or by a client before release 1.12.0.
	HolderUnknown = Holder(0)
	// HolderRuns says that the sender is not the holder, which gets time to stop in any case.
	HolderRuns = Holder(proto.Request_RUNS)
	// HolderStopped says that the holder has stopped, so the lock passes on at once. It is the flag -now of doozer.
	HolderStopped = Holder(proto.Request_STOPPED)

	holderSelf = Holder(proto.Request_SELF_HOLDS) // a session writes its own file, or its own entry in a queue
)

// selfHolds is holderSelf for a request's field. It never changes.
var selfHolds = proto.Request_SELF_HOLDS

// WithHolder returns a context whose writes say h about the holders of the locks that they take.
//
//	ctx = client.WithHolder(ctx, client.HolderRuns)
//	err := c.Del(ctx, "/ctl/sess/"+name, client.Clobber)
//	log.Print("its locks pass on within ", client.LockWait(ctx))
//
// It does not affect the writes by which a [Session] or a [Lock] ends itself.
func WithHolder(ctx context.Context, h Holder) context.Context {
	return context.WithValue(ctx, holderKey{}, &holderNote{holder: proto.Request_Holder(h)})
}

// LockWait returns the longest time that a write with a context from [WithHolder] has given a holder to stop,
// counted from that write. It is 0 if no write has ended a session in that way.
func LockWait(ctx context.Context) time.Duration {
	note := holderIn(ctx)
	if note == nil {
		return 0
	}
	note.mu.Lock()
	defer note.mu.Unlock()
	return note.wait
}

type holderKey struct{}

// holderNote is the value of a context from WithHolder.
type holderNote struct {
	holder proto.Request_Holder

	mu   sync.Mutex
	wait time.Duration
}

// holderIn returns the note of a context, or nil.
func holderIn(ctx context.Context) *holderNote {
	note, _ := ctx.Value(holderKey{}).(*holderNote)
	return note
}

// addHolder adds the holder of ctx to a write that names none. It returns the note for the answer, or nil.
func addHolder(ctx context.Context, q *conn.Request) *holderNote {
	if !q.IsWrite() || q.Msg.Holder != nil {
		return nil
	}
	note := holderIn(ctx)
	if note != nil && note.holder != 0 {
		q.Msg.Holder = &note.holder
	}
	return note
}

// noteWait records the wait in the answer to a write.
func (n *holderNote) noteWait(r *conn.Reply) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.wait = max(n.wait, time.Duration(r.Lifetime)*time.Millisecond)
}

// mayTakeLock reports whether a step could take a lock whose holder needs time to stop, as far as its path and
// the holder of ctx tell.
func mayTakeLock(ctx context.Context, kind proto.Step_Kind, file string, rev int64) bool {
	if rev == Missing || !(&proto.CallStep{Kind: kind}).Changes() {
		return false
	}
	if !ctl.HasEntryName(file) && kind != proto.Step_DEL_RANGE && (kind != proto.Step_DEL || !store.IsSession(file)) {
		return false
	}
	note := holderIn(ctx)
	return note == nil || note.holder == 0 || note.holder == proto.Request_RUNS
}
