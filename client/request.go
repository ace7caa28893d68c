package client

import (
	"bytes"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/api/verbs"
	"github.com/ha/doozer/proto"
)

// isTrue is the value of all flags in requests, so that they cost no allocation. It never changes.
var isTrue = true

// request is a message, together with the values that its optional fields point to. So a field
// costs no allocation.
type request struct {
	msg        proto.Request
	tag        int32
	verb       proto.Request_Verb
	info       verbs.Info // about the verb
	path       string
	rev        int64
	offset     int32
	limit      int32
	idempotent bool     // it renews a session, so it may be sent twice although it writes
	stays      bool     // it stays open on a silent or replaced connection, where it can still count
	from       *cluster // the cluster that its revisions are from; nil: the current one
	shown      int64    // of a watch: the latest revision whose files or changes the caller has seen

	hedges    bool // it may go to a second node while it is open, if its kind allows that
	isCheck   bool // it is a quorumCheck, for which no caller waits
	isRepeat  bool // it is such a further attempt
	withoutID bool // it is a write that gets no id
	fallsBack bool // after ErrNoJournals the caller writes again, whatever other attempts have done
	write     writeID
	sent      reconnect.Time // by conn.age, if it is stamped or can be late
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

// fitsFrame reports whether a frame has room for the request, and up to stampRoom more bytes.
func (q *request) fitsFrame(more int) bool {
	return len(q.msg.Steps) == 0 && q.msg.Page == nil && len(q.path)+len(q.msg.Value) <= proto.LargestValue ||
		q.msg.SizeVT()+more <= proto.MaxFrame
}

// prepareID removes the id of an earlier, refused write. It reports whether the request needs one.
func (q *request) prepareID() bool {
	if q.isRepeat || q.repeatable() {
		return q.isStamped()
	}
	q.msg.Id, q.msg.Stamp = nil, nil
	switch q.verb {
	case proto.Request_SET, proto.Request_DEL, proto.Request_ESET, proto.Request_TXN:
		return q.hedges && !q.withoutID && q.fitsFrame(stampRoom)
	case proto.Request_CHECKIN: // the repeat of a renewal would wait for half a lease, and renew nothing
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

// Probe is for a [Client.Rev] that repeats as a check of the cluster. Without it, each such call makes
// idle journals sync, because a caller may look for its revision in a journal, or after a power cut.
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
			q.msg.Stamp = []byte{} // as in the client's own checks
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
	origin   []byte // of an event, or a file of a walk: see origin.Of
	since    Since  // of these, too
	changed  int64  // with at: the latest change in the directory
	at       int64  // of a read of one file: the revision of the state that was read
	lifetime int64  // of a file, in milliseconds
	timeLeft int64  // of that
	previous *File  // of an event, if the request asked for it: the file before the change
	err      error  // *Error if the node refused; otherwise the call or its connection ended
	sent     bool   // the request was given to the connection, so the node may have received it
	recorded bool   // it is the result that the cluster keeps for the id of the write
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
	if len(a.Origin) > 0 { // one allocation has both
		n := len(a.Value)
		both := bytes.Join([][]byte{a.Value, a.Origin}, nil) // which does not clear the memory first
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
