package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// The limits of the flooded node.
const (
	floodedTree    = 1_000_000
	floodedQuota   = 40_000
	floodedHistory = 200_000
	floodedWatches = 100
	floodAttempts  = 10_000
)

// flood is one kind of thing that a user who may write /app/** can create. doc/dev/design.md lists the same.
type flood struct {
	name string
	// create makes the thing with the given name, which is new in each call.
	create func(ctx context.Context, c *client.Client, name string) error
	end    error // the error that stops the flood; nil if the node drops old things instead

	takesStore bool // only the limit of the tree stops the flood, and not the quota
}

// setting returns a flood.create that sets one file. The path has a %s for the name.
func setting(path, value string) func(context.Context, *client.Client, string) error {
	return func(ctx context.Context, c *client.Client, name string) error {
		return first(c.Set(ctx, strings.Replace(path, "%s", name, 1), client.Clobber, []byte(value)))
	}
}

// noting returns a flood.create that sets one file with the longest note. The path has a %s for the name.
func noting(path string) func(context.Context, *client.Client, string) error {
	return func(ctx context.Context, c *client.Client, name string) error {
		file := strings.Replace(path, "%s", name, 1)
		return first(c.Commit(ctx, new(client.Txn).SetWithNote(file, client.Clobber, []byte("1"), make([]byte, 900))))
	}
}

func floods() []flood {
	const day = "for 24h0m0s"
	large := strings.Repeat("x", 9000)
	return []flood{
		{name: "files", create: setting("/app/%s", "x"), end: client.ErrQuota},
		{name: "files with a note", create: noting("/app/%s"), end: client.ErrQuota},
		{name: "deletions with a note", create: func(ctx context.Context, c *client.Client, name string) error {
			deletion := new(client.Txn).DelWithNote("/app/"+name, client.Clobber, make([]byte, 900))
			return errors.Join(setting("/app/%s", "")(ctx, c, name), first(c.Commit(ctx, deletion)))
		}},
		{name: "directories", create: setting("/app/%s/a/b/c/d/e", ""), end: client.ErrQuota},
		{name: "files with a TTL", end: client.ErrQuota, create: func(ctx context.Context, c *client.Client, name string) error {
			return first(c.SetFor(ctx, "/app/"+name, client.Missing, nil, time.Hour))
		}},
		{name: "links without a file", create: setting("/ctl/link/app/%s", "nobody"), end: client.ErrQuota},
		{name: "drain marks", create: setting("/ctl/drained/app/%s", "why"), end: client.ErrQuota},
		{name: "large drain marks", create: setting("/ctl/drained/app/%s", large), end: client.ErrQuota},
		{name: "links of drain marks", create: setting("/ctl/link/ctl/drained/app/%s", day), end: client.ErrQuota},
		{name: "health reports", create: setting("/ctl/unhealthy/app/%s", "why"), end: client.ErrQuota},
		{name: "large health reports", create: setting("/ctl/unhealthy/app/%s", large), end: client.ErrQuota},
		{name: "links of health reports", create: setting("/ctl/link/ctl/unhealthy/app/%s", "nobody"), end: client.ErrQuota},
		{name: "deletion marks", end: client.ErrQuota, create: func(ctx context.Context, c *client.Client, name string) error {
			return first(c.Set(ctx, ctl.DeletionMark("/app/"+name), client.Missing, nil))
		}},
		{name: "marks that outlive their files", end: client.ErrQuota,
			create: func(ctx context.Context, c *client.Client, name string) error {
				return errors.Join(setting("/app/%s", "")(ctx, c, name), setting("/ctl/drained/app/%s", "why")(ctx, c, name),
					c.Del(ctx, "/app/"+name, client.Clobber))
			}},
		{name: "sessions", create: setting("/ctl/sess/%s", "1 leak"), end: client.ErrQuota, takesStore: true},
		{name: "sessions with a note", create: noting("/ctl/sess/%s"), end: client.ErrQuota, takesStore: true},
		{name: "large sessions", create: setting("/ctl/sess/%s", large), end: client.ErrQuota, takesStore: true},
		{name: "leases without a session", create: setting("/ctl/link/ctl/sess/%s", day), end: client.ErrQuota, takesStore: true},
		{name: "sessions with a lease, as at etcd's port", end: client.ErrQuota, takesStore: true,
			create: func(ctx context.Context, c *client.Client, name string) error {
				return first(c.SetFor(ctx, ctl.Sessions+"/"+name, client.Missing, []byte("1 lease"), 24*time.Hour))
			}},
		{name: "ended sessions", create: func(ctx context.Context, c *client.Client, name string) error {
			return errors.Join(setting("/ctl/sess/%s", "1")(ctx, c, name), c.Del(ctx, ctl.Sessions+"/"+name, client.Clobber))
		}},
		{name: "history", create: setting("/app/rewritten", large)},
		{name: "failed writes", create: func(ctx context.Context, c *client.Client, _ string) error {
			if _, err := c.Commit(ctx, new(client.Txn).Check("/app/none", 1)); !errors.Is(err, client.ErrRevMismatch) {
				return fmt.Errorf("the check has not failed: %w", err)
			}
			return nil
		}},
		{name: "watches", end: client.ErrFull, create: func(ctx context.Context, c *client.Client, name string) error {
			rev, err := c.Rev(ctx)
			if err != nil {
				return err
			}
			failed := make(chan error, 1)
			go func() { failed <- first(c.Wait(ctx, "/app/"+name, rev+1)) }()
			select {
			case err := <-failed:
				return err
			case <-time.After(time.Second):
				return nil
			}
		}},
	}
}

// A restricted user with a quota creates as much of each kind as it can.
func TestFloodsStayBounded(t *testing.T) {
	for _, f := range floods() {
		t.Run(f.name, func(t *testing.T) { virtual.Run(t, f.run) })
	}
}

func (f flood) run(t *testing.T) {
	ctx := t.Context()
	cfg := guardedConfig(t, "rw", "ro")()
	cfg.MaxBytes, cfg.HistoryBytes, cfg.Limits.Watches = floodedTree, floodedHistory, floodedWatches
	r := start(t, cfg)
	admin := r.enter(t, "rw")
	assert.Equal(t, nil, first(admin.Set(ctx, ctl.Lease, client.Clobber, []byte("1m"))))
	assert.Equal(t, nil, first(admin.Set(ctx, "/ctl/quota/app", client.Clobber, fmt.Append(nil, floodedQuota))))
	poll.Until(t, "the quota is counted", func() bool { return len(r.Store.Quotas()) == 1 })
	appUser, otherUser := setUser(t, admin, "app", "write /app/**"), setUser(t, admin, "other", "write /other/**")
	app, other := r.enter(t, appUser), r.enter(t, otherUser)

	locks := []*client.Lock{takeLock(t, app, "/app/lock"), takeLock(t, other, "/other/lock")}
	var isSick atomic.Bool
	reg, err := app.RegisterChecked(ctx, "/app/web", "a", []byte("10.0.0.1:80"), client.HealthCheck{
		Interval: time.Second, Run: func(context.Context) error {
			if isSick.Load() {
				return errors.New(strings.Repeat("no answer ", 50))
			}
			return nil
		},
	})
	assert.Equal(t, nil, err)
	defer reg.Close(ctx)
	poll.Until(t, "the instance is listed", func() bool { return r.file("/app/web/a") != "" })

	flooding, stop := context.WithCancel(ctx)
	flooder := r.enter(t, appUser)
	made, attempts := 0, floodAttempts
	if f.end == nil {
		attempts /= 20
	}
	for ; made < attempts && err == nil; made++ {
		err = f.create(flooding, flooder, fmt.Sprint("n", made))
	}
	assert.T(t, errors.Is(err, f.end) && made > 2, made, err)
	sizes := r.Store.Sizes()
	assert.T(t, sizes.Bytes <= floodedTree && (f.takesStore || sizes.Bytes < 3*floodedQuota), sizes)
	assert.T(t, metadataIn(r.Store.View()) < sizes.Bytes, sizes)
	assert.T(t, sizes.HistoryBytes <= 2*floodedHistory && sizes.Watches < 2*floodedWatches, sizes)
	stop()

	st, err := admin.Status(ctx)
	assert.Equal(t, nil, err)
	verdict := health.Assess(health.ReadFacts(st, r.Store.View())).String()
	assert.Equal(t, f.takesStore, strings.Contains(verdict, "doozer end-sessions app"), verdict)
	st, err = other.Status(ctx)
	assert.T(t, err == nil && st.SessionUse == nil, err)

	// Another program restarts, the user's instance leaves its directory, and an administrator repairs.
	locks = append(locks, takeLock(t, r.enter(t, otherUser), "/other/restarted"))
	isSick.Store(true)
	poll.Until(t, "the instance is unhealthy", func() bool { return r.file("/ctl/unhealthy/app/web/a") != "" })
	assert.Equal(t, nil, first(app.SetFor(ctx, "/ctl/drained/app/web/a", client.Missing, make([]byte, 800), time.Hour)))
	assert.Equal(t, nil, first(admin.Set(ctx, "/ctl/quota/other", client.Clobber, []byte("1MB"))))
	setUser(t, admin, "new", "read /**")
	assert.Equal(t, nil, app.Del(ctx, "/ctl/drained/app/web/a", client.Clobber))
	isSick.Store(false)
	poll.Until(t, "the instance is listed again", func() bool { return r.file("/app/web/a") != "" })

	time.Sleep(3 * time.Minute)
	for _, l := range locks {
		assert.Equal(t, nil, l.Err(), l.Path())
		assert.Equal(t, nil, first(admin.Commit(ctx, l.Check(new(client.Txn)))))
	}
}

// metadataIn returns the bytes of the metadata of all files.
func metadataIn(v store.View) (sum int64) {
	v.Search(store.Search{Glob: store.MustCompileGlob("/**")}, func(f *store.File) bool {
		sum += int64(len(f.Fields))
		return true
	})
	return sum
}

func takeLock(t *testing.T, c *client.Client, path string) *client.Lock {
	t.Helper()
	s, err := c.NewSession(t.Context())
	assert.Equal(t, nil, err)
	l, err := s.Lock(t.Context(), path)
	assert.Equal(t, nil, err)
	return l
}

// In a store that files have filled, a leak cannot take the reserve from the other users.
func TestLeakLeavesTheReserve(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx := t.Context()
		cfg := guardedConfig(t, "rw", "ro")()
		cfg.MaxBytes = floodedTree
		r := start(t, cfg)
		admin := r.enter(t, "rw")
		assert.Equal(t, nil, first(admin.Set(ctx, "/data", client.Missing, make([]byte, floodedTree-10_000))))
		leak := func(user string) (made int) {
			c := r.enter(t, setUser(t, admin, user, "write /app/**"))
			for ; made < floodAttempts; made++ {
				_, err := c.SetFor(ctx, fmt.Sprint(ctl.Sessions, "/", user, made), client.Missing, nil, time.Hour)
				if err != nil {
					assert.T(t, errors.Is(err, client.ErrQuota) && strings.Contains(err.Error(), "sessions of "+user), err)
					break
				}
			}
			return made
		}
		leaked, restarted := leak("leaker"), leak("other")
		assert.T(t, leaked > 100 && restarted > 50, leaked, restarted)
		assert.T(t, r.Store.Sizes().Bytes < floodedTree+100_000, r.Store.Sizes())
	})
}

// If files take most of the store, a leak still leaves room for the locks of other programs.
func TestLeakLeavesRoomForLocks(t *testing.T) {
	for _, percent := range []int{60, 92, 98} {
		t.Run(fmt.Sprint(percent), func(t *testing.T) { leakIntoFilledStore(t, floodedTree*percent/100) })
	}
}

func leakIntoFilledStore(t *testing.T, filled int) {
	virtual.Run(t, func(t *testing.T) {
		ctx := t.Context()
		cfg := guardedConfig(t, "rw", "ro")()
		cfg.MaxBytes = floodedTree
		r := start(t, cfg)
		admin := r.enter(t, "rw")
		assert.Equal(t, nil, first(admin.Set(ctx, "/data", client.Missing, make([]byte, filled))))
		leaker := r.enter(t, setUser(t, admin, "leaker", "write /app/**"))
		other := r.enter(t, setUser(t, admin, "other", "write /other/**"))
		held := takeLock(t, other, "/other/held")
		var err error
		for i := 0; i < floodAttempts && err == nil; i++ {
			_, err = leaker.SetFor(ctx, fmt.Sprint(ctl.Sessions, "/leak", i), client.Missing, nil, time.Hour)
		}
		assert.T(t, errors.Is(err, client.ErrQuota), err)
		assert.Equal(t, nil, takeLock(t, other, "/other/lock").Err())
		time.Sleep(time.Minute)
		assert.Equal(t, nil, first(admin.Commit(ctx, held.Check(new(client.Txn)))))

		// The files of a session stop at their part of the reserve, and leave room for sessions.
		s, err := other.NewSession(ctx)
		assert.Equal(t, nil, err)
		link := []byte(s.Name())
		for i := 0; i < floodAttempts && err == nil; i++ {
			file := fmt.Sprint("/other/", i)
			_, err = other.Commit(ctx, new(client.Txn).Set(file, client.Missing, nil).Set(ctl.Links+file, client.Missing, link))
		}
		assert.T(t, errors.Is(err, client.ErrQuota), err)
		assert.T(t, r.Store.Sizes().Bytes <= floodedTree+2*store.ReservePart(floodedTree), r.Store.Sizes())
		assert.Equal(t, nil, first(other.NewSession(ctx)))
	})
}

// An administrator's program fills one of the cluster's lists. Programs, repairs and the node go on.
func TestFloodsOfListsStayBounded(t *testing.T) {
	for path, value := range map[string]string{
		ctl.Backups + "/%d": "1", ctl.Backups + "/large%d": strings.Repeat("1", 60_000), ctl.Links + ctl.Backups + "/%d": "s",
		ctl.Quotas + "/d/%d": "1MB", ctl.Nodes + "/N/%d": "x", ctl.Saved + "/%d": "x", ctl.Unconfirmed + "/%d": "x",
		ctl.Roll + "/%d": "x", ctl.DeletedKeys("/%d"): "x",
	} {
		t.Run(path, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) { floodList(t, path, value) })
		})
	}
}

func floodList(t *testing.T, path, value string) {
	ctx := t.Context()
	cfg := guardedConfig(t, "rw", "ro")()
	cfg.MaxBytes = 2 * floodedTree
	r := start(t, cfg)
	admin := r.enter(t, "rw")
	assert.Equal(t, nil, first(admin.Set(ctx, "/data", client.Missing, make([]byte, floodedTree))))
	var err error
	made, batch := 0, 1+50/len(value)
	for made < floodAttempts && err == nil {
		txn := new(client.Txn)
		for range batch {
			txn.Set(fmt.Sprintf(path, made), client.Missing, []byte(value))
			made++
		}
		_, err = admin.Commit(ctx, txn)
	}
	assert.T(t, errors.Is(err, client.ErrQuota), made, err)
	assert.T(t, r.Store.Sizes().Bytes < 2*floodedTree+100_000, r.Store.Sizes())

	assert.Equal(t, nil, first(admin.Set(ctx, fmt.Sprintf(path, 0), client.Clobber, []byte("1"+value[:min(len(value), 9)]))))
	assert.Equal(t, nil, first(admin.Set(ctx, ctl.Slots+"/9", client.Missing, nil)))
	setUser(t, admin, "new", "read /**")
	assert.Equal(t, nil, takeLock(t, admin, "/lock/a").Err())
	err = nil
	// A program that embeds the node has the limits of a client. The number of quotas has a limit of its
	// own, so their flood leaves room in the tree.
	room := max(0, 2*floodedTree-int(r.Store.Sizes().Bytes))
	for i := 0; i < 100+room/8000 && err == nil; i++ {
		m, _ := store.EncodeSet(fmt.Sprint(ctl.Dir, "/embedded", i), make([]byte, 8000), store.Clobber)
		_, err = apitest.Write(ctx, r.Local, m)
	}
	assert.T(t, errors.Is(err, store.ErrQuota), err)
	for i := range 10 {
		own, err := store.EncodeSet(ctl.NodeFile("M", fmt.Sprint("entry", i)), make([]byte, 4000), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, first(r.node.WriteChecked(ctx, own)))
	}
}
