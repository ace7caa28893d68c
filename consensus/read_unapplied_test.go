package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

// A holder knows a mutation that another member has applied before it, while its read leases last.
func TestHolderKnowsUnappliedMutations(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(_, to ID, msg *Message) bool { return to == "c" && msg.Kind != Nominate }
	c.propose("a", 1)
	c.run()
	c.mustEnd("a", 1, OK)
	assert.T(t, !c.mayRead("c"), "c has applied the write")

	var got []string
	collect := func(mutation []byte) bool {
		got = append(got, string(mutation))
		return true
	}
	m := c.ms["c"]
	assert.T(t, m.EachUnappliedIs(c.now, collect), "with read leases")
	assert.Equal(t, []string{"a-1"}, got)
	assert.T(t, !m.EachUnappliedIs(c.now, func([]byte) bool { return false }), "with a harmful mutation")
	assert.T(t, !m.EachUnappliedIs(c.now+int64(readLeaseTime), collect), "after the read leases")
}
