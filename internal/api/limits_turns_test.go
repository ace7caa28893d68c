package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
)

// testRead is a call of AwaitTurn in a synctest bubble.
type testRead struct {
	user   string
	units  int
	cancel context.CancelFunc

	turn     *Turn // nil while the read waits
	isPaused bool
}

// ask begins a read, and returns once it has started or waits. started gets the read when it starts.
func ask(t *testing.T, l *Limits, user string, units int, started chan<- *testRead) *testRead {
	ctx, cancel := context.WithCancel(t.Context())
	r, h := &testRead{user: user, units: units, cancel: cancel}, l.holderOf(user)
	go func() {
		defer l.Ledger.Close(h) // A Turn outlasts its connection.
		if r.turn, _ = h.AwaitTurn(ctx, units*unit); r.turn != nil && started != nil {
			started <- r
		}
	}()
	synctest.Wait()
	return r
}

// Random reads of a few users start, pause, shrink, end and give up. After each step, the test checks what the
// admission promises, by its own record of the reads.
func TestTurnsKeepTheirPromises(t *testing.T) {
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			const memory, builds = 400, 3
			rnd, l := rand.New(rand.NewPCG(seed, 0)), ledgerOf(memory)
			l.Ledger.reads.maxBuilds = builds
			leaks, leaked := l.holderOf("leaks"), rnd.IntN(350)
			assert.Equal(t, nil, l.ReserveWatch(leaks, leaked*unit))

			var reads []*testRead
			end := func(i int) {
				reads[i].cancel()
				reads[i].turn.End()
				reads[i].turn.End()
				reads = slices.Delete(reads, i, i+1)
			}
			for range 200 {
				switch i, op := rnd.IntN(max(len(reads), 1)), rnd.IntN(8); {
				case op < 4 || len(reads) == 0:
					reads = append(reads, ask(t, l, fmt.Sprint(rnd.IntN(4)), 1+rnd.IntN(1<<rnd.IntN(10)), nil))
				case op < 6 || reads[i].turn == nil:
					end(i)
				case op == 6:
					reads[i].isPaused = true
					reads[i].turn.Pause()
				default:
					reads[i].isPaused, reads[i].units = true, 1+rnd.IntN(reads[i].units)
					reads[i].turn.Built(reads[i].units * unit)
				}
				synctest.Wait()
				checkReads(t, l, reads, memory, leaked, builds)
			}

			for len(reads) > 0 { // Every read starts at last.
				i := slices.IndexFunc(reads, func(r *testRead) bool { return r.turn != nil })
				assert.T(t, i >= 0, seed)
				end(i)
				synctest.Wait()
			}
			l.Ledger.Close(leaks)
			assert.T(t, l.Ledger.Used() == 0 && len(l.Ledger.accounts) == 0 && l.Ledger.WaitingReads() == 0, seed)
		})
	}
}

// checkReads checks the state of the reads, which are in the order of their arrival. Sizes are in units.
func checkReads(t *testing.T, l *Limits, reads []*testRead, memory, leaked, builds int) {
	building, waits := make(map[string]int), make(map[string]bool)
	held, largest, waiting := 0, 0, 0
	for _, r := range reads {
		if r.turn == nil {
			waits[r.user] = true
			waiting++
			continue
		}
		assert.T(t, !waits[r.user], "a read has overtaken an earlier one of its user")
		held, largest = held+r.units, max(largest, r.units)
		if !r.isPaused {
			building[r.user]++
		}
		assert.T(t, building[r.user] <= builds, building)
	}
	assert.Equal(t, waiting, l.Ledger.WaitingReads())
	assert.Equal(t, int64((leaked+held)*unit), l.Ledger.Used())
	assert.T(t, held <= (memory-leaked)/2+memory/8+largest, held, largest)
	assert.T(t, waiting == 0 || held > 0, "reads wait for nothing")
}

// A user with many reads leaves room for another user's read, connection and watch.
func TestLightUserPassesHeavyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ledgerOf(400)
		for range 100 {
			ask(t, l, "heavy", 10, nil).turn.Pause()
		}
		assert.Equal(t, 90, l.Ledger.WaitingReads())
		assert.T(t, ask(t, l, "light", 10, nil).turn != nil)
		assert.T(t, ask(t, l, "light", 1000, nil).turn != nil, "a read that exceeds the memory")

		heavy, light := l.holderOf("heavy"), l.holderOf("light")
		admitted(func() error { return l.ReserveWatch(heavy, unit) })
		assert.T(t, l.Ledger.UsedBy(OwnerOf("heavy", hostA)) < 400*unit)
		heavy.SetBuffer(Network, 50*unit)
		assert.Equal(t, nil, l.ReserveClient(light, unit, Ordinary))
		assert.Equal(t, nil, l.ReserveWatch(light, unit))
	})
}

// Users who wait for the same memory get it in turn, however many reads each has queued.
func TestUsersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, started := ledgerOf(100), make(chan *testRead, 7)
		for _, user := range "aaaabbc" {
			ask(t, l, string(user), 60, started)
		}
		order := ""
		for range cap(started) {
			r := <-started
			order += r.user
			r.turn.End()
		}
		assert.Equal(t, "aabcaba", order)
	})
}

// A read that gives up lets the next read of its user start.
func TestWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ledgerOf(100)
		ask(t, l, "u", 20, nil)
		large, small := ask(t, l, "u", 20, nil), ask(t, l, "u", 1, nil)
		assert.T(t, small.turn == nil)
		large.cancel()
		synctest.Wait()
		assert.T(t, large.turn == nil && small.turn != nil)
	})
}

// The node's own tools have no account, and never wait.
func TestReadWithoutAccount(t *testing.T) {
	for _, h := range []*Holder{nil, new(Holder)} {
		turn, err := h.AwaitTurn(t.Context(), 1<<30)
		assert.T(t, turn == nil && err == nil)
		turn.Pause()
		turn.Built(1)
		turn.End()
	}
}
