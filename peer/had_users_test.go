package peer

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// readsAreOpen reports whether a client without a login may read.
func readsAreOpen(t *testing.T, anonymous *client.Client) bool {
	t.Helper()
	_, _, err := anonymous.Get(t.Context(), "/a")
	assert.T(t, err == nil || errors.Is(err, client.ErrPermission), err)
	return err == nil
}

func TestRemovalOfLastUserOpensNothing(t *testing.T) {
	path := rights.FilePath("web")
	for route, remove := range map[string]func(*testing.T, *client.Client) error{
		"del": func(t *testing.T, c *client.Client) error { return c.Del(t.Context(), path, client.Clobber) },
		"transaction": func(t *testing.T, c *client.Client) error {
			return first(c.Commit(t.Context(), new(client.Txn).Del(path, client.Clobber)))
		},
		"TTL": func(t *testing.T, c *client.Client) error {
			return first(c.SetFor(t.Context(), path, client.Clobber, nil, 5*time.Second))
		},
	} {
		t.Run(route, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				cfg := guardedConfig(t, "rw", "")
				r := start(t, cfg())
				admin := r.enter(t, "rw")
				rev, err := admin.Set(t.Context(), path, client.Missing, nil)
				assert.Equal(t, nil, err)
				_, recorded := r.Store.View().Stat(ctl.HadUsers)
				assert.Equal(t, rev, recorded)

				assert.Equal(t, nil, remove(t, admin))
				poll.Until(t, "the user is gone", func() bool {
					_, rev := r.Store.View().Stat(path)
					return rev == store.Missing
				})
				later := start(t, cfg(r.Started.Addr))
				assert.T(t, !readsAreOpen(t, r.dial(t)) && !readsAreOpen(t, later.dial(t)))

				assert.Equal(t, nil, admin.Del(t.Context(), ctl.HadUsers, client.Clobber))
				assert.T(t, readsAreOpen(t, r.dial(t)))
			})
		})
	}
}

func TestReadsStayOpenWithoutAUser(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "")())
		admin, path := r.enter(t, "rw"), rights.FilePath("web")
		assert.Equal(t, nil, first(admin.Set(t.Context(), rights.FilePath("@web"), client.Missing, nil)))
		assert.Equal(t, nil, admin.Del(t.Context(), path, client.Clobber))

		err := first(admin.Set(t.Context(), path, client.Missing, []byte("invalid")))
		require.Contains(t, fmt.Sprint(err), "line 1")
		_, hasStep := client.FailedStep(err)
		assert.T(t, !hasStep, err)
		err = first(admin.Commit(t.Context(), new(client.Txn).Set(path, client.Missing, nil).Check("/a", client.Clobber)))
		assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
		assert.T(t, readsAreOpen(t, r.dial(t)))
	})
}

// A stored tree can have users without the record, or the record without users.
func TestRestoredTreeKeepsReadsClosed(t *testing.T) {
	for _, path := range []string{rights.FilePath("web"), ctl.HadUsers} {
		virtual.Run(t, func(t *testing.T) {
			cfg := guardedConfig(t, "rw", "")()
			cfg.Restore = &Restore{Rev: 100, FromRev: 99, Files: saved("/a", path)}
			r := start(t, cfg)
			poll.Until(t, "the tree has the record", func() bool {
				_, rev := r.Store.View().Stat(ctl.HadUsers)
				return rev > 0
			})
			assert.Equal(t, nil, r.enter(t, "rw").Del(t.Context(), rights.FilePath("web"), client.Clobber))
			assert.T(t, !readsAreOpen(t, r.dial(t)), path)
		})
	}
}

// The removal of a user without the record writes it, even in a full transaction.
func TestRemovalRecordsUsers(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	apply := func(mutation []byte) {
		rev := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil))
	}
	encode := func(steps ...store.Step) []byte {
		mutation, err := store.EncodeTxn(steps)
		assert.Equal(t, nil, err)
		return mutation
	}
	apply(encode(store.Step{Kind: store.Set, Path: ctl.Format, Value: []byte(ctl.FormatText(store.Format, store.Format))}))
	apply(encode(store.Step{Kind: store.Set, Path: rights.FilePath("0")}))

	var removals []store.Step
	for i := range store.MaxSteps {
		removals = append(removals, store.Step{Kind: store.Del, Path: rights.FilePath(fmt.Sprint(i)), Rev: store.Clobber})
	}
	p := api.Proposal{Mutation: encode(removals...)}
	assert.Equal(t, nil, addHadUsers(st.View(), &p))
	apply(p.Mutation)
	_, users := st.View().Stat(ctl.Users)
	assert.T(t, users == store.Missing && rights.ClosesReads(st.View()))
}
