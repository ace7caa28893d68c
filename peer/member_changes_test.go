package peer

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// A node that ends refuses all writes. While recovery is on, it still takes the reports for which
// it waits, and its own changes of the members.
func TestRefuseClients(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		write := func(path, value string) error {
			m, err := store.EncodeSet(path, []byte(value), client.Clobber)
			assert.Equal(t, nil, err)
			_, err = apitest.Write(t.Context(), r.Local, m)
			return err
		}
		assert.Equal(t, nil, write(ctl.NodeFile(r.ID, ctl.Journal), "J1"))
		r.node.life.advance(phaseRefusing)
		for _, path := range []string{"/a", ctl.Saved + "/J1", ctl.NodeFile("X", ctl.Leaving)} {
			err := write(path, "true")
			assert.T(t, errors.Is(err, api.ErrReadonly), path, err)
		}

		r.node.life.phase.Store(int32(phaseServing))
		_, err := r.node.WriteChecked(t.Context(), mustSet(t, ctl.Journals, "J1"))
		assert.Equal(t, nil, err)
		r.node.life.advance(phaseRefusing)
		assert.T(t, errors.Is(write("/a", "1"), api.ErrReadonly))
		assert.T(t, errors.Is(write(ctl.Dir+"/a", "1"), api.ErrReadonly))
		assert.T(t, errors.Is(write(ctl.Lease, "1s"), api.ErrReadonly))
		assert.T(t, errors.Is(write(ctl.Journals, "J1"), api.ErrReadonly))
		_, err = r.node.WriteChecked(t.Context(), mustSet(t, "/a", "1"))
		assert.T(t, errors.Is(err, api.ErrReadonly), err)
		_, err = r.node.WriteChecked(t.Context(), mustSet(t, ctl.Journals, "J1"))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, write(ctl.Saved+"/J1", "1"))
		assert.Equal(t, nil, write(ctl.NodeFile("X", ctl.Leaving), "true"))
	})
}
