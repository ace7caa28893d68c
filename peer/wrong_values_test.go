package peer

import (
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// writeUnchecked writes a file without the checks of its value, as a stored tree can have it.
func (r *running) writeUnchecked(t *testing.T, path, value string) {
	t.Helper()
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(t, nil, err)
	w := api.NewWaiter()
	assert.T(t, r.Local.(*node).inbox.addProposals([]api.Proposal{{Mutation: m, To: w}}))
	r.Local.(*node).Hurry()
	_, err = w.Await(t.Context())
	assert.Equal(t, nil, err)
}

// TestRefusesWrongValues tries each way of a client to write a quota. Other writes in the same
// batch succeed.
func TestRefusesWrongValues(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		c := r.dial(t)
		rev, err := c.Set(t.Context(), "/ctl/quota/a", client.Missing, []byte("10MB"))
		assert.Equal(t, nil, err)
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		const wrong = `"10gigs" is not a size`

		for what, write := range map[string]func() error{
			"set": func() error {
				_, err := c.Set(t.Context(), "/ctl/quota/a", client.Clobber, []byte("10gigs"))
				return err
			},
			"session set": func() error {
				_, err := s.Set(t.Context(), "/ctl/quota/a", client.Clobber, []byte("10gigs"))
				return err
			},
			"transaction": func() error {
				_, err := c.Commit(t.Context(), new(client.Txn).Set("/b", client.Clobber, nil).Set("/ctl/quota/a",
					client.Clobber, []byte("10gigs")))
				if step, _ := client.FailedStep(err); step != 1 {
					t.Error(err)
				}
				return err
			},
			"own process": func() error {
				m, _ := store.EncodeSet("/ctl/quota/a", []byte("10gigs"), store.Clobber)
				_, err := apitest.Write(t.Context(), r.Local, m)
				return err
			},
		} {
			other := make(chan error, 1)
			go func() { _, err := c.Set(t.Context(), "/other", client.Clobber, nil); other <- err }()
			if err := errors.Join(write()); err == nil || !strings.Contains(err.Error(), wrong) {
				t.Errorf("%s: %v", what, err)
			}
			assert.Equal(t, nil, <-other)
		}

		_, now, err := c.Stat(t.Context(), "/ctl/quota/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, rev, now)
		_, now, err = c.Stat(t.Context(), "/b")
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(client.Missing), now)
	})
}

func TestClusterKeepsItsName(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		c, name := r.dial(t), r.file(ctl.Name)
		for _, err := range []error{
			first(c.Set(t.Context(), ctl.Name, client.Clobber, []byte("production"))),
			c.Del(t.Context(), ctl.Name, client.Clobber),
		} {
			assert.T(t, err != nil && strings.Contains(err.Error(), "a cluster keeps its name"), err)
		}

		r.writeUnchecked(t, ctl.Name, "renamed") // as in a tree that release 1.9.0 has stored
		assert.Equal(t, nil, first(c.Set(t.Context(), ctl.Name, client.Clobber, []byte(name))))
	})
}
