package api_test

import (
	"context"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

// leaseNode is a member that gets a read lease with its first read, unless it has no quorum.
type leaseNode struct {
	api.Node
	hasQuorum bool
	reads     int
}

func (n *leaseNode) Status(context.Context) (*proto.Status, error) {
	return &proto.Status{Member: true, LeaseMS: int64(min(n.reads, 1) * 47)}, nil
}

func (n *leaseNode) Sync(ctx context.Context) error {
	if !n.hasQuorum {
		<-ctx.Done()
		return ctx.Err()
	}
	n.reads++
	return nil
}

// A member without a read lease reads first, to find out whether it gets one. If no majority answers in
// time, the status says that it has none.
func TestStatusAfterRead(t *testing.T) {
	n := &leaseNode{hasQuorum: true}
	for range 2 { // the second status needs no read
		st, err := api.StatusAfterRead(t.Context(), n)
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(47), st.LeaseMS)
		assert.Equal(t, 1, n.reads)
	}

	st, err := api.StatusAfterRead(t.Context(), new(leaseNode))
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(0), st.LeaseMS)
}
