package conn

import (
	"encoding/binary"
	"io"
	"math"
	"net"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto"
)

// readRequest returns the next request on a node's end of a connection, or nil if there is none.
func readRequest(nc net.Conn) *proto.Request {
	var size uint32
	if binary.Read(nc, binary.BigEndian, &size) != nil {
		return nil
	}
	frame, q := make([]byte, size), new(proto.Request)
	if _, err := io.ReadFull(nc, frame); err != nil || q.UnmarshalVT(frame) != nil {
		return nil
	}
	return q
}

func TestTagsWrapAround(t *testing.T) {
	c := &Conn{lastTag: math.MaxInt32 - 1, requests: map[int32]openRequest{1: {}, 2: {}}}
	assert.Equal(t, int32(math.MaxInt32), c.nextTag())
	assert.Equal(t, int32(3), c.nextTag())
}

// An answer to an older request, such as a change for a watch, does not hide that a newer one was answered.
func TestHasAnsweredAfter(t *testing.T) {
	c := &Conn{lastTag: math.MaxInt32, Cluster: new(Cluster)}
	c.deliverAnswer(&proto.Answer{Tag: 3}, 0, false)
	c.deliverAnswer(&proto.Answer{Tag: 2}, 0, false)
	assert.T(t, c.hasAnsweredAfter(2) && !c.hasAnsweredAfter(3))

	wrapped := c.nextTag()
	c.deliverAnswer(&proto.Answer{Tag: 2}, 0, false)
	assert.T(t, !c.hasAnsweredAfter(wrapped))
}

// A renewal does not compete with large writes for room in the output.
func TestRenewalPassesWaitingSenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		cn := newConn(ours, "node", nil)
		defer cn.close(ErrClosed)
		for range 32 {
			cl := NewCall(proto.Request_SET)
			cl.Msg.Value = make([]byte, maxWaiting)
			go cn.roundTrip(t.Context(), cl)
			synctest.Wait()
		}
		renewal := NewCall(proto.Request_TXN)
		renewal.Idempotent = true
		go cn.roundTrip(t.Context(), renewal)
		synctest.Wait()

		assert.Equal(t, proto.Request_SET, readRequest(theirs).GetVerb())
		assert.Equal(t, proto.Request_TXN, readRequest(theirs).GetVerb())
	})
}
