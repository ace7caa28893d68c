package client

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto"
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
	for i := range 2 * maxNodes {
		n.setAddr(string(rune('a'+i)), "h:1")
	}
	assert.Equal(t, maxNodes, len(n.found))
	n.setAddr("a", "h:2") // known nodes are still updated
	assert.Equal(t, "h:2", n.found["a"])
	n.setAddr("a", "")
	assert.Equal(t, maxNodes-1, len(n.found))
}

// A node that does not let its list be watched is asked for the list less
// and less often.
func TestFindNodesBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.do("a:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				switch q.GetVerb() {
				case proto.Request_WATCH:
					return []*proto.Response{refusalOf(q, proto.Response_UNKNOWN_VERB, "")}
				case proto.Request_REV:
					r := answerTo(q, 3)
					r.Rev = ptr[int64](5)
					return []*proto.Response{r}
				case proto.Request_WALK:
					return []*proto.Response{answerTo(q, 2)}
				}
				return nil
			}
		})

		c := w.client(w.config(), "a:1")
		time.Sleep(time.Hour)
		n := w.got("a:1", proto.Request_WALK)
		assert.T(t, n > 100 && n < 300, n)
		c.Close()
	})
}
