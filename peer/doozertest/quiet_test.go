package doozertest_test

import (
	"bytes"
	"io"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/peer/doozertest"
)

// recorded is a test whose log goes to another writer.
type recorded struct {
	testing.TB
	log io.Writer
}

func (r recorded) Output() io.Writer { return r.log }

func TestPassingTestPrintsNothing(t *testing.T) {
	var log bytes.Buffer
	t.Run("user", func(t *testing.T) {
		c := doozertest.Start(recorded{t, &log}).Client
		_, err := c.Set(t.Context(), "/a", client.Clobber, nil)
		assert.Equal(t, nil, err)
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		_, err = s.Lock(t.Context(), "/lock")
		assert.Equal(t, nil, err)
	})
	assert.Equal(t, "", log.String())
}
