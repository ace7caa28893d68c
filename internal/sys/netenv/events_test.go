package netenv

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestEventsHappenInOrder(t *testing.T) {
	var c Events
	var got []string
	note := func(what string) func() { return func() { got = append(got, what) } }
	c.After(5, note("second"))
	c.After(5, note("third"))
	c.After(1, func() {
		c.After(2, note("first"))
		assert.Equal(t, 1, c.Now)
	})

	c.After(9, note("too late"))
	never := func() bool { return false }
	c.RunUntil(8, never)
	assert.Equal(t, []string{"first", "second", "third"}, got)
	assert.Equal(t, 8, c.Now)
	c.After(3, note("after the stop"))
	c.RunUntil(20, func() bool { return true })
	assert.Equal(t, []string{"first", "second", "third", "too late"}, got)
	assert.Equal(t, 9, c.Now)
}
