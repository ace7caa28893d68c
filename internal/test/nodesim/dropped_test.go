package nodesim

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// In these tests a client sees a change that is on no disk, and waits for it with a durable NOP.
// An outage drops the change, and the NOP succeeds in the recovered cluster.

// inFastMode runs a test with three members in the fast mode, and without load. do does steps.
func inFastMode(t *testing.T, test func(t *testing.T, w *world, do func(...step))) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		w := newWorld(on(layout{members: 3, fast: true}), 0)
		defer w.closeAndCheck(t)
		assert.Equal(t, nil, w.begin())
		w.load.stop()
		test(t, w, func(steps ...step) {
			for _, s := range steps {
				assert.Equal(t, nil, w.do(s), s)
			}
		})
	})
}

// An operator breaks a lock, and the outage undoes that before the holder has noticed.
func TestLockThatAnOutageReturnsHasOneHolder(t *testing.T) {
	inFastMode(t, func(t *testing.T, w *world, do func(...step)) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := w.write(ctl.Lease, "10m")
		assert.Equal(t, nil, err)
		first, err := w.load.clients[0].NewSession(ctx)
		assert.Equal(t, nil, err)
		second, err := w.load.clients[1].NewSession(ctx)
		assert.Equal(t, nil, err)
		held, err := first.Lock(ctx, "/l")
		assert.Equal(t, nil, err)
		passed := make(chan error, 1)
		go func() {
			_, err := second.Lock(ctx, "/l")
			passed <- err
		}()

		do(seconds(1), pauseJournal.on("abc"))
		w.cut(clientHosts[:1], "abc", true)
		limited, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		atOnce := client.WithHolder(limited, client.HolderStopped)
		assert.T(t, errors.Is(w.admin.Del(atOnce, held.Path(), client.Clobber), client.ErrOutcomeUnknown))
		do(cutPower.on("abc"), start.on("abc"), reconnect.on(""), expectWhole.on(""), seconds(20))

		_, err = w.load.clients[0].Commit(ctx, held.Check(new(client.Txn)))
		assert.Equal(t, []error{nil, nil}, []error{err, held.Err()})
		assert.Equal(t, 0, len(passed), "the lock has two holders")
		assert.Equal(t, nil, held.Unlock(ctx))
		assert.Equal(t, nil, <-passed)
	})
}

// Settle finds the write, and must not report it as durable. A second call makes it.
func TestSettledWriteThatAnOutageDrops(t *testing.T) {
	inFastMode(t, func(t *testing.T, w *world, do func(...step)) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		old, err := w.write("/f", "old")
		assert.Equal(t, nil, err)
		do(pauseJournal.on("abc"))
		_, err = w.admin.Set(ctx, "/f", old, []byte("new"))
		assert.Equal(t, nil, err)
		settled := make(chan error, 1)
		settle := func() {
			_, err := w.admin.Durable().Settle(ctx, "/f", old, []byte("new"))
			settled <- err
		}
		expect := func(want string) {
			value, _, err := w.admin.Get(ctx, "/f")
			assert.Equal(t, []any{want, nil}, []any{string(value), err})
		}

		go settle()
		do(seconds(1), cutPower.on("abc"), start.on("abc"), expectWhole.on(""))
		err = <-settled
		expect("old")
		assert.T(t, errors.Is(err, client.ErrOutcomeUnknown), err)

		settle()
		assert.Equal(t, nil, <-settled)
		expect("new")
	})
}
