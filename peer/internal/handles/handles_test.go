package handles

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestTable(t *testing.T) {
	var s Table[string]
	a, b := s.Put("a"), s.Put("b")
	assert.Equal(t, "a", s.Take(a))
	c := s.Put("c")
	assert.Equal(t, a, c)
	assert.Equal(t, "b", s.Take(b))
	assert.Equal(t, "c", s.Take(c))
	assert.Equal(t, 0, s.Len())
}
