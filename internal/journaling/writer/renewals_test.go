package writer

import (
	"testing"
	"time"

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
	for range 2 {
		assert.T(t, keeps(renewal), "the format is only announced")
	}
	assert.Equal(t, 2, reads)

	assert.T(t, keeps(&journal.Change{Path: ctl.Format, Value: []byte("3")}))
	assert.T(t, !keeps(renewal))
	assert.T(t, keeps(renewal, other), "a transaction with another change")
	assert.T(t, keeps(&journal.Change{Path: renewal.Path, Writes: 1}), "a new session")
	assert.T(t, keeps(&journal.Change{Path: renewal.Path, Del: true}), "its end")
	assert.T(t, keeps(&journal.Change{Path: renewal.Path + "/below", Writes: 2}), "no session")
}

// A backup that has all changes but renewals is not behind.
func TestDroppedRenewalsAreNoLag(t *testing.T) {
	f := &tailer{state: newState("", "")}
	filter := f.newRenewalFilter(t.Context())
	filter.noteFormat([]byte("3"))
	lagAfter := func(rev int64, path string) int64 {
		f.state.setClusterRev(rev, "node", time.Now())
		filter.dropRenewals([]*journal.Record{{Rev: rev, Changes: []*journal.Change{{Path: path, Writes: 2}}}})
		return f.state.get(time.Now()).LagRevs
	}
	const session = ctl.Sessions + "/s"

	assert.Equal(t, int64(11), lagAfter(11, session), "the first snapshot is missing")
	f.state.setDurable(10, nil)
	assert.Equal(t, int64(0), lagAfter(12, session))
	assert.Equal(t, int64(1), lagAfter(13, "/a"))
	assert.Equal(t, int64(4), lagAfter(14, session), "a change before it is not on disk")
	f.state.setDurable(13, nil)
	assert.Equal(t, 0.0, f.state.get(time.Now().Add(time.Hour)).LagSeconds)
}
