package api

import (
	"context"
	"time"

	"github.com/ha/doozer/proto"
)

// leaseTime limits how long StatusAfterRead waits for a read lease. Members can be in different
// regions.
const leaseTime = 300 * time.Millisecond

// StatusAfterRead returns a node's status, and whether the node can get a read lease. A node has read
// leases only while clients read there. So if a member has none, StatusAfterRead reads first. Health
// checks use the status alone: they are frequent, and writes wait for nodes with read leases.
func StatusAfterRead(
	ctx context.Context,
	status func(context.Context) (*proto.Status, error),
	sync func(context.Context) error,
) (*proto.Status, error) {
	st, err := status(ctx)
	if err != nil || st.LeaseMS != 0 || !st.Member || sync == nil {
		return st, err
	}
	short, cancel := context.WithTimeout(ctx, leaseTime)
	defer cancel()
	if sync(short) != nil {
		return st, nil // no quorum answers, so report the status without a read lease
	}
	return status(ctx)
}
