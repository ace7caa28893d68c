package health

import (
	"encoding/json"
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

// lacksMemory follows a node's address in the obstacle about memory. "doozerd roll" of release 1.9.0
// finds the node by this text, so it must never change.
const lacksMemory = " has too little memory for the tree: "

// UnmarshalJSON reads an obstacle that "doozer status" of any release has printed. Releases up to 1.9.0
// name a node that lacks memory only in the text.
func (o *Obstacle) UnmarshalJSON(text []byte) error {
	type withoutMethods Obstacle
	err := json.Unmarshal(text, (*withoutMethods)(o))
	if o.Cause == causeMemory.Name && o.Node == "" {
		o.Node, _, _ = strings.Cut(o.Why, lacksMemory)
	}
	return err
}
