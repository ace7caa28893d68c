package conn

import (
	"bytes"
	"unsafe"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
	"github.com/ha/doozer/store"
)

// isTrue is the value of all flags in requests, so that they cost no allocation. It never changes.
var isTrue = true

// Request is a message, together with the values that its optional fields point to. So a field
// costs no allocation.
type Request struct {
	Msg        proto.Request
	tag        int32
	Verb       proto.Request_Verb
	info       verbs.Info // the properties of the verb
	Path       string
	rev        int64
	Offset     int32
	Limit      int32
	Idempotent bool // a write that is safe to send twice, such as a session renewal
	// stays keeps a session renewal open when its connection becomes silent or is replaced, because even
	// a late answer extends the session.
	stays bool
	From  *Cluster // the cluster that the request's revisions are from; nil: the current one
	shown int64    // for a watch, the latest revision that the caller has seen

	// heldOn is a connection on which the next attempt is only queued, because its sender flushes several
	// requests together.
	heldOn *Conn

	hedges    bool // the request may also go to a second node if it is late
	isCheck   bool // the request is a quorumCheck, for which no caller waits
	isRepeat  bool // the request is a further attempt of a call: see newRepeat
	withoutID bool // send the write without an id, since nodes keep refusing it with errStaleStamp
	// FallsBack makes ErrNoJournals final for a durable write, whatever other attempts have done. The
	// caller then repeats the write without durability.
	FallsBack bool
	// NeedsNewNode marks a COMMIT that must not become a TXN at an old node: see rewriteForOldNode.
	NeedsNewNode bool
	write        writeID
	// sent is the value of Conn.age when the request was sent. It is set for a write with an id, and for
	// a request that can become late.
	sent reconnect.Time
}

// SetVerb makes q a new request for verb, without arguments.
func (q *Request) SetVerb(verb proto.Request_Verb) {
	q.Msg.Reset()
	q.Verb, q.info, q.Path, q.From, q.Idempotent = verb, verbs.Protocol().Info(verb), "", nil, false
	q.Msg.Tag, q.Msg.Verb, q.shown, q.stays = &q.tag, &q.Verb, 0, false
	q.hedges, q.withoutID, q.FallsBack, q.NeedsNewNode = false, false, false, false
}

// SetPath sets the path or the glob of the request.
func (q *Request) SetPath(path string) {
	q.Path = path
	q.Msg.Path = &q.Path
}

// SetRev sets the revision of the request.
func (q *Request) SetRev(rev int64) {
	q.rev = rev
	q.Msg.Rev = &q.rev
}

// SetOffset requests all entries from offset on. The limit of 0 makes the node send a stream, not a
// single entry.
func (q *Request) SetOffset(offset int32) {
	q.Offset, q.Limit = offset, 0
	q.Msg.Offset, q.Msg.Limit = &q.Offset, &q.Limit
}

// setSender says how WATCHERS lists a request that waits for changes.
func (q *Request) setSender(cfg *Config) {
	switch {
	case q.info.Does != verbs.Follows:
	case cfg.Unlisted:
		q.Msg.Unlisted = &isTrue
	case cfg.Program != "":
		q.Msg.Program = &cfg.Program
	}
}

// IsWrite reports whether the request's verb is a write.
func (q *Request) IsWrite() bool { return q.info.Does == verbs.Writes }

// repeatable reports whether the request may be sent again after it may have reached a node. The
// table of verbs decides, except for the renewal of a session.
func (q *Request) repeatable() bool { return q.info.Repeatable || q.Idempotent }

// beginsNow reports whether the request is a watch whose node chooses the first revision. That takes a quorum.
func (q *Request) beginsNow() bool { return q.Verb == proto.Request_FOLLOW && q.rev == 0 }

// isUrgent reports whether the caller expects an answer soon, and does not merely wait for changes.
func (q *Request) isUrgent() bool { return q.info.Does != verbs.Follows || q.beginsNow() }

// readsJournal reports whether the node's journal may have to answer the request.
func (q *Request) readsJournal() bool { return q.Msg.GetPast() || q.Msg.Time != nil }

// valueSize returns the total length of the request's values.
func (q *Request) valueSize() int {
	n := len(q.Msg.Value)
	for _, st := range q.Msg.Steps {
		n += len(st.Value)
	}
	return n
}

// fitsFrame reports whether a frame has room for the request plus more bytes. more must not exceed
// stampRoom.
func (q *Request) fitsFrame(more int) bool {
	return len(q.Msg.Steps) == 0 && q.Msg.Page == nil && len(q.Path)+len(q.Msg.Value) <= proto.MaxValue ||
		q.Msg.SizeVT()+more <= proto.MaxFrame
}

// prepareID reports whether the request is to be sent with a write id (see writeID). If a refused write
// begins again, prepareID removes its old id.
func (q *Request) prepareID() bool {
	if q.isRepeat || q.repeatable() {
		return q.isStamped()
	}
	q.Msg.Id, q.Msg.Stamp = nil, nil
	switch q.Verb {
	case proto.Request_SET, proto.Request_DEL, proto.Request_ESET, proto.Request_TXN, proto.Request_COMMIT,
		proto.Request_DRAIN:
		return q.hedges && !q.withoutID && q.fitsFrame(stampRoom)
	// Only the creation of a session gets an id. A repeated renewal would wait for half a lease, and
	// renew nothing.
	case proto.Request_CHECKIN:
		return q.hedges && q.rev == store.Missing && q.fitsFrame(stampRoom)
	}
	return false
}

// checkSize returns an error for a request that is too large for a frame. A node would close the
// connection for it.
func (q *Request) checkSize() error {
	switch {
	case q.fitsFrame(0):
		return nil
	case len(q.Path) > len(q.Msg.Value):
		return errs.BadPath
	}
	return errs.ValueTooLarge
}

// Reply is an answer in plain values, or the reason why there is none.
type Reply struct {
	tag      int32
	flags    int32
	Len      int32
	Rev      int64
	Path     string
	Value    []byte
	Origin   []byte // the encoded origin of an event or a walked file: see origin.Of
	Created  int64  // for an event or a walked file, the revision that created the file
	Writes   int64  // for an event or a walked file, the number of its writes
	Changed  int64  // the latest change of a file directly in the directory; set with at
	At       int64  // for a read of one file, the revision of the state that was read
	Lifetime int64  // the file's TTL, or how long the locks that a write has taken still block; in milliseconds
	TimeLeft int64  // what remains of the file's TTL, in milliseconds
	Previous []byte // for an event, an encoded answer with the file before the change, if the request asked for it
	Err      error  // a *client.Error if the node refused; otherwise the call or its connection ended
	sent     bool   // the request was given to the connection, so the node may have received it
	recorded bool   // the cluster has stored this reply as the result for the write's id, so it is final

	isFollowed bool // the next answer to the same request has arrived too, and is delivered at once

	Instance *proto.Instance // the file's value as a server's registration, if the request asked for it
}

// newReply copies the answer, because its memory is used again. It does not decode a refusal.
func newReply(a *proto.Answer) Reply {
	r := Reply{
		tag:      a.Tag,
		flags:    a.Flags,
		Len:      a.Len,
		Rev:      a.Rev,
		Path:     string(a.Path),
		Created:  a.Created,
		Writes:   a.Writes,
		Previous: bytes.Clone(a.Previous),
		At:       a.At,
		Changed:  a.Changed,
		Lifetime: a.Lifetime,
		TimeLeft: a.TimeLeft,
		sent:     true,
		recorded: a.Recorded,
	}
	if a.Instance != nil {
		r.Instance = proto.DecodeInstance(a.Instance)
	}
	if len(a.Origin) > 0 { // copy the value and the origin with one allocation
		n := len(a.Value)
		both := bytes.Join([][]byte{a.Value, a.Origin}, nil) // Join does not zero the memory first
		r.Value, r.Origin = both[:n:n], both[n:]
	} else {
		r.Value = bytes.Clone(a.Value)
	}
	return r
}

// nameBuffer has room for the paths and origins of further answers. An allocation for each would be much of
// the cost of a long listing.
type nameBuffer []byte

// nameBufferSize is the size of one allocation. A path that the caller keeps holds that much memory.
const nameBufferSize = 2048

// newReply is like the function newReply, but copies the path and the origin into b. a.Path must not be
// empty.
func (b *nameBuffer) newReply(a *proto.Answer) Reply {
	path, origin := a.Path, a.Origin
	a.Path, a.Origin = nil, nil
	r, size := newReply(a), len(path)+len(origin)
	if len(*b) < size {
		*b = make([]byte, max(size, nameBufferSize))
	}
	own := (*b)[:size:size]
	*b = (*b)[size:]
	r.Path = unsafe.String(&own[0], copy(own, path)) // no slice refers to these bytes, so they never change
	if copy(own[len(path):], origin) > 0 {
		r.Origin = own[len(path):]
	}
	return r
}

// Has reports whether the answer has a flag.
func (r *Reply) Has(f proto.Response_Flag) bool { return r.flags&int32(f) != 0 }
