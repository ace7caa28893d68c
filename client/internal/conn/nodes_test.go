package conn

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestNodeAddr(t *testing.T) {
	for in, exp := range map[string]string{
		"10.0.0.1:8046": "10.0.0.1:8046", "[::1]:8046": "[::1]:8046", "h:1": "h:1",
		"": "", ":8046": "", "10.0.0.1": "", "10.0.0.1:": "", "a:b:c": "",
	} {
		assert.Equal(t, exp, nodeAddr([]byte(in)), in)
	}
	assert.Equal(t, "", nodeAddr(append(make([]byte, maxAddr), ":1"...)))
	assert.Equal(t, "5e5f", nodeID("/ctl/node/5e5f/addr"))
}

func TestNodesBound(t *testing.T) {
	n := newNodes(nil)
	for i := range 2 * MaxNodes {
		n.setAddr(string(rune('a'+i)), "h:1")
	}
	assert.Equal(t, MaxNodes, len(n.found))
	n.setAddr("a", "h:2") // known nodes are still updated
	assert.Equal(t, "h:2", n.found["a"])
	n.setAddr("a", "")
	assert.Equal(t, MaxNodes-1, len(n.found))
}
