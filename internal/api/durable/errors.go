package durable

import (
	"errors"
	"fmt"

	"github.com/ha/doozer/proto"
)

var (
	// ErrNoJournals refuses a durable write in a cluster without journals. The write is not applied.
	ErrNoJournals = errors.New(proto.DetailNoJournals +
		": no write can be durable, because the nodes have no journals: start doozerd with -data-dir")

	// ErrLate matches the errors of NotInTime.
	ErrLate = errors.New(proto.DetailNotDurable)
)

// NotInTime returns the error for a write that was applied at revision rev, and did not become
// durable within WriteLimit. Clients that do not know durable writes take it for "outcome unknown",
// which is correct: the write is lost if a majority of the members ends before it is on disk.
func NotInTime(rev int64) error {
	return fmt.Errorf("%w: a quorum of the journals has not saved revision %d yet", ErrLate, rev)
}
