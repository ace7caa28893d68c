package peer

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/recovery"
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

// A longer lease waits until the journals have saved a note. If the node begins to exit meanwhile, it
// refuses the change, although it would still take the same write of its own.
func TestExitRefusesWaitingChange(t *testing.T) {
	for phase, want := range map[phase]error{phaseServing: nil, phaseRefusing: api.ErrReadonly} {
		virtual.Run(t, func(t *testing.T) {
			r := start(t, testConfig())
			write := func(path, value string) error {
				_, err := apitest.Write(t.Context(), r.Local, mustSet(t, path, value))
				return err
			}
			assert.Equal(t, nil, write(ctl.NodeFile(r.ID, ctl.Journal), "J1"))
			_, err := r.node.WriteChecked(t.Context(), mustSet(t, ctl.Journals, "J1"))
			assert.Equal(t, nil, err)

			result := make(chan error, 1)
			go func() { result <- write(ctl.Lease, "1m") }()
			time.Sleep(time.Second)
			assert.Equal(t, 0, len(result))

			r.node.life.advance(phase)
			v := r.node.st.View()
			saved := ctl.SavedReport{Rev: v.Rev(), Cluster: recovery.ClusterOf(v), Format: store.Format}
			assert.Equal(t, nil, write(ctl.Saved+"/J1", string(saved.Bytes())))
			err = <-result
			assert.T(t, errors.Is(err, want), phase, err)
		})
	}
}
