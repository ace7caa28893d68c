package peer

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// save reports to the tree that the journal has everything, until the cluster is in the durable
// mode. Then it closes begun, and only tells the node, until ctx ends.
func (h *journalHost) save(ctx context.Context, c *client.Client, begun chan<- struct{}) error {
	id, _, err := c.Get(ctx, ctl.ID)
	for turnedOn := false; err == nil; time.Sleep(time.Millisecond) {
		var rev int64
		if rev, err = c.Rev(ctx, client.Local()); err != nil {
			return err
		}
		if turnedOn {
			c.ReportSaved(rev, string(id))
			continue
		}
		if _, err = c.Set(ctx, ctl.Saved+"/"+h.journal, client.Clobber,
			formatSaved(rev, string(id))); err == nil {
			var mode []byte
			mode, _, err = c.Get(ctx, ctl.Durable)
			if turnedOn = string(mode) == ctl.DurableOn; turnedOn {
				close(begun)
			}
		}
	}
	return err
}

// In the durable mode, each node shows a write as soon as another one has acknowledged it. That
// does not wait for reports in the tree.
func TestReadsInDurableMode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		hosts := newJournalHosts(t, 3)
		var clients []*client.Client
		var begun []chan struct{}
		for _, h := range hosts {
			h.on()
		}

		for _, h := range hosts {
			h.await()
			asJournal := client.Config{Pinned: true, Journal: h.journal, DialContext: virtual.Dialer(t)}
			tool, err := asJournal.Dial(t.Context(), h.cfg.Addr)
			assert.Equal(t, nil, err)
			defer tool.Close()
			begun = append(begun, make(chan struct{}))
			go h.save(t.Context(), tool, begun[len(begun)-1])
			c, err := client.Config{Pinned: true, DialContext: virtual.Dialer(t)}.Dial(t.Context(), h.cfg.Addr)
			assert.Equal(t, nil, err)
			defer c.Close()
			clients = append(clients, c)
		}

		saved := func() (revs int64) {
			for f, err := range clients[0].Walk(t.Context(), ctl.Saved+"/*") {
				assert.Equal(t, nil, err)
				revs += f.Rev
			}
			return revs
		}

		for _, c := range begun {
			select {
			case <-c:
			case <-time.After(patience):
				t.Fatal("the cluster is not in the durable mode")
			}
		}

		before := saved()
		for i := range 100 {
			rev, err := clients[i%3].Set(t.Context(), "/a", client.Clobber, []byte(strconv.Itoa(i)))
			assert.Equal(t, nil, err)
			for k := range clients {
				value, at, err := clients[(i+k)%3].Get(t.Context(), "/a")
				assert.Equal(t, nil, err)
				assert.Equal(t, strconv.Itoa(i), string(value))
				assert.Equal(t, rev, at)
			}
		}
		assert.Equal(t, before, saved())
	})
}
