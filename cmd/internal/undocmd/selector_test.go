package undocmd

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/server"
)

var founded = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)

// planSelected writes some reports, so that only the node's journal has the changes so far, and
// returns the files that the undo of a mistake in /app would write.
func planSelected(t *testing.T, n *pasttest.Node, reports int, m undo.Selector) ([]string, error) {
	for range reports {
		n.Set(founded.Add(24*time.Hour), ctl.NodeFile("A", ctl.Applied), "")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	_, end, err := fakenode.ServeAt(l, server.Config{Store: n.Store, Past: past.New(n.Store, n)})
	assert.Equal(t, nil, err)
	defer end()
	c, err := (&client.Config{Pinned: true}).Dial(t.Context(), l.Addr().String())
	assert.Equal(t, nil, err)
	defer c.Close()

	src := clusterSource{source{Client: c}, &history.Nodes{Client: c}}
	g, err := undo.WithoutSelected(t.Context(), src, []string{"/app"}, n.View().Applied(), m)
	if err != nil {
		return nil, err
	}
	p, err := undo.PlanOf(g[0])
	return pathsOf(p.Changes), err
}

// After a restart of all nodes, the log begins with the journals, and so after the founding.
func TestUndoSinceBeforeTheFounding(t *testing.T) {
	for name, c := range map[string]struct {
		earlier string        // a file that was written before the journal began
		delay   time.Duration // until it began
		works   bool
	}{
		"whole":    {"/other", time.Second, true},
		"too late": {"/app/early", time.Second, false},
		"pruned":   {"/other", time.Hour, false},
		"restored": {ctl.Restored, time.Second, false},
	} {
		n := pasttest.NewNode(t, 2)
		n.Set(founded, ctl.Name, "c")
		n.First = n.Set(founded, c.earlier, "")
		n.Set(founded.Add(c.delay), "/app/a", "bad")

		paths, err := planSelected(t, n, 10, undo.Selector{Since: founded.Add(-time.Hour)})
		if c.works {
			assert.Equal(t, nil, err, name)
			assert.Equal(t, []string{"/app/a"}, paths, name)
		} else {
			assert.T(t, errors.As(err, new(undo.MissingLogError)), name, err)
		}
	}
}

// The revision of a present file shows that the rest of the journal has no change of it.
func TestUndoOfOldChangeSkipsTheLaterJournal(t *testing.T) {
	n := pasttest.NewNode(t, 2)
	n.Set(founded, "/app/a", "good")
	rev := n.Set(founded, "/app/a", "bad")
	paths, err := planSelected(t, n, 100, undo.Selector{Rev: rev})
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"/app/a"}, paths)
	assert.T(t, n.Asked.Load() < 10, n.Asked.Load())
}
