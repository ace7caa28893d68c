package admin

import (
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure/securetest"
)

// reports returns what a node says about the members a, b and c. For each, - is quick and s is
// slow.
func reports(paces string, answers ...int64) *client.Status {
	s := new(client.Status)
	for i, us := range answers {
		s.Members = append(s.Members, proto.MemberStatus{ID: "abc"[i : i+1], Slow: paces[i] == 's', AnswerUS: us})
	}
	return s
}

func TestFindSlowMembers(t *testing.T) {
	for _, c := range []struct {
		name    string
		a, b, c *client.Status
		line    string
	}{
		{"all quick", reports("---", 0, 200, 300), reports("---", 200, 0, 300), reports("---", 200, 200, 0), ""},
		{
			"c is slow",
			reports("--s", 0, 200, 9140),
			reports("--s", 200, 0, 9060),
			reports("--s", 9000, 9000, 0),
			"slow: C:1, which answers in 9.1ms\n",
		},
		{
			"only c calls the others slow",
			reports("---", 0, 200, 300),
			reports("---", 200, 0, 300),
			reports("ss-", 9000, 9000, 0),
			"",
		},
		{
			"b does not answer",
			reports("--s", 0, 0, 25400),
			nil,
			reports("--s", 300, 0, 0),
			"slow: C:1, which answers in 25ms\n",
		},
		{"the members report no times", reports("", []int64{}...), nil, nil, ""},
	} {
		cl := &cluster{}
		for i, says := range []*client.Status{c.a, c.b, c.c} {
			if says != nil {
				says.ID, says.Member = "abc"[i:i+1], true
			}
			cl.nodes = append(cl.nodes, &node{
				ID:      "abc"[i : i+1],
				Addr:    "ABC"[i:i+1] + ":1",
				Slot:    "0",
				Says:    says,
				Answers: says != nil,
			})
		}
		cl.findSlowMembers()
		assert.Equal(t, c.line, cl.describeSlowMembers(), c.name)
	}
}

func TestStatusAndMembersNameSlowMember(t *testing.T) {
	cl := &cluster{}
	for i, id := range []string{"a", "b", "c"} {
		n := &node{ID: id, Addr: id + ":1", Slot: "012"[i : i+1], Says: reports("--s", 200, 200, 9000), Answers: true}
		n.Says.Recovery = new(proto.RecoveryStatus)
		cl.nodes, cl.slots = append(cl.nodes, n), append(cl.slots, slot{Name: n.Slot, ID: id})
	}
	cl.findSlowMembers()

	var b strings.Builder
	inv := &subcmd.Invocation{Out: cli.NewLineWriter(&b)}
	assert.Equal(t, nil, printMembers(inv, cl))
	inv.Out.Flush()
	assert.T(t, strings.HasSuffix(b.String(), "yes (slow: 9ms)\n") && strings.Count(b.String(), "slow") == 1, b.String())

	printStatus(inv, cl)
	inv.Out.Flush()
	assert.T(t, strings.Contains(b.String(), "\nslow: c:1, which answers in 9ms\n"), b.String())
}

// A node that is killed during the handshake is gone, and not one without TLS.
func TestNodeKilledInHandshake(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			l.Close()
			c.Close()
		}
	}()

	n := &node{ID: strings.Repeat("A", 16), Addr: l.Addr().String()}
	inv := new(subcmd.Invocation)
	inv.TLS, inv.Timeouts.Node = securetest.New(t, "ca").Client(t), time.Minute
	(&cluster{nodes: []*node{n}}).askNodes(t.Context(), inv)
	assert.Equal(t, syscall.ECONNREFUSED.Error(), n.Error)
}
