package health

import (
	"slices"

	"github.com/ha/doozer/proto"
)

// The prefixes of what a node waits for.
const (
	ForMoment   = "a moment: "   // with proto.ReasonStarting
	ForDecision = "a decision: " // with proto.ReasonNeedsDecision and proto.ReasonConflict
)

// Wait is a node that serves no clients yet.
type Wait struct {
	Cause  proto.Reason
	Clause string // names the node, and what it waits for
}

// NewWait returns the Wait of the node at addr.
func NewWait(addr string, w proto.Wait) Wait { return Wait{w.Cause, addr + " waits for " + w.For} }

// ForOthers returns the state of a node that waits for other nodes or a journal. The text whom says for
// which.
func ForOthers(whom string) proto.Wait { return proto.Wait{Cause: proto.ReasonWaiting, For: whom} }

// ForCluster is what a node waits for while it knows no more exact reason.
const ForCluster = "its cluster"

// ForJournals returns the state of a recovered node that waits for the journals. The text closed says
// why it refuses clients.
func ForJournals(closed string) proto.Wait {
	return proto.Wait{Cause: proto.ReasonRecovering, For: "the journals: " + closed}
}

// NeedsOperator reports whether only an operator can end a wait.
func NeedsOperator(cause proto.Reason) bool {
	return cause == proto.ReasonNeedsDecision || cause == proto.ReasonConflict || cause == proto.ReasonOldRelease
}

// WaitOfRefusal returns the Wait of the node at addr, which has refused a client with READONLY.
func WaitOfRefusal(addr string, reason proto.Reason, detail string) Wait {
	switch reason {
	case "", proto.ReasonNoTree:
		return NewWait(addr, ForOthers(ForCluster+": see its log"))
	case proto.ReasonRecovering:
		return NewWait(addr, ForJournals(detail))
	}
	return Wait{reason, detail}
}

// waiting returns the finding about nodes that wait. If their causes differ, the advice is for the cause
// that most needs an operator.
func waiting(nodes []Wait) Finding {
	var clauses []string
	var causes []proto.Reason
	for _, w := range nodes {
		clauses, causes = append(clauses, w.Clause), append(causes, w.Cause)
	}

	cure := "Start or repair what is missing, and restart no node that runs"
	switch {
	case slices.Contains(causes, proto.ReasonConflict):
		return Finding{Down, causeConflict, "two clusters have met: " + list(clauses, "; "),
			"The other cluster may still serve clients. Decide whose data counts, and delete no journal"}
	case slices.Contains(causes, proto.ReasonOldRelease):
		return Finding{Down, causeOldRelease, "no clients are served yet: " + list(clauses, "; "), cureOldRelease}
	case slices.Contains(causes, proto.ReasonNeedsDecision):
		cure = "Decide as the node says, and delete no journal"
	case slices.Contains(causes, proto.ReasonStarting): // The other nodes wait for the starting node.
		cure = "Look again in a few seconds, and restart no node that runs"
	}
	return Finding{Down, causeWaits, "no clients are served yet: " + list(clauses, "; "), cure}
}
