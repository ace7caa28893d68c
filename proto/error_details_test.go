package proto

import (
	"testing"

	"github.com/bmizerany/assert"
)

// doc/proto.md promises these texts to programs, so this test must not follow a new wording.
func TestStableDetails(t *testing.T) {
	for sent, detail := range map[string]string{
		"outcome unknown":                   DetailOutcomeUnknown,
		"outcome unknown: not durable: why": DetailNotDurable,
		"no quorum":                         DetailNoQuorum,
		"node full":                         DetailNodeFull,
		"step 12: over quota: /a":           DetailOverQuota,
		"permission denied":                 DetailDenied,
		"recovery is off: why":              DetailNoJournals,
		"value too large":                   DetailValueTooLarge,
		"the lock is held: /a":              DetailLockHeld,
	} {
		assert.T(t, HasDetail(sent, detail), sent)
	}
	for _, sent := range []string{"no quorum yet", "step x: no quorum"} {
		assert.T(t, !HasDetail(sent, DetailNoQuorum), sent)
	}
}
