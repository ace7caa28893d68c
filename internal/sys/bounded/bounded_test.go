package bounded

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestOldestMakeRoom(t *testing.T) {
	var s Set[string]
	assert.Equal(t, []string(nil), s.Put("a", 1, 3))
	assert.Equal(t, []string(nil), s.Put("b", 1, 3))
	assert.Equal(t, []string(nil), s.Put("c", 1, 3))
	assert.Equal(t, []string{"a"}, s.Put("d", 1, 3))
	assert.Equal(t, []string{"b", "c"}, s.Put("e", 2, 3))
	assert.Equal(t, 3, s.Size())
	assert.Equal(t, []string{"d", "e"}, s.Put("f", 9, 3)) // it stays, although it is too large
	assert.Equal(t, 9, s.Size())
	assert.Equal(t, []string{"f"}, s.Trim(3))
	assert.Equal(t, 0, s.Size())
}

// A member that grows keeps its age. Only older members make room for it.
func TestGrowingMemberKeepsItsAge(t *testing.T) {
	var s Set[string]
	for _, v := range []string{"a", "b", "c"} {
		s.Put(v, 1, 4)
	}
	assert.Equal(t, []string(nil), s.Put("a", 3, 4))
	assert.Equal(t, 5, s.Size())
	assert.Equal(t, []string{"a"}, s.Put("b", 2, 4))
	assert.Equal(t, 3, s.Size())
	assert.Equal(t, []string{"b", "c"}, s.Trim(0))
}

func TestRemove(t *testing.T) {
	var s Set[string]
	s.Remove("a")
	s.Put("a", 2, 4)
	s.Put("b", 2, 4)
	s.Remove("a")
	s.Remove("a")
	assert.Equal(t, 2, s.Size())
	assert.Equal(t, []string(nil), s.Put("a", 2, 4)) // it is the newest again
	assert.Equal(t, []string{"b", "a"}, s.Trim(0))
}
