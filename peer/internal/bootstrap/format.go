package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file ensures that a node runs only with a tree of supported.Format or above. So the rest of the
// node needs no rules for lower formats, although stored trees can have any.
//
//   - The founder of a new, recovered or restored cluster writes the format into the first tree. That
//     needs no agreement: all other nodes copy this tree, and the handshake accepts only nodes that know
//     the format.
//   - A node does not join a cluster of a lower format. Only nodes of supported.Oldest can run such a
//     cluster, and they raise the format as soon as all registered nodes run. The waiting node has not
//     registered, so they do not wait for it. They do wait for its predecessor, and the reason says so.

// formatFile returns the write of ctl.Format for the first tree of a cluster that begins with the files
// of v. It never lowers the format.
func formatFile(v store.View) store.File {
	text, _ := v.Get(ctl.Format)
	if v.Format() < supported.Format {
		text = []byte(ctl.FormatText(supported.Format, supported.Format))
	}
	return store.File{Path: ctl.Format, Value: text, Rev: store.Clobber}
}

// checkFormat returns the reason to wait if this node may not join the cluster that has sent v.
func checkFormat(v store.View) error {
	err := supported.CheckFormat(v.Format())
	if err == nil {
		return nil
	}
	return &waitError{proto.ReasonOldRelease,
		fmt.Sprintf("an upgrade: %v. If this node has run in that cluster, start it with %s first", err, supported.Oldest)}
}

// awaitsFormat reports whether an attempt to join a cluster has failed at checkFormat.
func awaitsFormat(err error) bool { return reasonAfter(err).Cause == proto.ReasonOldRelease }

// formatPause returns the time between two attempts to join a cluster whose format is too low. Each attempt
// can copy the whole tree. A copy also restarts the time after which a founder gives up a cluster that
// has agreed on nothing, so the pause is longer than that. This node can then found the cluster itself.
func formatPause(me *handshake.Identity) time.Duration {
	return 2 * recovery.LimitsFor(me.Times.Longest()).FirstCommit
}

// lowFormat is the latest attempt of a seeker that has failed at checkFormat.
type lowFormat struct {
	err     error
	holders []string  // the ids of the nodes that had a tree then
	until   time.Time // the end of formatPause
}

// joinCluster calls takeTree, unless it would get the tree that checkFormat has just refused. The rounds
// continue during formatPause, so that this node misses no recovery.
func (s *seeker) joinCluster(ctx context.Context, next recovery.StartStep, round []seedReply) (*snapshot.State, error) {
	var holders []string
	for _, w := range round {
		if w.hasTree() {
			holders = append(holders, w.ID)
		}
	}
	isNew := func(id string) bool { return !slices.Contains(s.low.holders, id) }
	if time.Now().Before(s.low.until) && !slices.ContainsFunc(holders, isNew) {
		return nil, s.low.err
	}

	o, err := s.takeTree(ctx, next, round)
	if err != nil && awaitsFormat(err) {
		s.low = lowFormat{err, holders, time.Now().Add(formatPause(s.me.Load()))}
	}
	return o, err
}
