package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	doozerd "github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// The meaning of a compare-and-set is tested for all clients together: see testdata/compare_and_set.json.

// A failed attempt would leave its error in the tree.
func TestCompareAndSetOfAnExistingFileTakesOneAttempt(t *testing.T) {
	ctx, c := shortContext(t), startNode(t, doozerd.Config{}).pinnedClient(t)
	rev, err := c.Set(ctx, "/a", Missing, nil)
	assert.Equal(t, nil, err)
	_, before, err := c.Get(ctx, ctl.Err)
	assert.Equal(t, nil, err)

	_, err = c.Set(ctx, "/a", rev, nil)
	assert.Equal(t, nil, errors.Join(err, c.Nop(ctx)))
	tree, err := c.Rev(ctx)
	assert.Equal(t, nil, errors.Join(err, c.Del(ctx, "/a", tree)))
	_, after, err := c.Get(ctx, ctl.Err)
	assert.Equal(t, nil, err)
	assert.Equal(t, before, after)
}

func TestGuardsKeepTheLimitsOfATransaction(t *testing.T) {
	ctx, c := shortContext(t), startNode(t, doozerd.Config{}).pinnedClient(t)
	for name, limit := range map[string]struct {
		steps int
		dir   string
	}{
		"steps": {MostSteps, "/steps"},
		"names": {store.MaxTxnNames / 100, strings.Repeat("/n", 99)},
		"bytes": {250, "/" + strings.Repeat("b", store.MaxPath-10)},
	} {
		all := func(rev int64) *Txn {
			txn := new(Txn)
			for i := range limit.steps {
				txn.Set(fmt.Sprint(limit.dir, "/", i), rev, make([]byte, store.MaxValue/limit.steps))
			}
			return txn
		}
		rev, err := c.Commit(ctx, all(Missing))
		assert.Equal(t, nil, err, name)
		rev, err = c.Commit(ctx, all(rev))
		assert.Equal(t, nil, err, name)

		assert.Equal(t, nil, c.Del(ctx, fmt.Sprint(limit.dir, "/", limit.steps-1), rev), name)
		_, err = c.Commit(ctx, all(rev))
		step, _ := FailedStep(err)
		assert.T(t, errors.Is(err, ErrRevMismatch) && step == limit.steps-1, name, step)
	}
}

func TestCompareAndSetForAnEndedSession(t *testing.T) {
	ctx, c := shortContext(t), startNode(t, doozerd.Config{}).pinnedClient(t)
	rev, err := c.Set(ctx, "/a", Missing, nil)
	assert.Equal(t, nil, err)
	_, err = c.SetEphemeral(ctx, "/a", rev, nil, "ended")
	assert.T(t, errors.Is(err, ErrNoEnt), err)
}
