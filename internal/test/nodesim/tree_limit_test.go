package nodesim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
)

// The limit of a nearly full tree is the same after each power cut of all hosts.
func TestOutagesKeepTreeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1_000_000
		time.Sleep(time.Until(firstDay))
		r := &rivals{world: newWorld(on(layout{members: 3, ledger: true, maxBytes: limit}), 1), t: t, seed: 1}
		defer r.closeAndCheck(t)
		r.must(r.begin())
		r.load.close()
		_, err := r.admin.Set(t.Context(), "/large", client.Missing, make([]byte, limit*92/100))
		r.must(err)

		for range 2 {
			r.doSteps(cutPower.on("abc"), start.on("abc"), expectServing.on("abc"), seconds(3))
			r.must(r.ask(r.hosts['a'], func(ctx context.Context, one *client.Client) error {
				s, err := one.Status(ctx)
				r.must(err)
				r.expect(s.MaxBytes == limit, fmt.Sprint("an outage has changed the limit to ", s.MaxBytes))
				return nil
			}))
		}
	})
}
