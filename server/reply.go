package server

import (
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/servingtime"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The flags of responses. Clients compare those of WAIT with 4 and 8 by equality, and find the end
// of a stream of 2011 by these bits.
const (
	valid = int32(proto.Response_VALID)
	done  = int32(proto.Response_DONE)
	isSet = int32(proto.Response_SET_EVENT)
	isDel = int32(proto.Response_DEL_EVENT)
	more  = int32(proto.Response_MORE)

	isAsk      = int32(proto.Response_ASK)
	isDurable  = int32(proto.Response_DURABLE)
	reasonKept = int32(proto.Response_REASON_KEPT)
)

// reply is the response to a request, with plain fields instead of pointers. The comments say when a
// field is omitted from the message.
type reply struct {
	flags  int32
	rev    int64 // sent if the table of verbs says that the verb's responses have one
	length int32
	hasLen bool   // length is omitted unless hasLen is true
	path   string // omitted if empty; no response has an empty path
	value  []byte // omitted if nil
	origin []byte // the change's encoded author and time; omitted if nil
	since  since  // the file's creation revision and number of writes; omitted if zero
	// at is the revision at which a GET has read, or that a REV has found. For SELF, it is
	// Config.JournalWrongUpTo. It is omitted if 0.
	at int64
	// changed is the revision of the latest change in the directory of a GET or WALK. For SELF, it is
	// Config.JournalDiscards. It is omitted if 0.
	changed  int64
	lifetime servingtime.Lifetime // the file's TTL; omitted if zero
	previous *store.File          // the file that a change has replaced; omitted if nil
	instance *proto.Instance      // the value as the registration of a server; omitted if nil
	err      error                // If err is not nil, the response is an error, which uses only rev of the fields above.

	applied bool // applied means that the write was applied at rev, although the response is an error.
	// namesCluster makes an error response carry the cluster's original id, from before any recovery, as
	// its value.
	namesCluster bool
}

// since says when a file was created, and how often it was set since then.
type since struct{ created, writes int64 }

func failed(err error) *reply { return &reply{err: err} }

// scratch holds the Response that a connection encodes, with the variables that its fields point
// to. All responses use the same one, so they cost no allocations.
type scratch struct {
	store    *store.Store // provides the oldest revision and the cluster's id for errors
	node     api.Node
	balanced balance.Client
	msg      proto.Response
	failover failoverFields
	tag      int32
	flags    int32
	length   int32
	rev      int64
	since    since
	changed  int64
	at       int64
	lifetime int64
	timeLeft int64
	path     string
	code     proto.Response_Err
	detail   string
	reason   string
	sick     bool
}

// fill returns the message for a reply to the request s. It is valid until the next call.
func (a *scratch) fill(s *request, r *reply) *proto.Response {
	m := &a.msg
	m.Tag, m.Rev, m.Path, m.Value, m.Len, m.Origin, m.Created = nil, nil, nil, nil, nil, nil, nil
	m.Writes, m.Previous, m.At, m.Changed, m.ErrCode, m.ErrDetail = nil, nil, nil, nil, nil, nil
	m.Lifetime, m.TimeLeft, m.Reason, m.Sick, m.Instance = nil, nil, nil, nil, nil
	a.sick = a.node.IsSick()
	if a.sick {
		m.Sick = &a.sick
	}
	if m.Crowded = nil; a.balanced.TakeHint() {
		m.Crowded = new(true)
	}
	if s.hasTag {
		a.tag = s.tag
		m.Tag = &a.tag
	}

	a.failover.fill(m, s, r.err)
	m.Flags = &a.flags
	if r.err != nil {
		a.fillError(s, r)
		return m
	}

	if a.flags = r.flags; s.reasonKept {
		a.flags |= reasonKept
	}
	if s.hasRev && r.flags != done { // A response with only the flag DONE marks the end of a stream, and has no revision.
		a.rev = r.rev
		m.Rev = &a.rev
	}
	if r.hasLen {
		a.length = r.length
		m.Len = &a.length
	} else if s.countsDeleted {
		a.length = s.deleted
		m.Len = &a.length
	}
	if r.path != "" {
		a.path = r.path
		m.Path = &a.path
	}

	m.Value, m.Origin, m.Instance = r.value, r.origin, r.instance
	if r.since.created > 0 {
		a.since = r.since
		m.Created, m.Writes = &a.since.created, &a.since.writes
	}
	if r.changed > 0 {
		a.changed = r.changed
		m.Changed = &a.changed
	}
	if r.at > 0 {
		a.at = r.at
		m.At = &a.at
	}
	if r.lifetime.Whole > 0 {
		a.lifetime, a.timeLeft = r.lifetime.Whole.Milliseconds(), r.lifetime.Left.Milliseconds()
		m.Lifetime, m.TimeLeft = &a.lifetime, &a.timeLeft
	} else if s.lockWait > 0 {
		a.lifetime = s.lockWait.Milliseconds()
		m.Lifetime = &a.lifetime
	}
	if r.previous != nil {
		m.Previous = messageOf(r.previous)
	}
	return m
}

// fillError sets the fields of the response to a request that has failed.
func (a *scratch) fillError(s *request, r *reply) {
	m := &a.msg
	a.flags = valid | done
	p, reason := api.Describe(r.err)
	a.code, a.detail, a.reason = p.Code, p.Detail, string(reason)
	m.ErrCode = &a.code
	if a.detail != "" {
		m.ErrDetail = &a.detail
	}
	if a.reason != "" {
		m.Reason = &a.reason
	}
	if a.at = a.revOfError(s, r); r.applied {
		a.rev = r.rev
		m.Rev = &a.rev
	} else if a.at > 0 {
		m.At = &a.at
	}
	if r.namesCluster {
		m.Value = append(m.Value, lineage.Of(a.store.View()).Root...)
	}
}

// revOfError returns the revision for an error response. For TOO_LATE, that is the oldest revision that
// the request could use. For a failed write, it is the revision at which the write failed. Otherwise it
// is 0.
func (a *scratch) revOfError(s *request, r *reply) int64 {
	switch {
	case a.code != proto.Response_TOO_LATE:
		return r.rev
	case s.verb == proto.Request_WATCH || s.verb == proto.Request_WAIT || s.verb == proto.Request_FOLLOW:
		return max(api.FirstAfter(r.err), a.store.FirstKept()+1)
	}
	return a.store.FirstKept()
}

// messageOf encodes a file for Response.Previous, which holds the version that a change has replaced.
func messageOf(f *store.File) *proto.Response {
	m := &proto.Response{Value: fileValue(f.Value), Rev: &f.Rev, Origin: f.Fields}
	if f.Created > 0 {
		m.Created, m.Writes = &f.Created, &f.Writes
	}
	return m
}
