package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// fakeNode is a node whose status the test sets.
type fakeNode struct {
	apitest.Node
	mu     sync.Mutex
	status proto.Status
	err    error
}

func (n *fakeNode) Status(context.Context) (*proto.Status, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.status
	s.Members = slices.Clone(s.Members)
	return &s, n.err
}

// hears sets how many milliseconds ago the node heard each of its members.
func (n *fakeNode) hears(ms ...int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.status.Members = nil
	for i, heard := range ms {
		n.status.Members = append(n.status.Members, proto.MemberStatus{
			ID:      string(rune('A' + i)),
			HeardMS: heard,
			Suspect: heard < 0 || heard >= 1000,
			Links:   len(ms),
			Applied: 100,
		})
	}
	n.status.Quorum = len(ms)/2 + 1
}

// brief writes a node as a line: id, slot, role, state, applied revision and lag.
func brief(n *nodeInfo) string {
	words := []string{n.ID, n.Slot, n.Role, "silent", fmt.Sprint(n.Applied)}
	if n.Alive {
		words[3] = "alive"
	}
	if n.Suspect {
		words[3] += ",suspect"
	}
	if n.Cut > 0 {
		words[3] += fmt.Sprint(",cut", n.Cut)
	}
	if n.Writable {
		words[3] += ",writable"
	}
	if n.Lag != nil {
		words = append(words, fmt.Sprint(*n.Lag))
	}
	return strings.Join(words, " ")
}

func TestJudge(t *testing.T) {
	members := []proto.MemberStatus{
		{ID: "A", Links: 2, Applied: 90},
		{ID: "B", Links: 2, Applied: 100, HeardMS: 8, Suspect: true},
		{ID: "C", Links: 1, Applied: 60, HeardMS: 4000, Suspect: true},
	}

	apart := []proto.MemberStatus{{ID: "A", Links: 3}, {ID: "B", Links: 2}, {ID: "C", Links: 2}}
	status := func(quorum int) *proto.Status {
		return &proto.Status{ID: "A", Applied: 95, Quorum: quorum, Members: members}
	}
	a := registered{id: "A", Node: ctl.Node{Addr: "a:1", Writable: true, Applied: 80}, pulse: 82, sign: 82}
	slots := []slotInfo{{Slot: "0", ID: "A"}, {Slot: "1", ID: "B"}, {Slot: "2", ID: "C"}}
	for _, c := range []struct {
		name   string
		status *proto.Status
		tree   registry
		nodes  []string
	}{
		{
			"members, as they are heard",
			status(2),
			registry{
				slots: slots,
				nodes: []registered{
					a,
					{id: "B", Node: ctl.Node{Writable: true}},
					{id: "C", Node: ctl.Node{Writable: true, Applied: 70}},
				},
			},
			[]string{
				"A 0 member alive,writable 95 5",
				"B 1 member alive,suspect,writable 100 0",
				"C 2 member silent,suspect 70",
			},
		},
		{
			"without a majority nobody takes writes",
			status(3),
			registry{slots: slots, nodes: []registered{a, {id: "B", Node: ctl.Node{Writable: true}}, {id: "C"}}},
			[]string{"A 0 member alive 95 5", "B 1 member alive,suspect 100 0", "C 2 member silent,suspect 60"},
		},
		{
			"two that do not hear each other",
			&proto.Status{ID: "A", Quorum: 2, Members: apart},
			registry{slots: slots, nodes: []registered{a, {id: "B"}, {id: "C"}}},
			[]string{"A 0 member alive,writable 0 0", "B 1 member alive,cut1 0 0", "C 2 member alive,cut1 0 0"},
		},
		{
			"one in force that nothing is registered of",
			status(2),
			registry{slots: slots[:2], nodes: []registered{a, {id: "B"}}},
			[]string{"A 0 member alive,writable 95 5", "B 1 member alive,suspect 100 0", "C  shunned silent,suspect 60"},
		},
		{
			"followers, by their pulses",
			status(2),
			registry{slots: slots, old: 50, nodes: []registered{
				a,
				{id: "B"},
				{id: "C"},
				{id: "D", Node: ctl.Node{Applied: 77}, pulse: 80, sign: 80},
				{id: "E", Node: ctl.Node{Applied: 20}, pulse: 80, sign: 80},
				{id: "F", Node: ctl.Node{Applied: 40}, pulse: 41, sign: 49},
			}},
			[]string{
				"A 0 member alive,writable 95 5",
				"B 1 member alive,suspect 100 0",
				"C 2 member silent,suspect 60",
				"D  follower alive 77 0",
				"E  follower alive 20 57",
				"F  follower silent 40",
			},
		},
		{
			"who lost a slot",
			status(2),
			registry{
				slots: []slotInfo{slots[0], slots[1], {Slot: "2", Lost: "D"}},
				nodes: []registered{a, {id: "B"}, {id: "C"}, {id: "D", sign: 9}},
			},
			[]string{
				"A 0 member alive,writable 95 5",
				"B 1 member alive,suspect 100 0",
				"C  shunned silent,suspect 60",
				"D  shunned alive 0",
			},
		},
	} {
		var got []string
		for _, n := range describeCluster(c.status, &c.tree).Nodes {
			got = append(got, brief(&n))
		}
		assert.Equal(t, c.nodes, got, c.name)
	}
}

// register writes the files that a node writes about itself.
func register(w *writer, id string) {
	w.set("/ctl/node/"+id+"/addr", strings.ToLower(id)+":8046")
	w.set("/ctl/node/"+id+"/hostname", "host-"+id)
	w.set("/ctl/node/"+id+"/version", "v1")
	w.set("/ctl/node/"+id+"/writable", "true")
	pulse(w, id)
}

func pulse(w *writer, id string) {
	w.set("/ctl/node/"+id+"/applied", fmt.Sprint(w.View().Applied()))
}

func clusterOf(t *testing.T, url string) (c clusterInfo) {
	t.Helper()
	got := call(t, "GET", url+"/v1/cluster", "")
	assert.Equal(t, http.StatusOK, got.status, got.body)
	assert.Equal(t, nil, json.Unmarshal([]byte(got.body), &c))
	return c
}

func TestClusterOverHTTP(t *testing.T) {
	w := newWriter(t, store.Config{})
	n := &fakeNode{status: proto.Status{ID: "A", Addr: "a:8046", Applied: 100, LeaseMS: 20}}
	n.hears(0, 3, 5000)
	_, url := start(t, Config{Store: w.Store, Node: n})
	for i, id := range []string{"A", "B", "C"} {
		register(w, id)
		w.set(fmt.Sprint("/ctl/cal/", i), id)
	}
	register(w, "D") // a follower
	w.set("/ctl/cal/3", "TYPO")
	w.set("/ctl/cal/4", "")
	w.set("/ctl/cal/5", "/../\x00"+strings.Repeat("long ", 10_000))
	c := clusterOf(t, url)
	assert.Equal(t, "A", c.Node.ID)
	assert.Equal(t, weak, c.Health)
	assert.Equal(t,
		[]slotInfo{
			{Slot: "0", ID: "A"},
			{Slot: "1", ID: "B"},
			{Slot: "2", ID: "C"},
			{Slot: "3", ID: "TYPO", Unknown: true},
			{Slot: "4"},
		}, c.Slots[:5])
	assert.T(t, c.Slots[5].Unknown && len(c.Slots[5].ID) == previewLen, c.Slots[5])
	assert.Equal(t, 4, len(c.Nodes))
	b := c.Nodes[1]
	assert.Equal(t, []string{"B", "b:8046", "host-B", "v1"}, []string{b.ID, b.Addr, b.Host, b.Version})
	assert.T(t, c.Nodes[3].Alive)

	// The members shun C, whose address is still known. D no longer writes pulses.
	w.set("/ctl/cal/2", "")
	for _, file := range []string{"addr", "hostname", "version", "writable", "applied"} {
		w.del("/ctl/node/C/" + file)
	}
	for range oldPulses + 1 {
		pulse(w, "A")
	}
	c = clusterOf(t, url)
	assert.Equal(t, slotInfo{Slot: "2", Lost: "C"}, c.Slots[2])
	assert.Equal(t, "c:8046", c.Nodes[2].Addr)
	assert.Equal(t, "shunned", c.Nodes[2].Role)
	assert.T(t, !c.Nodes[2].Alive)
	assert.T(t, !c.Nodes[3].Alive)

	n.mu.Lock()
	n.err = api.ErrReadonly // it is about to end
	n.mu.Unlock()
	assert.Equal(t, http.StatusServiceUnavailable, call(t, "GET", url+"/v1/cluster", "").status)
}

// setQuota sets the first quota, and waits until the size of its directory is known.
func (w *writer) setQuota(path, size string) {
	w.set(path, size)
	for len(w.Store.Quotas()) == 0 {
		runtime.Gosched()
	}
}

// full is a node without room.
type full struct{ lone }

func (full) Propose(ps []api.Proposal) {
	apitest.Fail(ps, &store.QuotaError{
		Charge: store.Charge{Quota: store.Quota{File: "/ctl/quota/x", Dir: "/x", Used: 8, Max: 10}, Adds: 3},
	})
}

func TestWithoutRoom(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: full{lone{w}}})
	const says = `{"error":"OTHER","detail":"over quota: /x has 8 of 10 bytes (/ctl/quota/x), and this adds 3","reason":"OVER_QUOTA"}`
	got := call(t, "PUT", url+"/v1/files/x/y", "abc")
	assert.Equal(t, 507, got.status)
	assert.Equal(t, says, got.body)
	got = call(t, "POST", url+"/v1/txn", `{"steps":[{"op":"set","path":"/x/y","rev":-1,"value":"abc"}]}`,
		"Content-Type", "application/json")
	assert.Equal(t, 507, got.status)
	assert.Equal(t, says, got.body)
}

func TestClusterNamesSlowMember(t *testing.T) {
	w := newWriter(t, store.Config{})
	n := &fakeNode{status: proto.Status{ID: "A"}}
	n.hears(0, 3, 3)
	n.status.Members[2].Slow = true
	_, url := start(t, Config{Store: w.Store, Node: n})
	for i, id := range []string{"A", "B", "C"} {
		register(w, id)
		w.set(fmt.Sprint("/ctl/cal/", i), id)
	}
	c := clusterOf(t, url)
	assert.Equal(t, []bool{false, false, true}, []bool{c.Nodes[0].Slow, c.Nodes[1].Slow, c.Nodes[2].Slow})
	assert.Equal(t, weak, c.Health)
}

func TestNodeStates(t *testing.T) {
	st := &proto.Status{
		ID: "A", Hears: map[string][]string{"B": {"A", "far"}}, Restarting: []string{"r:1"}, Uncallable: []string{"closed"},
		Recovery: &proto.RecoveryStatus{Conflicts: []proto.Conflict{{Addr: "other:1"}}},
	}
	for want, n := range map[string]nodeInfo{
		"well: well":                       {Alive: true},
		"down: has another cluster's data": {Alive: true, Addr: "other:1"},
		"weak: cut off from this node":     {ID: "far"},
		"down: unreachable":                {ID: "C", HeardMS: -1},
		"down: unreachable for 7 s":        {ID: "C", HeardMS: 7100},
		"down: unreachable for 3 min":      {ID: "C", HeardMS: 185_000},
		"weak: alive, without its slot":    {Alive: true, Role: "shunned"},
		"weak: keeps restarting":           {Alive: true, Addr: "r:1"},
		"weak: accepts no connection":      {Alive: true, ID: "closed"},
		"weak: suspect":                    {Alive: true, Suspect: true},
		"weak: slow":                       {Alive: true, Slow: true},
		"weak: slow: answers in 9.1 ms":    {Alive: true, Slow: true, AnswerUS: 9140},
		"weak: cut off from 1 other":       {Alive: true, Cut: 1},
		"weak: cut off from 2 others":      {Alive: true, Cut: 2},
	} {
		health, state := n.assess(st)
		assert.Equal(t, want, health+": "+state)
	}
}
