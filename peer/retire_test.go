package peer

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// The page writes without a connection. A member refuses these writes, too, before it chooses the
// revision that the journals must have.
func TestStoppedMemberRefusesLocalWrites(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, _ := recoverableCluster(t, 10*time.Second)
		stopped := nodes[2]
		mutation, err := store.EncodeSet("/a", nil, store.Clobber)
		assert.Equal(t, nil, err)

		stopped.stopSaving() // so that no connection is left
		stopped.stop()
		for err == nil {
			hadStopped := registry.HasStopped(stopped.Store.View(), stopped.ID)
			_, err = apitest.Write(t.Context(), stopped.Local, mutation)
			assert.T(t, err != nil || !hadStopped, "a write was acknowledged after the node's last one")
			time.Sleep(time.Millisecond)
		}
		assert.T(t, errors.Is(err, api.ErrReadonly), err)
	})
}

// Programs parse the address of a member, and an outage can leave any revision in the journals. So
// each revision has the whole address of a member that sends its clients away.
func TestStoppedMemberKeepsItsAddress(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, _ := recoverableCluster(t, 10*time.Second)
		st, stopped := nodes[0].Store, nodes[2]
		from := st.View().Rev()
		stopped.stop()
		poll.Until(t, "it has stopped", func() bool { return registry.HasStopped(st.View(), stopped.ID) })

		for rev := from; rev <= st.View().Rev(); rev++ {
			v, err := st.At(rev)
			assert.Equal(t, nil, err)
			assert.Equal(t, stopped.Started.Addr, registry.Entry(v, stopped.ID, ctl.Addr))
		}
	})
}

// Clients leave a node when its address is written after ctl.Leaving, while it still takes writes.
func TestStoppedMemberSignalsItsClients(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, _ := recoverableCluster(t, 10*time.Second)
		stopped := nodes[2]
		c := stopped.dial(t)
		w, err := c.Watch(t.Context(), ctl.NodeFile("*", ctl.Addr), 0)
		assert.Equal(t, nil, err)
		defer w.Close()
		stopped.stop()

		ev, err := w.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, ctl.NodeFile(stopped.ID, ctl.Addr), ev.Path)
		assert.Equal(t, stopped.Started.Addr, string(ev.Value))
		assert.NotEqual(t, "", registry.Entry(stopped.Store.View(), stopped.ID, ctl.Leaving))
		_, err = c.Set(t.Context(), "/a", store.Clobber, nil)
		assert.Equal(t, nil, err)
	})
}
