package peer

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The lease becomes longer only when that is on disk. Otherwise an outage could undo it, and
// clients would believe in their locks for too long. Until then sessions keep the old lease.
func TestLongerLeaseWaitsForDisks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const lease, longer = 8 * time.Second, 20 * time.Second
		hosts := newJournalHosts(t, 3)
		for _, h := range hosts {
			h.cfg.FastWrites = true
			h.on()
			h.report()
		}
		for _, h := range hosts {
			h.await()
		}
		c, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), hosts[0].cfg.Addr)
		assert.Equal(t, nil, err)
		defer c.Close()
		setLease(t, c, lease)
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)

		for _, h := range hosts {
			h.diskHangs.Store(true)
		}
		time.Sleep(time.Second) // for the reports that are under way
		_, err = c.Set(t.Context(), ctl.Lease, client.Clobber, []byte(longer.String()))
		const refusal = "longer lease on disk first"
		assert.Tf(t, err != nil && strings.Contains(err.Error(), refusal), "got %v, want %q", err, refusal)
		value, _, err := c.Get(t.Context(), ctl.Lease)
		assert.Equal(t, nil, err)
		assert.Equal(t, lease.String(), string(value))
		time.Sleep(2 * longer) // only renewals keep a session for so long
		assert.Equal(t, nil, s.Err())

		for _, h := range hosts {
			h.diskHangs.Store(false)
		}
		setLease(t, c, longer)
		assert.Equal(t, nil, s.Err())
	})
}
