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
	assert.Equal(t, 0, len(describeCluster(new(proto.Status), new(registry)).Recovery))
}
