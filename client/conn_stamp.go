package client

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/ha/doozer/proto"
)

// errStaleStamp is a node's answer if it cannot tell whether an earlier attempt has happened. This
// attempt has written nothing.
var errStaleStamp = &Error{Code: proto.Response_OTHER, Reason: proto.ReasonStaleStamp}

// errCannotResend keeps a write from a connection where it could happen a second time.
var errCannotResend = fmt.Errorf("%w: the write was not sent again, because the next node could apply it twice", ErrLost)

// stampRoom is the number of bytes to reserve in a frame for a write's id and stamp.
const stampRoom = 256

// writeID lets the cluster recognize a write that is sent again. The client chooses the id. The stamp is
// an opaque token from a node, by which the cluster can tell whether it would still remember the id.
type writeID struct {
	id    [16]byte
	stamp []byte
	user  string // each user has separate ids
}

// stamper gives the writes of a connection their ids. The connection's mu guards it.
type stamper struct {
	lastID      [16]byte // counts up from a random number
	stamp       []byte   // the node's latest stamp; empty if the node issues none
	userChanges int      // unanswered logins as another user
}

// askForStamp makes the answer include a fresh stamp (see writeID) and the node's reconnect hint.
func (cl *call) askForStamp() *call {
	cl.msg.Stamp = []byte{}
	return cl
}

// isStamped reports whether the request is a write that happens once, however often it is sent.
func (q *request) isStamped() bool { return q.msg.Id != nil }

// stampWrite gives the first attempt of a write a new id, if the node knows ids. For a further
// attempt it checks that the node would recognize the write. mu is held.
func (c *conn) stampWrite(q *request) error {
	s, user := &c.stamper, c.login.Load().user()
	knowsIDs := len(s.stamp) > 0 && s.userChanges == 0
	switch {
	case q.isRepeat && (!knowsIDs || user != q.write.user):
		return errCannotResend
	case q.isRepeat:
	case knowsIDs:
		binary.LittleEndian.PutUint64(s.lastID[:], binary.LittleEndian.Uint64(s.lastID[:])+1)
		q.write = writeID{s.lastID, append(q.write.stamp[:0], s.stamp...), user}
		q.msg.Id, q.msg.Stamp = q.write.id[:], q.write.stamp
	default:
		// Send the write without an id, but ask for a stamp: the cluster may have been upgraded to a
		// format that supports ids.
		q.msg.Id, q.msg.Stamp = nil, []byte{}
	}
	return nil
}

// noteStamp keeps the stamp of an answer, and the reconnect hint that comes with it. mu is held.
func (c *conn) noteStamp(a *proto.Answer) {
	if len(a.Stamp) > 0 || string(a.Reason) == string(proto.ReasonStaleStamp) {
		c.stamper.stamp = append(c.stamper.stamp[:0], a.Stamp...)
	}
	if len(a.Stamp) > 0 || a.SpreadMs > 0 { // a cluster of an older format sends a hint but no stamp
		c.noteHint(a.SpreadMs)
	}
}

// countUserChange adds n to the number of unanswered logins as another user. While there are any, the
// user of a write is uncertain.
func (c *conn) countUserChange(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stamper.userChanges += n
}

// user returns the name in a user's secret. It is empty for a secret of the cluster, or for none.
func (l *login) user() string {
	if l == nil {
		return ""
	}
	return l.secret[:max(strings.IndexByte(l.secret, ':'), 0)]
}
