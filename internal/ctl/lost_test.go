package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestLost(t *testing.T) {
	assert.Equal(t, false, ParseLost(nil).Has(5))
	lost := ParseLost([]byte("10 20\n30 1000\n500 2000\n3000 4000"))
	for rev, kept := range map[int64]int64{
		-1: -1, 0: 0, 10: 10, 11: 10, 19: 10, 20: 20, 30: 30, 31: 30, 999: 30, 1999: 30, 2000: 2000, 3001: 3000,
	} {
		assert.Equal(t, kept, lost.LastKept(rev), rev)
		assert.Equal(t, kept != rev, lost.Has(rev), rev)
	}
	assert.Equal(t, 0, len(ParseLost([]byte("damaged\n1 x"))))
}
