package peer

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// Renewals on schedule wait for each other if there are many sessions. No other write waits.
func TestRenewalsAreGathered(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const ms = time.Millisecond
		n := cluster(t, 1, testConfig)[0]
		a, b := n.dial(t), n.dial(t)
		setLease(t, a, time.Minute)
		expect := func(c *client.Client, path string, wait time.Duration, what string) {
			begun := time.Now()
			txn := new(client.Txn).Check(ctl.Lease, client.Clobber).Set(path, client.Clobber, nil)
			_, err := c.Commit(t.Context(), txn)
			if err != nil || time.Since(begun).Round(10*ms) != wait {
				t.Errorf("%s: %v after %v, want success after %v", what, err, time.Since(begun), wait)
			}
		}

		expect(a, "/ctl/sess/a", 0, "the first")
		time.Sleep(20 * time.Second)
		expect(a, "/ctl/sess/a", 0, "few sessions")
		for i := range 400 { // creates the sessions, and then renews them
			expect(b, fmt.Sprint("/ctl/sess/", i%200), 0, "in quick succession")
		}

		time.Sleep(20 * time.Second)
		wait.Tick(t.Context(), 100*ms) // a wait ends at such a multiple
		var first sync.WaitGroup
		first.Go(func() { expect(a, "/ctl/sess/a", 100*ms, "on schedule") })
		time.Sleep(30 * ms)
		expect(b, "/other", 0, "no renewal")
		expect(b, "/ctl/sess/0", 70*ms, "with the other one")
		first.Wait()
		time.Sleep(31 * time.Second)
		expect(a, "/ctl/sess/a", 0, "late")

		wait.Tick(t.Context(), 50*ms)
		begun := time.Now()
		m, _ := store.EncodeTxn([]store.Step{{Kind: store.Set, Path: "/ctl/sess/a", Rev: store.Clobber}})
		w := api.NewWaiter()
		n.Local.Propose([]api.Proposal{{Mutation: m, To: w, MayWait: 50 * ms}})
		_, err := w.Await(t.Context())
		assert.Equal(t, []any{nil, 50 * ms}, []any{err, time.Since(begun).Round(10 * ms)})
	})
}

// Gathered writes keep their order, and none is left behind.
func TestGatheredWritesAreReleased(t *testing.T) {
	waiting := api.Proposal{To: new(counted), Tag: 1, MayWait: time.Hour}
	for name, release := range map[string]func(*inbox){
		"next write": func(in *inbox) { in.addProposals([]api.Proposal{{To: waiting.To}}) },
		"end":        (*inbox).close,
		"shorter wait": func(in *inbox) {
			in.addProposals([]api.Proposal{{To: new(counted), MayWait: 1}})
			<-in.exec.wake
		},
		"limit": func(in *inbox) {
			for range maxGathered - 1 {
				in.addProposals([]api.Proposal{waiting})
			}
		},
	} {
		in := newInbox(newExecutor(nil))
		in.addProposals([]api.Proposal{waiting})
		assert.T(t, !in.exec.pending.Load(), name)
		release(in)
		var b batch
		in.takeAll(&b)
		assert.T(t, len(b.proposals) > 0 && b.proposals[0].Tag == 1, name)
	}
}
