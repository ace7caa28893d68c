package e2e

import (
	"errors"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/stalls"
)

// expiredInStall reports whether a request has just failed because a stall used up the node's time
// for it. Without a stall, a request that expires was lost.
func expiredInStall(machine *stalls.Detector, sent time.Time, err error) bool {
	gaveUp := errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrReadonly) ||
		errors.Is(err, client.ErrNoQuorum) || errors.Is(err, client.ErrNotDurable)
	return gaveUp && time.Since(sent) >= consensus.DefaultTimeout && machine.StalledSince(sent)
}
