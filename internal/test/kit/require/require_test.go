package require

import (
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestFailuresShowBothSides(t *testing.T) {
	for _, c := range []struct {
		check func(t testing.TB)
		want  string
	}{
		{func(t testing.TB) { ErrorIs(t, fmt.Errorf("read: %w", io.EOF), io.EOF) }, ""},
		{func(t testing.TB) { ErrorIs(t, nil, io.EOF) }, "got error <nil>, want EOF"},
		{func(t testing.TB) { ErrorIs(t, io.ErrShortWrite, io.EOF) }, "got error short write, want EOF"},
		{func(t testing.TB) { Contains(t, "abc", "b") }, ""},
		{func(t testing.TB) { Contains(t, "b", "abc") }, `got "b", want it to contain "abc"`},
		{func(t testing.TB) { Less(t, 1, 2) }, ""},
		{func(t testing.TB) { Less(t, time.Second, time.Second, "node", 2) }, "1s is not less than 1s: node 2"},
		{func(t testing.TB) { Less(t, math.NaN(), 1) }, "NaN is not less than 1"},
	} {
		assert.Equal(t, c.want, FailureOf(t, c.check))
	}
}
