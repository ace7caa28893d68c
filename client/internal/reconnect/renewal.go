package reconnect

import (
	"slices"
	"time"
)

// RenewalStep is what a session does next.
type RenewalStep string

// The steps that NextRenewalStep can return.
const (
	Wait        RenewalStep = "wait"
	Send        RenewalStep = "send"
	Hedge       RenewalStep = "hedge" // also send a renewal to a node that has no unanswered one
	GiveUpLocks RenewalStep = "give up locks"
)

// NextRenewalStep returns what a session does next. age is the time since the last successful renewal
// was sent, and open has the time since each unanswered one was sent. inDoubt says that the session has
// already given up its locks. If the step is Wait, the second result says for how long.
//
// The clients for Python and TypeScript have the same rule. client/testdata/renewal.json tests all
// three.
func NextRenewalStep(age, lease time.Duration, open []time.Duration, inDoubt bool) (RenewalStep, time.Duration) {
	untilLost := Never
	if !inDoubt {
		untilLost = LostAfter(lease) - age
	}
	step, pause := Send, renewAfter(lease)-age
	if len(open) > 0 {
		step, pause = Hedge, max(HedgeAfter(lease)-age, hedgeGap(lease)-slices.Min(open))
	}

	switch {
	case untilLost <= 0:
		return GiveUpLocks, 0
	case pause <= 0:
		return step, 0
	}
	return Wait, min(pause, untilLost)
}
