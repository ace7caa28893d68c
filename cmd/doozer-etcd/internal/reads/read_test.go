package reads

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
)

const testMemory = 64 << 20

func newTestConn() (*Conn, *api.Ledger) {
	ledger, memory := &api.NewLimits(api.LimitsConfig{Memory: testMemory}).Ledger, new(api.Holder)
	ledger.Assign(memory, api.OwnerOf("user", netip.Addr{}))
	return NewConn(memory, testMemory, func(bool) {}), ledger
}

// readValues builds a range whose values have 100 kB each. It calls kept with the change in the number of values in memory.
func readValues(ctx context.Context, r *Read, values int, kept func(int)) (attempts int, err error) {
	_, err = Build(ctx, r, func() (struct{}, error) {
		attempts++
		meter := r.NewMeter()
		for i := range values {
			if err := meter(1, 100_000); err != nil {
				r.Expect(values, 0)
				kept(-i)
				return struct{}{}, err
			}
			kept(1)
			time.Sleep(time.Millisecond)
		}
		return struct{}{}, nil
	})
	return attempts, err
}

func TestLoneReadNeedsOneAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, ledger := newTestConn()
		for _, values := range []int{0, 1, 20, 2000} {
			r := conn.NewRead(1)
			attempts, err := readValues(t.Context(), r, values, func(int) {})
			assert.Equal(t, []any{1, nil}, []any{attempts, err})
			assert.T(t, ledger.Used() >= int64(values)*200_000, values, ledger.Used())
			r.End()
			assert.Equal(t, int64(0), ledger.Used())
		}
	})
}

// Reads that each hold a part of the memory all finish, with few attempts.
func TestGrowingReadsFitTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, ledger := newTestConn()
		var mu sync.Mutex
		var inMemory, peak int
		kept := func(n int) {
			mu.Lock()
			defer mu.Unlock()
			inMemory += n
			peak = max(peak, inMemory)
		}
		var reading sync.WaitGroup
		for i := range 200 {
			reading.Go(func() {
				r, values := conn.NewRead(1), 10+i%90
				attempts, err := readValues(t.Context(), r, values, kept)
				assert.T(t, err == nil && attempts <= 2, attempts, err)
				hold := r.Hold(values * 100_000)
				r.End()
				time.Sleep(time.Second)
				kept(-values)
				hold.Release()
			})
		}
		reading.Wait()
		assert.T(t, peak*100_000 < testMemory, peak)
		assert.Equal(t, int64(0), ledger.Used())
	})
}

func TestSmallReadPassesWaitingOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, ledger := newTestConn()
		holder := conn.NewRead(1)
		assert.Equal(t, nil, holder.AwaitTurn(t.Context(), testMemory/4))
		ctx, cancel := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() {
			_, err := readValues(ctx, conn.NewRead(1), 20, func(int) {})
			failed <- err
		}()
		time.Sleep(time.Second)
		assert.Equal(t, []any{1, int64(testMemory / 4)}, []any{ledger.WaitingReads(), ledger.Used()}, "a waiting read holds nothing")

		attempts, err := readValues(t.Context(), conn.NewRead(1), 5, func(int) {})
		assert.Equal(t, []any{1, nil}, []any{attempts, err})
		cancel()
		assert.Equal(t, context.Canceled, <-failed)
	})
}
