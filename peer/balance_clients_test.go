//go:build !race

package peer

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The last member has no clients, as after a rolling restart. The clients only wait for a change.
func TestIdleClientsSpreadAgain(t *testing.T) {
	testenv.SkipIfShort(t)
	virtual.Run(t, func(t *testing.T) {
		nodes, processes := startOnHosts(t, 3)
		ctx, pinned := t.Context(), dialFrom(t, processes[0], nodes[0])
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return processes[0].Dial(ctx, addr) }
		before, err := pinned.Rev(ctx)
		assert.Equal(t, nil, err)
		watches := make(map[*client.Client]*client.Watch)
		for i := range 48 {
			c, err := client.Config{DialContext: dial}.Dial(ctx, nodes[i%2].Started.Addr)
			assert.Equal(t, nil, err)
			defer c.Close()
			watches[c], err = c.Watch(ctx, "/n", before+1)
			assert.Equal(t, nil, err)
		}
		countAt := func(r *running) (count int) {
			for c := range watches {
				if c.Addr() == r.Started.Addr {
					count++
				}
			}
			return count
		}

		time.Sleep(50 * time.Second)
		assert.Equal(t, 0, countAt(nodes[2]))
		time.Sleep(250 * time.Second)
		for _, r := range nodes {
			assert.T(t, countAt(r) >= 10, r.Started.Addr, countAt(r))
		}

		rev, err := pinned.Set(ctx, "/n", client.Clobber, nil)
		assert.Equal(t, []any{nodes[0].Started.Addr, nil}, []any{pinned.Addr(), err})
		for _, w := range watches {
			change, err := w.Next()
			assert.Equal(t, []any{rev, nil}, []any{change.Rev, err})
		}
	})
}
