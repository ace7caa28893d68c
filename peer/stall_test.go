package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// After a stall of one, two or all members, a write at each member succeeds within half a second.
// Writes are under way when the stalls begin, and a long stall costs the links.
func TestWritesContinueAfterStalls(t *testing.T) {
	const soon = 500 * time.Millisecond
	for stalled := 1; stalled <= 3; stalled++ {
		t.Run(fmt.Sprint(stalled, " of 3"), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				nodes := cluster(t, 3, testConfig)
				var clients []*client.Client
				for _, r := range nodes {
					clients = append(clients, r.dial(t))
					go keepWriting(t.Context(), r.dial(t))
				}

				random := modeltest.Rand(t)
				for _, d := range []time.Duration{200 * time.Millisecond, 3 * time.Second, 8 * time.Second} {
					time.Sleep(random.Duration(200 * time.Millisecond))
					var stalls sync.WaitGroup
					for _, i := range random.Perm(3)[:stalled] {
						stalls.Go(func() { stall(t, nodes[i], d) })
					}
					stalls.Wait()

					began := time.Now()
					for _, c := range clients {
						_, err := c.Set(t.Context(), "/after", client.Clobber, nil)
						// The write may have been passed on by a link that the stall has ended.
						if errors.Is(err, client.ErrOutcomeUnknown) && d >= maxSilence(nodes[0].node.cfg) {
							_, err = c.Set(t.Context(), "/after", client.Clobber, nil)
						}
						assert.Equal(t, nil, err)
					}
					took := time.Since(began)
					assert.Tf(t, took < soon, "writes took %v after a stall of %v, want less than %v", took, d, soon)
				}
			})
		})
	}
}

// keepWriting writes until ctx ends, whatever the outcomes are.
func keepWriting(ctx context.Context, c *client.Client) {
	for ; ctx.Err() == nil; time.Sleep(40 * time.Millisecond) {
		_, _ = c.Set(ctx, "/load", client.Clobber, nil)
	}
}
