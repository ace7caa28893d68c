package health

import (
	"strings"

	"github.com/ha/doozer/proto"
)

// These words stand for a reason in release 1.1.0, so they never change.
const (
	waitsFor = " waits for "
	// ForMoment begins the words for proto.ReasonStarting.
	ForMoment = "a moment: "
	// ForDecision begins those for proto.ReasonNeedsDecision and proto.ReasonConflict.
	ForDecision = "a decision: "
	// RecoveredCluster is a part of each refusal with proto.ReasonRecovering.
	RecoveredCluster = "recovered cluster"
)

// parseOldRefusal is WaitOfRefusal for nodes up to release 1.1.0, which send no reason.
func parseOldRefusal(addr, detail string) Wait {
	name, whom, ok := strings.Cut(detail, waitsFor)
	switch {
	case ok && !strings.Contains(name, " "):
		return NewWait(name, WaitInWords(whom))
	case strings.Contains(detail, RecoveredCluster):
		return NewWait(addr, ForJournals(detail))
	}
	return NewWait(addr, ForOthers(ForCluster))
}

// WaitInWords returns the wait of which an older node, or a caller of a released function, has
// given only the words.
func WaitInWords(whom string) proto.Wait {
	switch {
	case strings.HasPrefix(whom, ForMoment):
		return proto.Wait{Cause: proto.ReasonStarting, For: whom}
	case strings.HasPrefix(whom, ForDecision):
		return proto.Wait{Cause: proto.ReasonNeedsDecision, For: whom}
	}
	return ForOthers(whom)
}
