package server

import (
	"context"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// laggingNode is a node whose Sync returns what the test sends to it.
type laggingNode struct {
	*testNode
	syncs chan error
}

func (n laggingNode) Sync(context.Context) error { return <-n.syncs }

// startLagging returns a client of a laggingNode that has the file /old, with revision 1.
func startLagging(t *testing.T) (*client, laggingNode) {
	var n laggingNode
	h := start(t, func(cfg *Config) {
		n = laggingNode{nodeOf(cfg), make(chan error)}
		cfg.Node = n
	})
	n.write(t, set(t, "/old", ""))
	return dial(t, h), n
}

func createJob() *ask { return a(proto.Request_COMMIT).tag(1).step(proto.Step_SET, "/job", 1, "first") }

// The node has yet to learn that the file came and went.
func TestCompareAndSetOfMissingFileCatchesUp(t *testing.T) {
	c, n := startLagging(t)
	c.send(createJob(), a(get).tag(2).path("/old").local())
	assert.Equal(t, int32(2), c.recv().GetTag())
	n.write(t, set(t, "/job", ""), del(t, "/job"))
	n.syncs <- nil
	assert.Equal(t, "step 1: the file was deleted", c.recv().GetErrDetail())
}

func TestWritesKeepTheirOrderBehindHeldOne(t *testing.T) {
	c, n := startLagging(t)
	c.send(createJob(), a(proto.Request_SET).tag(2).path("/job").rev(store.Clobber).value("second"))
	c.send(a(get).tag(3).path("/job").local())
	assert.Equal(t, int64(store.Missing), c.recv().GetRev())
	n.syncs <- nil
	c.recvOK()
	c.recvOK()
	value, _ := n.store.View().Get("/job")
	assert.Equal(t, "second", string(value))
}

// READONLY tells the client that it may try another node.
func TestHeldWriteWithoutQuorumIsNotProposed(t *testing.T) {
	c, n := startLagging(t)
	c.send(createJob())
	n.syncs <- api.ErrNoQuorum
	assert.Equal(t, proto.Response_READONLY, c.recv().GetErrCode())
	c.send(a(proto.Request_SET).path("/job").rev(store.Missing))
	c.recvOK()
}
