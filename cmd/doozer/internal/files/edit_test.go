package files

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestTrimAddedLineEnd(t *testing.T) {
	for _, c := range []struct{ old, saved, want string }{
		{"a", "b\n", "b"},
		{"a", "b\n\n", "b\n"},
		{"a", "b\r", "b\r"},
		{"a\r\nb", "a\r\nb\r\n", "a\r\nb"},
		{"a\r", "a\r\n", "a\r"},
		{"a\r\nb\r", "a\r\nb\r\r\n", "a\r\nb\r"},
		{"a\r\n", "b\r\n", "b\r\n"},
		{"", "b\r\n", "b\r\n"},
	} {
		assert.Equal(t, c.want, string(trimAddedLineEnd([]byte(c.old), []byte(c.saved))), c)
	}
}
