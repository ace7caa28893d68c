package peer

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/difflog"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

func TestContradictionIsReported(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, testConfig)
		r := nodes[0]
		r.node.inbox.call(func(l *loop) {
			at := l.st.View().Applied() + 400
			l.machine.Step(l.now, nodes[1].ID, []consensus.Message{
				{Kind: consensus.Value, Lo: at, Hi: at + 1},
				{Kind: consensus.Value, Lo: at, Hi: at + 1, Value: []byte("other")},
			})
		})
		poll.Until(t, "the log has it", func() bool { return difflog.Find(r.logs.String()) != "" })
		st, err := r.node.Status(t.Context())
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(1), st.Trees.Contradictions)
	})
}
