package peer

import (
	"context"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file reports differences between trees. Package compare finds those between running nodes,
// and package bootstrap those of a journal.

// maxUnconfirmed limits the files of ctl.Unconfirmed in a status. The others are left out.
const maxUnconfirmed = 16

// compareTrees runs this node's periodic comparisons of the nodes' trees, until ctx ends.
func (n *node) compareTrees(ctx context.Context) { n.trees.Run(ctx, n.Cluster) }

// treeStatus returns all that this node knows of differences between the nodes' trees.
func (n *node) treeStatus(contradictions int64) proto.TreeStatus {
	s, v := n.trees.Status(), n.st.View()
	s.Contradictions = contradictions
	for id := range registry.Names(v, ctl.Unconfirmed) {
		if len(s.Unconfirmed) == maxUnconfirmed {
			break
		}
		addr, _ := v.Get(ctl.Unconfirmed + "/" + id)
		s.Unconfirmed = append(s.Unconfirmed, proto.NodeName{ID: id, Addr: fmt.Sprintf("%.300s", addr)})
	}
	if s.Unconfirmed == nil && n.unconfirmed.Load() {
		s.Unconfirmed = []proto.NodeName{{ID: n.me.ID, Addr: n.me.Addr}}
	}
	return s
}

// recordUnconfirmed writes this node's file in ctl.Unconfirmed, if the node has given up a differing
// tree that may have been the right one. All trees may agree on wrong data by now, so the report has to
// outlast restarts.
func (n *node) recordUnconfirmed(ctx context.Context) {
	for n.unconfirmed.Load() {
		_, err := n.setMembersFile(ctx, ctl.Unconfirmed+"/"+n.me.ID, store.Clobber, []byte(n.me.Addr))
		if err == nil {
			n.unconfirmed.Store(false)
			return
		}
		n.remoteErrors.Warn("cannot record that this node has given up its tree; trying again", "err", err)
		if !wait.Sleep(ctx, 5*time.Second) {
			return
		}
	}
}
