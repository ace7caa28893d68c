package admin

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// A change is refused if it leaves fewer than a majority alive, and no sooner.
func TestQuorumCheck(t *testing.T) {
	for _, c := range []struct {
		members, alive int
		refused        bool
	}{
		{0, 0, true}, {1, 0, true}, {1, 1, false},
		{2, 1, true}, {2, 2, false},
		{3, 1, true}, {3, 2, false},
		{4, 2, true}, {4, 3, false},
		{5, 2, true}, {5, 3, false},
	} {
		var after []*node
		for i := range c.members {
			after = append(after, &node{ID: fmt.Sprint(i), Answers: i < c.alive})
		}
		ch := &memberChange{cluster: &cluster{}}
		assert.Equal(t, c.refused, errors.Is(ch.checkQuorum(after), errRefused), c)
		ch.force = true
		assert.Equal(t, c.members == 0, ch.checkQuorum(after) != nil, c)
	}
}

// A follower without a journal is no spare, however far it is ahead.
func TestSpareHasJournal(t *testing.T) {
	says := &proto.Status{Recovery: &proto.RecoveryStatus{On: true}}
	follower := &node{ID: "F", Addr: "b:1", Answers: true, Applied: 9, Says: says}
	late := &node{ID: "L", Addr: "b:2", Answers: true, Applied: 1, Says: says, journal: "JL"}
	spare := &node{ID: "S", Addr: "b:3", Answers: true, Applied: 2, Says: says, journal: "JS"}
	for _, nodes := range [][]*node{{follower, late, spare}, {spare, late, follower}} {
		ch := &memberChange{cluster: &cluster{nodes: nodes}}
		for _, word := range []string{"", "b"} {
			n, err := ch.nodeForSlot(word)
			assert.Equal(t, []any{spare, nil}, []any{n, err}, word)
		}
	}

	says.Recovery.On = false
	assert.Equal(t, follower, bestSpare([]*node{spare, follower}))
}

// The columns continue below a free slot, whose line has no trailing blanks.
func TestMembersAroundFreeSlot(t *testing.T) {
	var b strings.Builder
	inv := &subcmd.Invocation{Out: cli.NewLineWriter(&b)}
	assert.Equal(t, nil, printMembers(inv, &cluster{
		slots: []slot{{Name: "0", ID: "AAAAAAAA"}, {Name: "1"}, {Name: "2", ID: "B"}},
		nodes: []*node{
			{ID: "AAAAAAAA", Addr: "10.0.0.1:8046", Error: "silent"},
			{ID: "B", Addr: "b:1", Error: "silent"},
		},
	}))

	inv.Out.Flush()
	assert.Equal(t, `SLOT  ID        ADDR           WRITES  ANSWERS
0     AAAAAAAA  10.0.0.1:8046  -       no: silent
1     free
2     B         b:1            -       no: silent
`, b.String())
}

// A member that has not returned since a recovery may have no address that anybody knows.
func TestMemberWithUnknownAddress(t *testing.T) {
	n := &node{ID: strings.Repeat("A", 16)}
	n.setEntry(ctl.Addr, ctl.NoAddr)
	assert.Equal(t, "it has not returned since the recovery",
		fmt.Sprint(n.askStatus(t.Context(), new(subcmd.Invocation))))
	assert.Equal(t, "unknown", n.Addr)
}
