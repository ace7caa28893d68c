package writer

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// A node that waits accepts a private connection, and does not serve it.
func TestWaitingNodeIsNamedByNoAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := dialThrough(ctx, client.Config{Pinned: true}, func() (net.Conn, error) {
			own, node := net.Pipe()
			return own, node.Close()
		})
		assert.T(t, errors.Is(err, client.ErrUnreachable), err)
		assert.T(t, strings.HasPrefix(err.Error(), "the journal waits until its node serves"), err)
	})
}
