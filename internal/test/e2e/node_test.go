package e2e

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// node is a doozerd that serves.
type node struct {
	*process
	addr string
	web  string // the page's URL, or "none"
	id   string
	c    *client.Client // connected to this node only
}

// startNode starts a doozerd without a page, unless args change that, and waits until it answers.
// No other program takes its address after its end, so another node can start there.
func startNode(t *testing.T, name string, args ...string) *node {
	t.Helper()
	return startNodeOf(t, "doozerd", nil, name, args...)
}

// startNodeOf is startNode for another program than this release's doozerd, or with additional
// environment variables.
func startNodeOf(t *testing.T, program string, env []string, name string, args ...string) *node {
	t.Helper()
	return startServing(t, program, env, name, args...).dialed(t)
}

// dialed gives a node its client, with the node's secret.
func (n *node) dialed(t *testing.T) *node {
	t.Helper()
	c, err := n.Node().Dial(timed(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	n.c = c
	return n
}

// startServing is startNodeOf without a client.
func startServing(t *testing.T, program string, env []string, name string, args ...string) *node {
	t.Helper()
	args = append([]string{"-l", freeAddr(t), "-w", "false"}, args...)
	return serving(t, startProgram(t, program, env, name, args...))
}

// serving waits until a doozerd answers.
func serving(t *testing.T, p *process) *node {
	t.Helper()
	n, err := p.AwaitNode(timed(t))
	assert.Equal(t, nil, err)
	return &node{process: p, addr: n.Addr, web: n.Web, id: n.ID}
}

// shortTimeout is a value of -timeout for tests in which members are removed. A healthy member is
// heard within it, also on a busy machine. Otherwise it could be removed, too, just before another
// one is killed, and there would be no majority.
const shortTimeout = "3"

// startCluster starts n nodes that are all members. Their names are A, B, ...
func startCluster(t *testing.T, n int, args ...string) []*node {
	t.Helper()
	return startClusterOf(t, "doozerd", nil, n, args...)
}

// startClusterOf is startCluster for another program, or with additional environment variables.
func startClusterOf(t *testing.T, program string, env []string, n int, args ...string) (nodes []*node) {
	t.Helper()
	_, err := testcluster.StartMembers(timed(t), n, func(i int, flags ...string) (*testcluster.Node, error) {
		nodes = append(nodes, startNodeOf(t, program, env, string(rune('A'+i)), append(flags, args...)...))
		return nodes[i].Node(), nil
	})
	assert.Equal(t, nil, err)
	return nodes
}

// joined waits until a node is a member that takes writes, and returns its slot.
func joined(t *testing.T, c *client.Client, n *node) (slot string) {
	t.Helper()
	awaitValue(t, c, "/ctl/node/"+n.id+"/writable", "true")
	slot = slotOf(t, c, n.id)
	assert.T(t, slot != "", n.Name+" takes writes and has no slot")
	return slot
}

// slotOf returns the file in /ctl/cal that contains an id, or "".
func slotOf(t *testing.T, c *client.Client, id string) (slot string) {
	t.Helper()
	err := repeatExpired(t, consensus.DefaultTimeout, func() (_ bool, err error) {
		slot, err = testcluster.SlotOf(timed(t), c, id)
		return errors.Is(err, client.ErrNoQuorum), err
	})
	assert.Equal(t, nil, err)
	return slot
}

// addrs returns the addresses of nodes.
func addrs(nodes []*node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.addr)
	}
	return list
}
