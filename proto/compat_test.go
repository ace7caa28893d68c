package proto

import (
	"testing"

	"github.com/bmizerany/assert"
)

// Released programs send and search these texts, so this test must not follow a new wording.
func TestReleasedDetails(t *testing.T) {
	for code, details := range map[Response_Err]map[string]Reason{
		Response_OTHER: {
			"outcome unknown":                           "OUTCOME_UNKNOWN",
			"outcome unknown: not durable: why":         "NOT_DURABLE",
			"no quorum":                                 "NO_QUORUM",
			"node full":                                 "NODE_FULL",
			"step 12: over quota: /a":                   "OVER_QUOTA",
			"permission denied":                         "PERMISSION_DENIED",
			"recovery is off: why":                      "NO_JOURNALS",
			"value too large":                           "VALUE_TOO_LARGE",
			"some nodes are too old for this: a:1":      "OLD_NODES",
			"the secrets differ (DOOZER_RWSECRET): why": "SECRETS_DIFFER",
			"no quorum yet":                             "",
			"step x: no quorum":                         "",
		},
		Response_TOO_LATE: {
			"the cluster has recovered since: why": "RECOVERED",
			"the rights of the user have changed":  "RIGHTS_CHANGED",
		},
		Response_READONLY: {"the node waits for its cluster: see its log": "NO_TREE", "no quorum": ""},
	} {
		for detail, want := range details {
			assert.Equal(t, want, NewRefusal(code, "", detail).Cause(), detail)
			assert.Equal(t, Reason("NEW"), NewRefusal(code, "NEW", detail).Cause(), detail)
		}
	}
}
