package conn

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/ha/doozer/proto"
)

// errCannotResend ends an attempt to resend a write if the node would not recognize the write's id, and
// so could apply it twice.
var errCannotResend = fmt.Errorf("%w: the write was not sent again, because the next node could apply it twice", ErrLost)

// stampRoom is the number of bytes to reserve in a frame for the fields Id and Stamp, by which the
// cluster recognizes a resent write.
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
	stamp       []byte   // the node's latest token for write ids (see writeID); empty if it issues none
	userChanges int      // the number of pending logins that would change the connection's user
}

// askForStamp asks the node to add two things to its answer: a fresh stamp, which writes need to be
// resent safely (see writeID), and the period over which the node's clients should spread their
// reconnects.
func (cl *Call) askForStamp() *Call {
	cl.Msg.Stamp = []byte{}
	return cl
}

// isStamped reports whether the request is a write that happens once, however often it is sent.
func (q *Request) isStamped() bool { return q.Msg.Id != nil }

// stampWrite gives the first attempt of a write a new id, if the node supports write ids (see writeID).
// For a repeated attempt, it returns errCannotResend unless the node would recognize the id. mu is held.
func (c *Conn) stampWrite(q *Request) error {
	s, user := &c.stamper, c.login.Load().user()
	knowsIDs := len(s.stamp) > 0 && s.userChanges == 0
	switch {
	case q.isRepeat && (!knowsIDs || user != q.write.user):
		return errCannotResend
	case q.isRepeat:
	case knowsIDs:
		binary.LittleEndian.PutUint64(s.lastID[:], binary.LittleEndian.Uint64(s.lastID[:])+1)
		q.write = writeID{s.lastID, append(q.write.stamp[:0], s.stamp...), user}
		q.Msg.Id, q.Msg.Stamp = q.write.id[:], q.write.stamp
	default:
		// Send the write without an id, but ask for a stamp, the node's token that later ids need. The
		// cluster may have raised its format to one that supports ids.
		q.Msg.Id, q.Msg.Stamp = nil, []byte{}
	}
	return nil
}

// noteStamp stores two values from an answer: the stamp for the ids of later writes (see writeID), and
// the period over which the node's clients should spread their reconnects. mu is held.
func (c *Conn) noteStamp(a *proto.Answer) {
	if len(a.Stamp) > 0 || string(a.Reason) == string(proto.ReasonStaleStamp) {
		c.stamper.stamp = append(c.stamper.stamp[:0], a.Stamp...)
	}
	// A cluster below format 4 issues no stamps for write ids, but can still send SpreadMs.
	if len(a.Stamp) > 0 || a.SpreadMs > 0 {
		c.noteHint(a.SpreadMs)
	}
}

// countUserChange adds n to the number of unanswered logins as another user. While there are any, the
// user of a write is uncertain.
func (c *Conn) countUserChange(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stamper.userChanges += n
}

// user returns the name in a user's secret. It is empty for a secret of the cluster, or for none.
func (l *Login) user() string {
	if l == nil {
		return ""
	}
	return l.secret[:max(strings.IndexByte(l.secret, ':'), 0)]
}
