package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

const newVerb = verbs.Unassigned

// The client repeats a request after a lost connection only if the table of verbs says that it may.
func TestNewVerb(t *testing.T) {
	table := verbs.Protocol()
	assert.Equal(t, verbs.Unknown, table.Info(newVerb).Does)
	for _, info := range []verbs.Info{
		table.Info(newVerb),
		table.With(newVerb, verbs.Info{Access: verbs.WriteAccess, Does: verbs.Writes}).Info(newVerb),
	} {
		first, second, err := loseNode(t, info)
		assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
		assert.Equal(t, [2]int{1, 0}, [2]int{first, second}, info)
	}

	first, second, err := loseNode(t,
		table.With(newVerb, verbs.Info{Does: verbs.Reads, Repeatable: true}).Info(newVerb))
	assert.Equal(t, nil, err)
	assert.Equal(t, [2]int{1, 1}, [2]int{first, second})
}

// loseNode makes a request with newVerb, and cuts the connection before the first node answers. It
// returns how many requests reached each node, and the error.
func loseNode(t *testing.T, info verbs.Info) (first, second int, err error) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", ignoreVerb(newVerb))
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.nodes.setAddr("b", "b:1")
		done := make(chan error)
		go func() {
			cl := c.pooledCall(newVerb)
			cl.info = info
			_, err := c.do(t.Context(), cl)
			done <- err
		}()

		synctest.Wait()
		w.cut("a:1")
		err = <-done
		assert.Equal(t, nil, c.Nop(t.Context()))
		waitForAddr(t, c, "b:1")
		first, second = w.got("a:1", newVerb), w.got("b:1", newVerb)
		c.Close()
	})
	return first, second, err
}

// Of the requests that take the right to write, only those without a second effect are repeatable.
func TestRepeatableVerbs(t *testing.T) {
	for number := range proto.Request_Verb_name {
		verb := proto.Request_Verb(number)
		cl := newCall(verb)
		cl.setRev(5)
		harmless := access.Read.Allows(verb) && verb != proto.Request_PEER || verb == proto.Request_NOP ||
			verb == proto.Request_SAVED || verb == proto.Request_CLIENTS
		assert.Equal(t, harmless, cl.repeatable(), verb)
	}
	renewal := newCall(proto.Request_CHECKIN)
	renewal.idempotent = true
	assert.T(t, renewal.repeatable())
	renewal.setVerb(proto.Request_CHECKIN)
	assert.T(t, !renewal.repeatable())
}

func TestNext(t *testing.T) {
	tests := []struct {
		r           reply
		read, write nextStep
	}{
		{reply{}, returnReply, returnReply},
		{reply{err: ErrLost}, retryOnNextConn, retryOnNextConn},
		{reply{err: errMoved}, retryOnNextConn, retryOnNextConn},
		{reply{err: ErrLost, sent: true}, retryOnNextConn, returnReply},
		{reply{err: ErrReadonly, sent: true}, retryOnOtherNode, retryOnOtherNode},
		{reply{err: ErrNoQuorum, sent: true}, retryOnOtherNode, returnReply},
		{reply{err: errStaleStamp, sent: true}, retryWithNewStamp, retryWithNewStamp},
		{reply{err: ErrOutcomeUnknown, sent: true}, returnReply, returnReply},
		{reply{err: ErrRevMismatch, sent: true}, returnReply, returnReply},
		{reply{err: ErrTooLate, sent: true}, retryOnOtherNode, returnReply},
		{reply{err: ErrClosed}, returnReply, returnReply},
		{reply{err: context.Canceled, sent: true}, returnReply, returnReply},
	}
	for _, tt := range tests {
		assert.Equal(t, tt.read, tt.r.nextStep(true), tt.r.err)
		assert.Equal(t, tt.write, tt.r.nextStep(false), tt.r.err)
	}
}
