package peer

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

func TestLocal(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		set := func(r *running, value string, rev int64) (int64, error) {
			mutation, err := store.EncodeSet("/x", []byte(value), rev)
			assert.Equal(t, nil, err)
			return apitest.Write(t.Context(), r.Local, mutation)
		}
		first, err := set(nodes[0], "one", store.Missing)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, nodes[1].Local.Sync(t.Context()))
		value, rev := nodes[1].Store.View().Get("/x")
		assert.Equal(t, "one", string(value))
		assert.Equal(t, first, rev)
		_, err = set(nodes[1], "two", store.Missing)
		assert.T(t, errors.Is(err, store.ErrRevMismatch), err)

		assert.Equal(t, nil, nodes[2].Local.Sync(t.Context())) // else it may be behind
		st, err := nodes[2].Local.Status(t.Context())
		assert.Equal(t, nil, err)
		assert.Equal(t, nodes[2].ID, st.ID)
		assert.Equal(t, 3, len(st.Members))
		assert.T(t, st.Applied >= first, st.Applied)

		nodes[0].kill(t)
		nodes[1].kill(t)
		time.Sleep(3 * time.Second)
		_, err = set(nodes[2], "alone", store.Clobber)
		assert.Equal(t, api.ErrNotProposed, err)
	})
}
