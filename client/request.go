package client

import (
	"bytes"
	"unsafe"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// isTrue is the value of all flags in requests, so that they cost no allocation. It never changes.
var isTrue = true

// request is a message, together with the values that its optional fields point to. So a field
// costs no allocation.
type request struct {
	msg        proto.Request
	tag        int32
	verb       proto.Request_Verb
	info       verbs.Info // the properties of the verb
	path       string
	rev        int64
	offset     int32
	limit      int32
	idempotent bool // a write that is safe to send twice, such as a session renewal
	// stays keeps a session renewal open when its connection becomes silent or is replaced, because even
	// a late answer extends the session.
	stays bool
	from  *cluster // the cluster that the request's revisions are from; nil: the current one
	shown int64    // for a watch, the latest revision that the caller has seen

	// heldOn is a connection on which the next attempt is only queued, because its sender flushes several
	// requests together.
	heldOn *conn

	hedges    bool // the request may also go to a second node if it is late
	isCheck   bool // the request is a quorumCheck, for which no caller waits
	isRepeat  bool // the request is a further attempt of a call: see newRepeat
	withoutID bool // send the write without an id, since nodes keep refusing it with errStaleStamp
	// fallsBack makes ErrNoJournals final for a durable write, whatever other attempts have done. The
	// caller then repeats the write without durability.
	fallsBack bool
	write     writeID
	// sent is the value of conn.age when the request was sent. It is set for a write with an id, and for
	// a request that can become late.
	sent reconnect.Time
}

// setVerb makes q a new request for verb, without arguments.
func (q *request) setVerb(verb proto.Request_Verb) {
	q.msg.Reset()
	q.verb, q.info, q.path, q.from, q.idempotent = verb, verbs.Protocol().Info(verb), "", nil, false
	q.msg.Tag, q.msg.Verb, q.shown, q.stays = &q.tag, &q.verb, 0, false
	q.hedges, q.withoutID, q.fallsBack = false, false, false
}

func (q *request) setPath(path string) {
	q.path = path
	q.msg.Path = &q.path
}

func (q *request) setRev(rev int64) {
	q.rev = rev
	q.msg.Rev = &q.rev
}

// setOffset requests all entries from offset on. The limit of 0 makes the node send a stream, not a
// single entry.
func (q *request) setOffset(offset int32) {
	q.offset, q.limit = offset, 0
	q.msg.Offset, q.msg.Limit = &q.offset, &q.limit
}

// repeatable reports whether the request may be sent again after it may have reached a node. The
// table of verbs decides, except for the renewal of a session.
func (q *request) repeatable() bool { return q.info.Repeatable || q.idempotent }

// readsJournal reports whether the node's journal may have to answer the request.
func (q *request) readsJournal() bool { return q.msg.GetPast() || q.msg.Time != nil }

// valueSize returns the total length of the request's values.
func (q *request) valueSize() int {
	n := len(q.msg.Value)
	for _, st := range q.msg.Steps {
		n += len(st.Value)
	}
	return n
}

// fitsFrame reports whether a frame has room for the request plus more bytes. more must not exceed
// stampRoom.
func (q *request) fitsFrame(more int) bool {
	return len(q.msg.Steps) == 0 && q.msg.Page == nil && len(q.path)+len(q.msg.Value) <= proto.MaxValue ||
		q.msg.SizeVT()+more <= proto.MaxFrame
}

// prepareID reports whether the request is to be sent with a write id (see writeID). If a refused write
// begins again, prepareID removes its old id.
func (q *request) prepareID() bool {
	if q.isRepeat || q.repeatable() {
		return q.isStamped()
	}
	q.msg.Id, q.msg.Stamp = nil, nil
	switch q.verb {
	case proto.Request_SET, proto.Request_DEL, proto.Request_ESET, proto.Request_TXN:
		return q.hedges && !q.withoutID && q.fitsFrame(stampRoom)
	// Only the creation of a session gets an id. A repeated renewal would wait for half a lease, and
	// renew nothing.
	case proto.Request_CHECKIN:
		return q.hedges && q.rev == Missing && q.fitsFrame(stampRoom)
	}
	return false
}

// checkSize returns an error for a request that is too large for a frame. A node would close the
// connection for it.
func (q *request) checkSize() error {
	switch {
	case q.fitsFrame(0):
		return nil
	case len(q.path) > len(q.msg.Value):
		return ErrBadPath
	}
	return ErrValueTooLarge
}

// A ReadOption selects the state that a read returns. Without options, reads are linearizable: they
// see every write that was answered before the read began.
type ReadOption struct {
	rev   int64
	at    bool
	past  bool
	local bool
	probe bool
	from  *cluster // the cluster that rev is from; nil: the current one
}

// At makes a read return the state at revision rev, which must be at least 1. The read waits for a
// revision in the future. If the node no longer has the revision, the client asks other nodes, and
// then returns [ErrTooLate].
func At(rev int64) ReadOption { return ReadOption{rev: rev, at: true} }

// Local makes a read return the node's own copy of the store. It may lack the latest writes, but
// needs no majority. Combined with At, it asks only one node.
func Local() ReadOption { return ReadOption{local: true} }

// Probe marks a [Client.Rev] as a periodic health check of the cluster. An unmarked Rev makes idle
// journals sync to disk, because its caller may later look for the returned revision in a journal, or
// after a power cut.
func Probe() ReadOption { return ReadOption{probe: true} }

func (q *request) setRead(opts []ReadOption) {
	for _, o := range opts {
		if o.at {
			q.setRev(o.rev)
			q.from = o.from
		}
		if o.past {
			q.msg.Past = &isTrue
		}
		if o.local {
			q.msg.Local = &isTrue
		}
		if o.probe && q.msg.GetVerb() == proto.Request_REV {
			q.msg.Stamp = []byte{} // an empty Stamp marks the REV as a mere check of the cluster: see Probe
		}
	}
}

// reply is an answer in plain values, or the reason why there is none.
type reply struct {
	tag      int32
	flags    int32
	len      int32
	rev      int64
	path     string
	value    []byte
	origin   []byte // the encoded origin of an event or a walked file: see origin.Of
	since    Since  // for an event or a walked file: its creation revision and number of writes
	changed  int64  // the latest change of a file directly in the directory; set with at
	at       int64  // for a read of one file, the revision of the state that was read
	lifetime int64  // the file's TTL, in milliseconds
	timeLeft int64  // what remains of the file's TTL, in milliseconds
	previous *File  // for an event, the file before the change, if the request asked for it
	err      error  // *Error if the node refused; otherwise the call or its connection ended
	sent     bool   // the request was given to the connection, so the node may have received it
	recorded bool   // the cluster has stored this reply as the result for the write's id, so it is final
}

// newReply copies the answer, because its memory is used again.
func newReply(a *proto.Answer) reply {
	r := reply{
		tag:      a.Tag,
		flags:    a.Flags,
		len:      a.Len,
		rev:      a.Rev,
		path:     string(a.Path),
		since:    Since{a.Created, a.Writes},
		at:       a.At,
		changed:  a.Changed,
		lifetime: a.Lifetime,
		timeLeft: a.TimeLeft,
		sent:     true,
		recorded: a.Recorded,
	}
	if len(a.Origin) > 0 { // copy the value and the origin with one allocation
		n := len(a.Value)
		both := bytes.Join([][]byte{a.Value, a.Origin}, nil) // Join does not zero the memory first
		r.value, r.origin = both[:n:n], both[n:]
	} else {
		r.value = bytes.Clone(a.Value)
	}

	if a.Previous != nil {
		r.previous = previousFile(a)
	}
	if a.Failed {
		r.err = decodeRefusal(a)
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
func (b *nameBuffer) newReply(a *proto.Answer) reply {
	path, origin := a.Path, a.Origin
	a.Path, a.Origin = nil, nil
	r, size := newReply(a), len(path)+len(origin)
	if len(*b) < size {
		*b = make([]byte, max(size, nameBufferSize))
	}
	own := (*b)[:size:size]
	*b = (*b)[size:]
	r.path = unsafe.String(&own[0], copy(own, path)) // no slice refers to these bytes, so they never change
	if copy(own[len(path):], origin) > 0 {
		r.origin = own[len(path):]
	}
	return r
}

// previousFile returns the file that an event has replaced or deleted.
func previousFile(event *proto.Answer) *File {
	var a proto.Answer
	if a.Decode(event.Previous) != nil {
		return nil
	}
	r := newReply(&a)
	f := newFile(&r)
	f.Path = string(event.Path)
	return &f
}

func (r *reply) has(f proto.Response_Flag) bool { return r.flags&int32(f) != 0 }
