package peer

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
)

// A node that was started without the secret for reads does not join a cluster that has one. The
// secret can be changed and set node by node, and taken away if the node says that this is meant.
func TestJoinWithoutSecretForReads(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		first := start(t, guardedConfig(t, "rw", "ro")())
		open := guardedConfig(t, "rw", "")(first.Started.Addr)
		refused := open
		refused.Log = slog.New(slog.DiscardHandler)
		err := Run(virtual.Context(t), refused)
		assert.T(t, errors.Is(err, handshake.ErrRefused) && strings.Contains(err.Error(), "set DOOZER_ROSECRET"), err)

		start(t, guardedConfig(t, "rw", "another")(first.Started.Addr))
		open.OpenReads = true
		second := start(t, open)
		start(t, guardedConfig(t, "rw", "ro")(second.Started.Addr))
		start(t, guardedConfig(t, "rw", "")(second.Started.Addr))
	})
}
