package web

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// The summary of the cluster names journals that are behind, and the section about recovery says
// which they are.
func TestSummaryOfJournals(t *testing.T) {
	const late = 61_000
	for _, c := range []struct {
		majority int64
		journals []int64
		says     string
	}{
		{1000, []int64{1000, 60_000, 1000}, ""},
		{1000, []int64{1000, late, 1000}, " 1 of 3 journals is behind or silent."},
		{1000, []int64{1000, late, 1000, late, 1000}, " 2 of 5 journals are behind or silent."},
		{
			late,
			[]int64{late, late, 1000},
			" 2 of 3 journals are behind or silent: a power cut loses the changes since.",
		},
	} {
		status := &proto.Status{
			Quorum:   1,
			Members:  []proto.MemberStatus{{}},
			MaxBytes: -1,
			Recovery: &proto.RecoveryStatus{On: true, Durable: 7, BehindMS: c.majority},
		}
		for _, behind := range c.journals {
			status.Recovery.Journals = append(status.Recovery.Journals, proto.JournalStatus{
				ID:       "J",
				Rev:      7,
				BehindMS: behind,
			})
		}
		health, says := summarizeCluster(status, nil)
		assert.Equal(t, "1 member, and it is well: its loss stops writes."+c.says, says)
		assert.Equal(t, c.says != "", health == weak)
	}

	got := describeCluster(&proto.Status{Recovery: &proto.RecoveryStatus{}}, new(registry))
	assert.Equal(t, []string{"Recovery is off."}, got.Recovery)
	got = describeCluster(&proto.Status{Recovery: &proto.RecoveryStatus{On: true, Awaits: "b:1"}}, new(registry))
	assert.T(t, strings.HasPrefix(got.Recovery[0], "This node waits for b:1, "), got.Recovery)
	assert.Equal(t, 0, len(describeCluster(new(proto.Status), new(registry)).Recovery))
}
