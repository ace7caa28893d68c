package client

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// MaxReason is the maximum length of a reason in bytes.
const MaxReason = origin.MaxReason

// WithReason returns a context whose writes have a reason, as a commit has a message. The cluster
// keeps it once for each transaction, and [Client.Log] returns it to the readers of any file that
// the transaction has changed. An empty text is no reason.
//
//	ctx = client.WithReason(ctx, "release 4.2, commit 9f3c1e7")
//	rev, err := c.Set(ctx, "/config/image", client.Clobber, image)
//
// If the text is longer than [MaxReason] or is not valid UTF-8, the writes fail and change nothing.
// If the cluster cannot keep the reason, they succeed without it: see [ReasonDropped]. The writes
// that the client makes in the background have no reason, and neither have those of sessions
// themselves.
func WithReason(ctx context.Context, text string) context.Context {
	return context.WithValue(ctx, reasonKey{}, &reason{text: []byte(text), err: origin.CheckReason(text)})
}

// ReasonDropped reports whether a write with a context from [WithReason] has succeeded without its
// reason. That happens while /ctl/format is 0, and if long notes leave no room for it. It is also
// possible if a transaction only deletes files, and another client deletes one of them at the same moment.
func ReasonDropped(ctx context.Context) bool {
	why, _ := ctx.Value(reasonKey{}).(*reason)
	return why != nil && why.isDropped.Load()
}

type reasonKey struct{}

// reason is the value of a context from WithReason.
type reason struct {
	text      []byte
	err       error // why the text is invalid, or nil
	isDropped atomic.Bool
}

// reasonIn returns the reason that a context has for the request, or nil.
func reasonIn(ctx context.Context, q *conn.Request) *reason {
	switch q.Verb {
	case proto.Request_SET, proto.Request_DEL, proto.Request_ESET, proto.Request_TXN, proto.Request_COMMIT:
		if why, _ := ctx.Value(reasonKey{}).(*reason); why != nil && len(why.text) > 0 && takesReason(q) {
			return why
		}
	}
	return nil
}

// takesReason reports whether a write can change a file for which the cluster keeps the text from
// WithReason.
func takesReason(q *conn.Request) bool {
	if q.Verb != proto.Request_TXN && q.Verb != proto.Request_COMMIT {
		return origin.TakesReason(q.Path)
	}
	return slices.ContainsFunc(q.Msg.Steps, func(st *proto.Step) bool {
		return (&proto.CallStep{Kind: st.GetKind()}).Changes() && origin.TakesReason(st.GetPath())
	})
}
