package peer

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/wait"
	"github.com/ha/doozer/peer/internal/registry"
)

// isFounding reports whether the tree is as it was when several nodes founded the cluster. They have agreed on no change
// yet, so only they may copy the tree.
func (n *node) isFounding() bool {
	v := n.st.View()
	return v.Rev() < n.firstCommit && len(registry.Members(v)) > 1
}

// awaitFirstCommit waits until the members have agreed on a change, because a node does not serve before. This happens
// without a client as soon as a majority is present. It returns false if the node ended first.
func (n *node) awaitFirstCommit(ctx context.Context) bool {
	return n.awaitTree(ctx, "/**", func() bool { return !n.isFounding() })
}

// awaitTree waits until a condition holds that depends on the files of a glob. It returns false if
// ctx ended first.
func (n *node) awaitTree(ctx context.Context, glob string, holds func() bool) (ok bool) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	wait.Loop(ctx, n.cfg.Log, n.st, glob, func() time.Duration {
		if ok = ok || holds(); ok {
			end()
		}
		return 0
	})
	return ok
}

// keepAnnouncing ensures that nodes which look for the cluster at the seeds find it.
func (n *node) keepAnnouncing(ctx context.Context) {
	n.cfg.bootstrap().KeepAnnouncing(ctx, n.me, n.st, n.clusterInfo)
}
