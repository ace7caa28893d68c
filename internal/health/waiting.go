package health

import (
	"slices"
	"strings"
)

// Wait is a node that serves no clients yet.
type Wait struct {
	Addr string
	For  string // what it waits for
}

// ForCluster is what a node waits for while it knows no more exact reason.
const ForCluster = "its cluster"

// ForMoment begins what a node waits for if nothing is missing, and it continues by itself.
const ForMoment = "a moment: "

// ForDecision begins what a node waits for if only an operator can end the wait.
const ForDecision = "a decision: "

// ForConflict begins what a node waits for if it cannot follow the cluster that it has met.
const ForConflict = ForDecision + "this node has the data of another cluster"

// ForJournals returns what a recovered node waits for, given why it refuses clients.
func ForJournals(closed string) string { return "the journals: " + closed }

const waitsFor = " waits for "

// String returns the clause by which a node tells clients why it waits.
func (w Wait) String() string { return w.Addr + waitsFor + w.For }

// ParseWait reads the refusal of the waiting node at addr. A node that keeps its reason secret, or
// is of an older release, does not name itself.
func ParseWait(addr, refusal string) Wait {
	name, whom, ok := strings.Cut(refusal, waitsFor)
	switch {
	case ok && name == "the node":
		return Wait{addr, whom}
	case ok && !strings.Contains(name, " "):
		return Wait{name, whom}
	case strings.Contains(refusal, "recovered cluster"): // it has a tree, and its server refuses
		return Wait{addr, ForJournals(refusal)}
	}
	return Wait{addr, ForCluster}
}

// waiting returns the finding about nodes that wait.
func waiting(nodes []Wait) Finding {
	var clauses []string
	cure := "Start or repair what is missing, and restart no node that runs"
	for _, w := range nodes {
		clauses = append(clauses, w.String())
		if strings.HasPrefix(w.For, ForMoment) { // the others wait for this node
			cure = "Look again in a few seconds, and restart no node that runs"
		}
		if strings.HasPrefix(w.For, ForDecision) {
			cure = "Decide as the node says, and delete no journal"
		}
	}
	if slices.ContainsFunc(nodes, func(w Wait) bool { return strings.HasPrefix(w.For, ForConflict) }) {
		return Finding{Down, "conflict", "two clusters have met: " + list(clauses, "; "),
			"The other cluster may still serve clients. Decide whose data counts, and delete no journal"}
	}
	return Finding{Down, "waits", "no clients are served yet: " + list(clauses, "; "), cure}
}
