package conn

import (
	"context"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
)

// Of the requests that take the right to write, only those without a second effect are repeatable.
func TestRepeatableVerbs(t *testing.T) {
	for number := range proto.Request_Verb_name {
		verb := proto.Request_Verb(number)
		cl := NewCall(verb)
		cl.SetRev(5)
		harmless := access.Read.Allows(verb) && verb != proto.Request_PEER && verb != proto.Request_DRAIN ||
			verb == proto.Request_NOP || verb == proto.Request_SAVED || verb == proto.Request_REGISTER
		assert.Equal(t, harmless, cl.repeatable(), verb)
	}
	renewal := NewCall(proto.Request_CHECKIN)
	renewal.Idempotent = true
	assert.T(t, renewal.repeatable())
	renewal.SetVerb(proto.Request_CHECKIN)
	assert.T(t, !renewal.repeatable())
}

func TestNext(t *testing.T) {
	tests := []struct {
		r           Reply
		read, write nextStep
	}{
		{Reply{}, returnReply, returnReply},
		{Reply{Err: ErrLost}, retryOnNextConn, retryOnNextConn},
		{Reply{Err: errMoved}, retryOnNextConn, retryOnNextConn},
		{Reply{Err: ErrLost, sent: true}, retryOnNextConn, returnReply},
		{Reply{Err: errs.Readonly, sent: true}, retryOnOtherNode, retryOnOtherNode},
		{Reply{Err: errs.NoQuorum, sent: true}, retryOnOtherNode, returnReply},
		{Reply{Err: errs.StaleStamp, sent: true}, retryWithNewStamp, retryWithNewStamp},
		{Reply{Err: errs.OutcomeUnknown, sent: true}, returnReply, returnReply},
		{Reply{Err: errs.RevMismatch, sent: true}, returnReply, returnReply},
		{Reply{Err: errs.TooLate, sent: true}, retryOnOtherNode, returnReply},
		{Reply{Err: ErrClosed}, returnReply, returnReply},
		{Reply{Err: context.Canceled, sent: true}, returnReply, returnReply},
	}
	for _, tt := range tests {
		assert.Equal(t, tt.read, tt.r.nextStep(true), tt.r.Err)
		assert.Equal(t, tt.write, tt.r.nextStep(false), tt.r.Err)
	}
}
