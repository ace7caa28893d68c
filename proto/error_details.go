package proto

import (
	"strconv"
	"strings"
)

// The details of errors that have the code OTHER. They are part of the protocol (see doc/proto.md), so
// they never change. Our own code decides by a Reason. In a response, a detail may follow the number of
// a step, and continue after a colon: "step 2: over quota: /a has 8 of 10 bytes".
const (
	DetailOutcomeUnknown = "outcome unknown"              // the write may have happened, or may still happen
	DetailNotDurable     = "outcome unknown: not durable" // the write was applied, but is not known to be on disk
	DetailNoQuorum       = "no quorum"                    // no quorum confirmed the read in time
	DetailNodeFull       = "node full"                    // the node has too many clients or watches
	DetailOverQuota      = "over quota"                   // the text of store.ErrQuota
	DetailDenied         = "permission denied"            // the request needs a secret, or another one
	DetailNoJournals     = "recovery is off"              // a durable write needs journals
	DetailValueTooLarge  = "value too large"              // above MaxValue
	DetailLockHeld       = "the lock is held"             // the write would take a lock from a program that may still run
)

// DetailStep begins the detail of any error of one step of a transaction. The number of the step
// follows, counted from 1.
const DetailStep = "step "

// CutStep splits a detail into the number of the step and the rest. Without a step the number is 0.
func CutStep(detail string) (step int, rest string) {
	after, ok := strings.CutPrefix(detail, DetailStep)
	if !ok {
		return 0, detail
	}
	number, rest, _ := strings.Cut(after, ": ")
	step, err := strconv.Atoi(number)
	if err != nil || step < 1 {
		return 0, detail
	}
	return step, rest
}

// DetailRecovered is the detail of TOO_LATE for a watch that cannot cross a recovery. All nodes
// answer the same, so a client need not ask another one.
const DetailRecovered = "the cluster has recovered since"

// DetailRightsChanged is the detail of TOO_LATE for a watch whose user's read
// permissions change. All nodes answer the same.
const DetailRightsChanged = "the rights of the user have changed"

// The details of ReasonNoTree and ReasonSecretsDiffer.
const (
	DetailNoTree        = "the node waits for its cluster: see its log"
	DetailSecretsDiffer = "the secrets differ (DOOZER_RWSECRET)"
)

// HasDetail reports whether detail equals want, ignoring a step number before it and further text after
// a colon. For example, "step 2: over quota: /a is full" matches "over quota".
func HasDetail(detail, want string) bool {
	_, ofStep := CutStep(detail)
	if ofStep != "" {
		detail = ofStep
	}
	rest, ok := strings.CutPrefix(detail, want)
	return ok && (rest == "" || strings.HasPrefix(rest, ": "))
}
