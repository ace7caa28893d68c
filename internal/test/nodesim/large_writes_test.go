package nodesim

import (
	"strings"
	"testing"
	"time"

	"github.com/ha/doozer/client"
)

// Large writes wait for stalled journals without failing. A session on their connection lives,
// although its client may not renew on another one.
func TestLargeWritesWithStalledJournals(t *testing.T) {
	if testing.Short() {
		t.Skip("it copies 24 MB to each node and journal")
	}
	t.Parallel()
	withRivals(t, func(r *rivals) {
		ctx := r.t.Context()
		p := r.hosts[rune(clientHosts[0])].newProcess("client")
		c, err := client.Config{DialContext: p.dial, Pinned: true}.Dial(ctx, strings.Join(r.layout.seeds(), ","))
		r.must(err)
		r.load.clients, r.load.processes = append(r.load.clients, c), append(r.load.processes, p)
		session, err := c.NewSession(ctx)
		r.must(err)
		pauseJournals := func(paused bool) {
			for _, name := range r.layout.withJournals() {
				r.hosts[name].setWritersPaused(paused)
			}
		}

		pauseJournals(true)
		value, results := make([]byte, 1e6), make(chan error, 24) // more than a node reads ahead
		for range cap(results) {
			go func() {
				_, err := c.Set(ctx, "/large", client.Clobber, value)
				results <- err
			}()
		}
		time.Sleep(7 * time.Second)
		r.expect(len(results) == 0, "a write has ended without the journals")
		pauseJournals(false)
		for range cap(results) {
			r.must(<-results)
		}
		r.must(session.Err())
	})
}
