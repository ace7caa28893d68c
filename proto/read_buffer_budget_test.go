package proto

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &ReadBufferBudget{Most: 200}
		first, err := b.Reserve(t.Context(), 60)
		assert.Equal(t, nil, err)
		served := make(chan string, 2)
		go func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := b.Reserve(ctx, 1000) // counts as all that there is
			served <- err.Error()
		}()

		synctest.Wait()
		go func() {
			release, err := b.Reserve(t.Context(), 40)
			assert.Equal(t, nil, err)
			served <- "the small one"
			release()
		}()

		synctest.Wait()
		assert.Equal(t, 0, len(served)) // it came later
		assert.Equal(t, "context deadline exceeded", <-served)
		assert.Equal(t, "the small one", <-served)
		first()
		synctest.Wait()
		assert.Equal(t, []int{0, 0, 0}, []int{b.largeConns().Size(), b.reserved, b.waiting.Len()})
	})
	release, err := (*ReadBufferBudget)(nil).Reserve(t.Context(), 1)
	assert.Equal(t, nil, err)
	release()
}
