package bootstrap

import (
	"context"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestClientsDoNotKeepOutNodes(t *testing.T) {
	var all askers
	connect := func(verb *proto.Request_Verb) *asker {
		ctx, end := context.WithCancel(t.Context())
		a := all.admit(end)
		if a == nil {
			return nil
		}
		if verb != nil {
			a.noteRequest(&proto.Request{Verb: verb})
		}
		context.AfterFunc(ctx, func() { close(a.ended) })
		return a
	}

	node, silent, client := connect(proto.Request_PEER.Enum()), connect(nil), connect(proto.Request_SELF.Enum())
	for range 2 * maxAsking {
		connect(proto.Request_SELF.Enum())
	}
	assert.Equal(t, []bool{false, false, true}, []bool{node.hasEnded(), silent.hasEnded(), client.hasEnded()})

	for i := range maxAsking - 1 {
		assert.T(t, connect(proto.Request_PEER.Enum()) != nil, "node", i)
	}
	assert.Equal(t, []bool{false, true}, []bool{node.hasEnded(), silent.hasEnded()})
	assert.T(t, connect(nil) == nil, "more connections than the limit")
}
