package bootstrap

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file handles nodes of a release before supported.Oldest, which the handshake refuses. Such a node
// is not missing: it runs, and may serve clients or have the newest data. So while one answers, this node
// neither founds nor recovers a cluster, and suggests no forced quorum. It may still join a cluster
// through a node that it accepts.

// tooOld returns the refusal of the node that was asked if its release is too old, or nil.
func (w seedReply) tooOld() *supported.TooOldError {
	old, ok := errors.AsType[*supported.TooOldError](w.Problem)
	if !ok {
		return nil
	}
	// A node without a tree may not know its own address yet.
	return &supported.TooOldError{Addr: w.Addr, Version: old.Version}
}

// waitForUpgrade returns the step that waits for the nodes of a round that are too old. ok is false if
// there are none.
func waitForUpgrade(round []seedReply) (step recovery.StartStep, ok bool) {
	var refusals []string
	for _, w := range round {
		if old := w.tooOld(); old != nil {
			refusals = append(refusals, old.Error())
		}
	}
	what := "an upgrade: " + strings.Join(refusals, "; ")
	return recovery.WaitFor(recovery.Obstacle{Cause: proto.ReasonOldRelease, What: what}), refusals != nil
}

// oldSenderError is the refusal of a tree whose sender has registered a release that is too old in it.
type oldSenderError struct {
	error
	releases map[string]string // the releases of all nodes in that tree, by id
}

func (e *oldSenderError) Unwrap() error { return e.error }

// checkSender returns an *oldSenderError if the node with the id sender, which has sent the tree v from
// addr, is too old. That catches a node whose hello names no release.
func checkSender(v store.View, sender, addr string) error {
	releases := make(map[string]string)
	for id := range registry.Nodes(v) {
		releases[id] = registry.Entry(v, id, ctl.Version)
	}
	if err := supported.Check(addr, releases[sender]); err != nil {
		return &oldSenderError{fmt.Errorf("%w: %w", handshake.ErrRefused, err), releases}
	}
	return nil
}

// noteReleases keeps the releases from a tree that checkSender has refused with err. From then on, askOne
// recognizes the old nodes by their ids, and the tree is not fetched again.
func (s *seeker) noteReleases(err error) {
	if old, ok := errors.AsType[*oldSenderError](err); ok {
		s.releases = old.releases
	}
}
