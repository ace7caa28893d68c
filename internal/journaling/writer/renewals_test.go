package writer

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
)

// A backup drops renewals and nothing else, and only when it knows that the format allows it.
func TestBackupDropsRenewals(t *testing.T) {
	reads, failure := 0, client.ErrUnreachable
	filter := renewalFilter{readFormat: func() ([]byte, error) {
		reads++
		return []byte("2 next 3"), failure
	}}
	keeps := func(changes ...*journal.Change) bool {
		return len(filter.dropRenewals([]*journal.Record{{Changes: changes}})) == 1
	}
	renewal := &journal.Change{Path: ctl.Sessions + "/s", Writes: 2}
	other := &journal.Change{Path: "/a", Writes: 2}

	assert.T(t, keeps(other) && reads == 0)
	assert.T(t, keeps(renewal), "the format is unknown")
	failure = nil
	assert.T(t, keeps(renewal) && keeps(renewal), "the format is only announced")
	assert.Equal(t, 2, reads)

	assert.T(t, keeps(&journal.Change{Path: ctl.Format, Value: []byte("3")}))
	assert.T(t, !keeps(renewal))
	assert.T(t, keeps(renewal, other), "a transaction with another change")
	assert.T(t, keeps(&journal.Change{Path: renewal.Path, Writes: 1}), "a new session")
	assert.T(t, keeps(&journal.Change{Path: renewal.Path, Del: true}), "its end")
	assert.T(t, keeps(&journal.Change{Path: renewal.Path + "/below", Writes: 2}), "no session")
}
