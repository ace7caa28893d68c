package api

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// leaseTime limits how long StatusAfterRead waits for a read lease. Members can be in different
// regions.
const leaseTime = 300 * time.Millisecond

// StatusAfterRead returns a node's status, and whether the node can get a read lease. A node has read
// leases only while clients read there. So if a member has none, StatusAfterRead reads first. Health
// checks use the status alone: they are frequent, and writes wait for nodes with read leases.
func StatusAfterRead(ctx context.Context, node Node) (*proto.Status, error) {
	st, err := node.Status(ctx)
	if err != nil || st.LeaseMS != 0 || !st.Member {
		return st, err
	}
	short, cancel := context.WithTimeout(ctx, leaseTime)
	defer cancel()
	if node.Sync(short) != nil {
		return st, nil // no quorum answers, so report the status without a read lease
	}
	return node.Status(ctx)
}

// AddUsage adds to a node's status how much of its tree and of its limits is in use.
func AddUsage(st *proto.Status, tree *store.Store, limits *Limits) {
	v := tree.View()
	st.Rev, st.Applied, st.FirstKept = v.Rev(), v.Applied(), tree.FirstKept()
	if n, rev := v.Stat(ctl.Sessions); rev == store.Dir {
		st.Sessions = n
	}

	sizes := tree.Sizes()
	st.Bytes, st.MaxBytes = sizes.Bytes, statusLimit(tree.Limit())
	st.MaxHistory, st.MaxHistoryBytes = sizes.MaxChanges, sizes.MaxHistoryBytes
	for _, q := range tree.Quotas() {
		st.Quotas = append(st.Quotas, proto.QuotaStatus{Dir: q.Dir, Bytes: q.Used, MaxBytes: statusLimit(q.Max)})
	}

	st.Rejections = limits.Followers.Rejections()
	used := limits.Usage()
	st.Clients, st.MaxClients = used.Clients, limits.most.Clients
	st.Streams, st.MaxStreams = used.Watches, limits.most.Watches
	if st.Refused = used.Refused; st.Refused > 0 {
		st.RefusedMS = time.Since(used.RefusedAt).Milliseconds()
	}
}

// statusLimit returns a limit in the form for proto.Status, where -1 stands for none.
func statusLimit(limit int64) int64 {
	if limit == store.NoBound {
		return -1
	}
	return limit
}
