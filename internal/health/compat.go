package health

import (
	"strings"

	"github.com/ha/doozer/proto"
)

// Release 1.1.0 recognizes why a node waits by these texts, so they must never change.
const (
	waitsFor = " waits for "
	// ForMoment is the prefix of the text for proto.ReasonStarting.
	ForMoment = "a moment: "
	// ForDecision is the prefix of the texts for proto.ReasonNeedsDecision and proto.ReasonConflict.
	ForDecision = "a decision: "
	// RecoveredCluster is a part of each refusal with proto.ReasonRecovering.
	RecoveredCluster = "recovered cluster"
)

// parseOldRefusal derives why the node at addr waits from the text of its READONLY error. Nodes up to
// release 1.1.0 send no reason code.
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

// WaitInWords derives a proto.Wait from the text that says what a node waits for. Older nodes, and
// callers of released functions, provide only that text.
func WaitInWords(whom string) proto.Wait {
	switch {
	case strings.HasPrefix(whom, ForMoment):
		return proto.Wait{Cause: proto.ReasonStarting, For: whom}
	case strings.HasPrefix(whom, ForDecision):
		return proto.Wait{Cause: proto.ReasonNeedsDecision, For: whom}
	}
	return ForOthers(whom)
}
