package peer

import (
	"context"
	"hash/maphash"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

func TestMutationsThatAllReadsWaitFor(t *testing.T) {
	set := store.Step{Kind: store.Set, Path: "/a", Rev: store.Clobber, Fields: []byte("f")}
	for _, c := range []struct {
		step     store.Step
		harmless bool
	}{
		{store.Step{Kind: store.Del, Path: "/b"}, true},
		{store.Step{Kind: store.DelRange, Path: "/dir"}, false},
		{store.Step{Kind: store.Set, Path: ctl.SlotFile("1")}, false},
		{store.Step{Kind: store.Del, Path: ctl.Users + "/ann"}, false},
	} {
		c.step.Rev = store.Clobber
		mutation, err := store.EncodeTxn([]store.Step{set, c.step})
		assert.Equal(t, nil, err)
		u := unappliedFiles{seed: maphash.MakeSeed()}
		assert.Equal(t, c.harmless, u.addMutation(mutation), c.step)
		u.steps = maxUnappliedSteps - 1
		assert.T(t, !u.addMutation(mutation), "beyond the limit")
	}
}

func TestWriteOfUserDelaysNoOtherReads(t *testing.T) {
	mutation, err := store.EncodeTxn([]store.Step{
		{Kind: store.Check, Path: ctl.Users + "/ann", Rev: 1},
		{Kind: store.Set, Path: "/a", Rev: store.Clobber},
	})
	assert.Equal(t, nil, err)
	u := unappliedFiles{seed: maphash.MakeSeed()}
	assert.T(t, u.addMutation(mutation))
	word, bit := u.bitOf("/a")
	assert.Equal(t, bit, *word)
}

// While a write is under way, only the reads that it can change wait for it.
func TestReadPassesWriteOfOtherFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		n, c := nodes[0], nodes[0].dial(t)
		for _, path := range []string{"/written", "/other", "/another"} {
			_, err := c.Set(t.Context(), path, client.Clobber, []byte("old"))
			assert.Equal(t, nil, err)
		}
		waits := func(path string) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, _, err := c.Get(ctx, path)
			return err != nil && ctx.Err() != nil
		}
		poll.Until(t, "a read lease", func() bool {
			_, err := c.Rev(t.Context())
			synctest.Wait()
			return err == nil && n.node.now()+int64(10*time.Millisecond) < n.node.lease.Load()
		})

		resume := pauseLoops(t, nodes[1:]...)
		written := make(chan error, 1)
		go func() {
			txn := new(client.Txn)
			txn.Set("/written", client.Clobber, []byte("new"))
			txn.Set("/dir/file", client.Clobber, nil)
			_, err := c.Commit(t.Context(), txn)
			written <- err
		}()
		synctest.Wait()

		// the filter has rare false positives
		assert.T(t, !waits("/other") || !waits("/another"), "reads of other files wait")
		for _, path := range []string{"/written", "/dir", "/dir/file", ctl.Name} {
			assert.T(t, waits(path), path)
		}
		time.Sleep(time.Second / 10)
		assert.T(t, waits("/other"), "without a read lease")
		resume()
		assert.Equal(t, nil, <-written)
	})
}
