//go:build !race && !msan && !asan

package alloctest

import (
	"testing"

	"github.com/bmizerany/assert"
)

var sink []byte

func TestMeasure(t *testing.T) {
	i := 0
	allocs, bytes := measureAllocs(1024, func() {
		sink = make([]byte, 1024)
		if i++; i%100 == 0 {
			sink = make([]byte, 10)
		}
	})
	assert.Equal(t, 1, allocs)
	assert.T(t, bytes >= 1024 && bytes < 1100, bytes)
}

func TestExceeds(t *testing.T) {
	for _, tt := range []struct {
		got, usual, slack int
		exp               bool
	}{
		{0, 0, 0, false}, {1, 0, 0, true}, {1, 1, 0, false}, {2, 1, 0, true}, {3, 2, 0, false}, {4, 2, 0, true},
		{64, 0, 64, false}, {65, 0, 64, true}, {199, 100, 64, false}, {200, 100, 64, true},
	} {
		assert.Equal(t, tt.exp, exceedsUsual(tt.got, tt.usual, tt.slack), tt)
	}
}
