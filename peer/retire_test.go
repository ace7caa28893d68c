package peer

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// The page writes without a connection. A member refuses these writes, too, before it chooses the
// revision that the journals must have.
func TestStoppedMemberRefusesLocalWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes, _ := recoverableCluster(t, 10*time.Second)
		stopped := nodes[2]
		mutation, err := store.EncodeSet("/a", nil, store.Clobber)
		assert.Equal(t, nil, err)

		stopped.stopSaving() // so that no connection is left
		stopped.stop()
		for err == nil {
			hadStopped := registry.HasStopped(stopped.Store.View(), stopped.ID)
			_, err = stopped.Local.Commit(t.Context(), mutation)
			assert.T(t, err != nil || !hadStopped, "a write was acknowledged after the node's last one")
			time.Sleep(time.Millisecond)
		}
		assert.T(t, errors.Is(err, api.ErrReadonly), err)
	})
}
