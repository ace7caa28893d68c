package bootstrap

import (
	"errors"
	"strings"

	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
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
