package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

func TestTxn(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	a, err := c.Set(shortContext(t), "/a", Missing, []byte("1"))
	assert.Equal(t, nil, err)
	w, err := c.Watch(shortContext(t), "/*", 0)
	assert.Equal(t, nil, err)
	move := new(Txn).Check("/a", a).Del("/a", a).Set("/b", Missing, []byte("1"))
	rev, err := c.Commit(shortContext(t), move)
	assert.T(t, err == nil && rev > a, err)

	for _, want := range []Event{
		{Path: "/a", Rev: rev, Del: true, More: true},
		{Path: "/b", Rev: rev, Value: []byte("1"), Since: Since{rev, 1}},
	} {
		got, err := w.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, fmt.Sprint(want), fmt.Sprint(withoutOrigin(t, got)))
	}

	_, err = c.Commit(shortContext(t), move)
	step, ok := FailedStep(err)
	assert.T(t, errors.Is(err, ErrRevMismatch) && ok && step == 0, err)
	assert.Equal(t, "txn: revision mismatch: step 1 (/a)", err.Error())
	_, err = c.Commit(shortContext(t), new(Txn))
	_, ok = FailedStep(err)
	assert.T(t, errors.Is(err, ErrOther) && !ok, err)
	many, large, value := new(Txn), new(Txn), make([]byte, 100_000)

	for i := range MostSteps + 1 {
		many.Set(fmt.Sprint("/", i), Missing, nil)
		large.Set(fmt.Sprint("/", i), Missing, value)
	}

	_, err = c.Commit(shortContext(t), many)
	assert.T(t, errors.Is(err, ErrOther) && strings.Contains(err.Error(), "512 steps"), err)
	_, err = c.Commit(shortContext(t), large)
	assert.T(t, errors.Is(err, ErrValueTooLarge), err)
	_, rev, err = c.Get(shortContext(t), "/0")
	assert.T(t, err == nil && rev == Missing, rev, err)
}

// A persistent file survives its session.
func TestSetPersistent(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		assert.Equal(t, nil, c.Checkin(shortContext(t), "s", Missing))
		for _, path := range []string{"/a", "/b"} {
			_, err := c.SetEphemeral(shortContext(t), path, Missing, nil, "s")
			assert.Equal(t, nil, err)
		}

		_, err := c.Commit(shortContext(t), new(Txn).SetPersistent("/a", Missing, nil))
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		rev, err := c.Commit(shortContext(t), new(Txn).SetPersistent("/a", Clobber, []byte("kept")).Set("/b", Clobber, nil))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(shortContext(t), "/ctl/sess/s", Clobber))
		ev, err := c.Wait(shortContext(t), "/ctl/gone/s", rev+1)
		for err == nil && !ev.Del {
			ev, err = c.Wait(shortContext(t), "/ctl/gone/s", ev.Rev+1)
		}

		assert.Equal(t, nil, err)
		_, now, err := c.Get(shortContext(t), "/a")
		assert.T(t, err == nil && now == rev, now, rev, err)
		_, now, err = c.Get(shortContext(t), "/b")
		assert.T(t, err == nil && now == Missing, now, err)
	})
}

func TestSessionCalls(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		assert.Equal(t, nil, c.Checkin(shortContext(t), "s", Missing))
		err := c.Checkin(shortContext(t), "s", Missing)
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		err = c.Checkin(shortContext(t), "t", Clobber)
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		_, err = c.SetEphemeral(shortContext(t), "/e", Missing, []byte("v"), "t")
		assert.T(t, errors.Is(err, ErrNoEnt), err)
		rev, err := c.SetEphemeral(shortContext(t), "/e", Missing, []byte("v"), "s")
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(shortContext(t), "/ctl/sess/s", Clobber))
		ev, err := c.Wait(shortContext(t), "/e", rev+1)
		assert.T(t, err == nil && ev.Del, ev, err)
	})
}
