package main

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// Nodes that begin at once, with the same command line, become one cluster by the name service, and
// a client finds it there by its name.
func TestNameService(t *testing.T) {
	boot := "doozer:?ca=" + startNode(t, "-c", "names").addr()
	var nodes []*testNode
	for range 4 {
		nodes = append(nodes, startNode(t, "-b", boot, "-c", "shop"))
	}

	var ids []string
	for _, n := range nodes {
		c, err := client.Dial(t.Context(), n.addr())
		assert.Equal(t, nil, err)
		id, _, err := c.Get(t.Context(), "/ctl/id")
		assert.Equal(t, nil, err)
		ids = append(ids, string(id))
		c.Close()
		n.awaitLog("the name service knows this node")
	}

	for _, id := range ids {
		assert.Equal(t, ids[0], id)
	}
	c, err := client.Config{Boot: boot}.Dial(t.Context(), "doozer:?cn=shop")
	assert.Equal(t, nil, err)
	defer c.Close()
	id, _, err := c.Get(t.Context(), "/ctl/id")
	assert.Equal(t, nil, err)
	assert.Equal(t, ids[0], string(id))
}

// A dead cluster does not begin again until an operator permits it. A node that ends removes its
// address.
func TestNameServiceOfTheDead(t *testing.T) {
	names := startNode(t).addr()
	first := startNode(t, "-b", names, "-c", "shop")
	first.awaitLog("the name service knows this node")
	first.stop()
	c, err := client.Dial(t.Context(), names)
	assert.Equal(t, nil, err)
	defer c.Close()

	for range c.Walk(t.Context(), "/ctl/ns/**") {
		t.Error("a node that has ended is known still")
	}
	second := startNode(t, "-b", names, "-c", "shop")
	assert.Equal(t, "/ctl/boot/shop", second.awaitLog(`waiting for one.* file=(\S+)`))
	assert.Equal(t, nil, c.Del(t.Context(), "/ctl/boot/shop", client.Clobber))
	second.addr()
}

// A node that waits for the name service can be ended.
func TestNameServiceIsSilent(t *testing.T) {
	n := startNode(t, "-b", "127.0.0.1:1")
	n.awaitLog("asks the name service")
	n.stop()
}

func TestBadNameService(t *testing.T) {
	status, out := exit(t, "-b", "doozer:?x=y")
	assert.Equal(t, 2, status)
	assertOneLine(t, "-b", out)
	t.Setenv("DOOZER_BOOT_URI", "doozer:?x=y")
	status, _ = exit(t)
	assert.Equal(t, 2, status)
}
