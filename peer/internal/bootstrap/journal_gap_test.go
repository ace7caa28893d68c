package bootstrap

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// The host stopped before the journal had a snapshot for its newest part. So the changes in this
// part do not come back. But clients have seen their revisions, so the recovered cluster uses none
// of these again. They are far ahead of the time, as after a clock was wrong: otherwise the present
// time would be above them anyway.
func TestRecoveredClusterBeginsAboveGap(t *testing.T) {
	all := newHosts(t, 1)
	h := all.list[0]
	st := all.lastTree(1)
	set(t, st, "/user", "before the gap")
	writeJournal(t, h.dir, st.View())

	gap := store.FirstRev(time.Now().Add(240 * time.Hour))
	last := gap + 100*longDistance
	j, err := journal.Open(h.dir, journal.Config{})
	must(t, err)
	must(t, j.Begin("c", "another", gap))
	for _, rev := range []int64{gap + 1, last} {
		must(t, j.Append(&journal.Record{
			Rev:     rev,
			Time:    1,
			Changes: []*journal.Change{{Path: "/user", Value: []byte("behind the gap")}},
		}))
	}
	must(t, j.Commit())
	must(t, j.Close())

	n := h.start(func(cfg *Config) { cfg.Attach, cfg.Members = nil, 0 })
	poll.Until(t, "it continues", func() bool { return n.cluster() != "" })
	v, _ := n.view()
	assert.Equal(t, "before the gap", valueOf(v, "/user"))
	assert.T(t, n.tree.FirstCommit > last, n.tree.FirstCommit, last)
}
