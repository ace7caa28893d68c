package handshake

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestIDs(t *testing.T) {
	a, b := NewID(), NewID()
	assert.NotEqual(t, a, b)
	assert.T(t, ValidID(a) && ValidID(b))
	for _, bad := range []string{"", "abcdefghijklmnop", a + "A", a[1:], a[1:] + "/", a[1:] + "1"} {
		assert.T(t, !ValidID(bad), bad)
	}
}
