package web

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// The page has a section about recovery, if the node reports it.
func TestDescribeRecovery(t *testing.T) {
	got := describeCluster(&proto.Status{Recovery: &proto.RecoveryStatus{}}, new(registry))
	assert.Equal(t, []string{"Recovery is off."}, got.Recovery)
	got = describeCluster(&proto.Status{Recovery: &proto.RecoveryStatus{On: true, Awaits: "b:1"}}, new(registry))
	assert.T(t, strings.HasPrefix(got.Recovery[0], "This node waits for b:1, "), got.Recovery)
	late := &proto.RecoveryStatus{Journals: []proto.JournalStatus{{ID: "J", Addr: "b:1", Rev: 1, BehindMS: 90_000}}}
	got = describeCluster(&proto.Status{Recovery: late}, new(registry))
	assert.Equal(t, "The journal of b:1 (J) is 90 s behind: look at its log.", got.Recovery[1])
	assert.Equal(t, 0, len(describeCluster(new(proto.Status), new(registry)).Recovery))
}
