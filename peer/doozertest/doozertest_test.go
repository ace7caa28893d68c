package doozertest_test

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/peer/doozertest"
)

func TestNodesAreSeparate(t *testing.T) {
	first, second := doozertest.Start(t), doozertest.Start(t)
	_, err := first.Client.Set(t.Context(), "/a", 0, nil)
	assert.Equal(t, nil, err)
	first.Stop()

	c, err := client.Dial(t.Context(), second.Addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), "/a", 0, nil) // only if the file is missing
	assert.Equal(t, nil, err)
}
