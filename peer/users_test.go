package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

const userSecret = "a long secret of a user"

// hashedSecret returns the entry for userSecret in a user's file. It is always the same, because a
// changed one ends all connections that have presented it.
var hashedSecret = sync.OnceValue(func() string {
	s, err := rights.NewSecret("1", userSecret)
	if err != nil {
		panic(err)
	}
	return s.String()
})

// setUser writes the file of a user with userSecret and rules, and returns the credential for
// enter.
func setUser(t *testing.T, admin *client.Client, name string, rules ...string) string {
	t.Helper()
	text := hashedSecret() + "\n" + strings.Join(rules, "\n")
	_, err := admin.Set(t.Context(), rights.FilePath(name), client.Clobber, []byte(text))
	assert.Equal(t, nil, err)
	return name + ":" + userSecret
}

// TestUserReadsAndWritesByRules tries one allowed and one forbidden request of each kind.
func TestUserReadsAndWritesByRules(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		admin := r.enter(t, "rw")
		for _, path := range []string{"/app/a", "/app/keys/k", "/other/x"} {
			_, err := admin.Set(t.Context(), path, client.Missing, []byte(path))
			assert.Equal(t, nil, err)
		}
		c := r.enter(t, setUser(t, admin, "deploy", "write /app/**", "none /app/keys/**"))
		value, _, err := c.Get(t.Context(), "/app/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, "/app/a", string(value))
		for what, err := range map[string]error{
			"get":     second(c.Get(t.Context(), "/other/x")),
			"missing": second(c.Get(t.Context(), "/other/none")),
			"key":     second(c.Get(t.Context(), "/app/keys/k")),
			"set":     first(c.Set(t.Context(), "/app/keys/new", client.Clobber, nil)),
			"del":     c.Del(t.Context(), "/other/x", client.Clobber),
			"user":    first(c.Set(t.Context(), rights.FilePath("deploy"), client.Clobber, nil)),
			"lease":   first(c.Set(t.Context(), "/ctl/lease", client.Clobber, []byte("5s"))),
			"watch":   first(c.Wait(t.Context(), "/other/**", 1)),
		} {
			assert.T(t, errors.Is(err, client.ErrPermission), what, err)
		}
		_, err = c.Commit(t.Context(), new(client.Txn).Set("/app/b", client.Missing, nil).Check("/other/x", client.Clobber))
		step, _ := client.FailedStep(err)
		assert.T(t, step == 1 && strings.Contains(err.Error(), "permission denied"), err)
		_, err = c.Set(t.Context(), "/app/a", client.Missing, nil)
		assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
		_, err = c.Commit(t.Context(),
			new(client.Txn).Set("/app/b", client.Missing, nil).Set("/app/a", client.Missing, nil))
		step, _ = client.FailedStep(err)
		assert.Equal(t, 1, step)

		var walked []string
		for f, err := range c.Walk(t.Context(), "/**") {
			assert.Equal(t, nil, err)
			if !strings.HasPrefix(f.Path, "/ctl/") {
				walked = append(walked, f.Path)
			}
			assert.T(t, !strings.HasPrefix(f.Path, "/ctl/user"), f.Path)
		}
		assert.Equal(t, []string{"/app/a"}, walked)
		_, _, err = r.enter(t, "ro").Get(t.Context(), rights.FilePath("deploy"))
		assert.T(t, errors.Is(err, client.ErrPermission), err)
	})
}

func first[T any](_ T, err error) error          { return err }
func second[T, U any](_ T, _ U, err error) error { return err }

// TestUserLocks checks that the recipes of the Go client work for a user that may write their
// files.
func TestUserLocks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		admin := r.enter(t, "rw")
		c := r.enter(t, setUser(t, admin, "deploy", "write /app/**"))
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		lock, err := s.Lock(t.Context(), "/app/lock")
		assert.Equal(t, nil, err)
		_, err = c.Commit(t.Context(), lock.Check(new(client.Txn).Set("/app/job", client.Missing, nil)))
		assert.Equal(t, nil, err)
		_, err = s.Lock(t.Context(), "/other/lock")
		assert.T(t, errors.Is(err, client.ErrPermission), err)
		_, err = c.SetFor(t.Context(), "/app/short", client.Missing, nil, time.Minute)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, s.Close(t.Context()))
		_, rev := r.Store.View().Get("/app/lock")
		assert.Equal(t, store.Missing, rev)
	})
}

// TestRulesHoldAtOnce changes the rules at one node, while connections to another one are open.
func TestRulesHoldAtOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := guardedCluster(t, 2)
		admin := nodes[0].enter(t, "rw")
		_, err := admin.Set(t.Context(), "/app/a", client.Missing, nil)
		assert.Equal(t, nil, err)
		c := nodes[1].enterAsUser(t, setUser(t, admin, "deploy", "write /app/**"))
		w, err := c.Watch(t.Context(), "/app/*", 0)
		assert.Equal(t, nil, err)
		defer w.Close()

		_, err = admin.Set(t.Context(), "/app/a", client.Clobber, nil)
		assert.Equal(t, nil, err)
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, "/app/a", ev.Path)
		for range 20 {
			setUser(t, admin, "deploy", "read /app/**")
			_, err = c.Set(t.Context(), "/app/a", client.Clobber, nil)
			assert.T(t, errors.Is(err, client.ErrPermission), err)
			setUser(t, admin, "deploy", "write /other/**")
			_, _, err = c.Get(t.Context(), "/app/a")
			assert.T(t, errors.Is(err, client.ErrPermission), err)
			setUser(t, admin, "deploy", "write /app/**")
			poll.Until(t, "the other node has applied the new right", func() bool {
				_, err = c.Set(t.Context(), "/app/a", client.Clobber, nil)
				return err == nil
			})
		}

		assert.Equal(t, nil, admin.Del(t.Context(), rights.FilePath("deploy"), client.Clobber))
		for err == nil {
			_, err = w.Next()
		}
		assert.T(t, errors.Is(err, client.ErrPermission), err)
		_, _, err = c.Get(t.Context(), "/ctl/name")
		assert.T(t, errors.Is(err, client.ErrPermission), err)
	})
}

// enterAsUser is enter for a user that another node has added.
func (r *running) enterAsUser(t *testing.T, credential string) *client.Client {
	t.Helper()
	name, _, _ := strings.Cut(credential, ":")
	poll.Until(t, "the node knows the user", func() bool { return r.file(rights.FilePath(name)) != "" })
	return r.enter(t, credential)
}

// guardedCluster starts n members with secrets.
func guardedCluster(t *testing.T, n int) []*running {
	cfg := guardedConfig(t, "rw", "ro")
	nodes := []*running{start(t, cfg())}
	admin := nodes[0].enter(t, "rw")
	for i := 1; i < n; i++ {
		nodes = append(nodes, start(t, cfg(nodes[0].Started.Addr)))
		_, err := admin.Set(t.Context(), fmt.Sprintf("/ctl/cal/%d", i), client.Missing, nil)
		assert.Equal(t, nil, err)
	}
	for _, r := range nodes {
		poll.Until(t, "all are members", func() bool { return len(r.members()) == n })
	}
	return nodes
}

// TestWritesGoOnWhileRulesChange changes the file of a user again and again. No write of the user
// fails, and none is applied by rules that no longer hold.
func TestWritesGoOnWhileRulesChange(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := guardedCluster(t, 2)
		admin := nodes[0].enter(t, "rw")
		credential := setUser(t, admin, "deploy", "write /app/**")
		ctx, stop := context.WithCancel(t.Context())
		written, errs := make(chan struct{}), make(chan error, 1)
		c := nodes[1].enterAsUser(t, credential)
		go func() {
			defer close(written)
			for i := 0; ctx.Err() == nil; i++ {
				if _, err := c.Set(t.Context(), fmt.Sprintf("/app/%d", i%100), client.Clobber, nil); err != nil {
					errs <- err
					return
				}
				select {
				case written <- struct{}{}:
				default:
				}
			}
			errs <- nil
		}()

		for i := range 200 {
			setUser(t, admin, "deploy", "write /app/**", fmt.Sprintf("read /other/%d", i))
			if i%50 == 49 { // the node gives a write up after 100 changes of the rules
				<-written
			}
		}
		stop()
		assert.Equal(t, nil, <-errs)
	})
}

func TestUsersNeedASecret(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		_, err := r.dial(t).Set(t.Context(), rights.FilePath("deploy"), client.Clobber, []byte("read /a"))
		assert.T(t, err != nil && strings.Contains(err.Error(), "DOOZER_RWSECRET"), err)
	})
}

// A change of the members can wait for the journals. If the rights of its author end meanwhile, it
// is not applied.
func TestMemberChangeFollowsRules(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg, mine := journalConfig(t, 0)
		cfg.Secrets, cfg.FastWrites = secrets(t, "rw", "ro"), true
		r := start(t, cfg)
		stopSaving := reportSaved(t, r, mine)
		poll.Until(t, "recovery is on", func() bool {
			return r.file(ctl.Journals) != "" && recovery.IsOn(r.Store.View())
		})
		cfg, id := journalConfig(t, 0, r.Started.Addr)
		cfg.Secrets = secrets(t, "rw", "ro")
		spare := start(t, cfg)
		reportSaved(t, spare, id)

		admin := r.enter(t, "rw")
		ann := r.enter(t, setUser(t, admin, "ann", "admin"))
		poll.Until(t, "the new node is registered with its journal", func() bool {
			return r.file(ctl.NodeFile(spare.ID, ctl.Journal)) != ""
		})
		stopSaving()
		changed := make(chan error, 1)
		go func() {
			_, err := ann.Set(t.Context(), ctl.SlotFile("1"), client.Clobber, []byte(spare.ID))
			changed <- err
		}()
		time.Sleep(time.Second) // of virtual time: the change waits for the journals
		assert.Equal(t, 0, len(changed))
		setUser(t, admin, "ann", "write /app/**")
		reportSaved(t, r, mine)
		err := <-changed
		assert.T(t, errors.Is(err, client.ErrPermission), err)
		_, rev := r.Store.View().Get(ctl.SlotFile("1"))
		assert.Equal(t, store.Missing, rev)

		setUser(t, admin, "ann", "admin")
		_, err = ann.Set(t.Context(), ctl.SlotFile("1"), client.Clobber, []byte(spare.ID))
		assert.Equal(t, nil, err)
		assert.Equal(t, 2, len(r.members()))
	})
}

// The cluster refuses a user above the limit, but not a change of the others. A user belongs to no
// session, because the end of that would not end the user's rights.
func TestUsersHaveLimits(t *testing.T) {
	r := start(t, guardedConfig(t, "rw", "ro")())
	admin := r.enter(t, "rw")
	for i := 0; i < rights.MaxUsers; {
		txn := new(client.Txn)
		for ; i < rights.MaxUsers && txn.Len() < 100; i++ {
			txn.Set(rights.FilePath(fmt.Sprint("user", i)), client.Missing, []byte("read /app/**"))
		}
		_, err := admin.Commit(t.Context(), txn)
		assert.Equal(t, nil, err)
	}
	_, err := admin.Set(t.Context(), rights.FilePath("one-more"), client.Missing, []byte("read /a"))
	assert.T(t, err != nil && strings.Contains(err.Error(), "the cluster has 10000 users, and can have no more"), err)
	c := r.enter(t, setUser(t, admin, "user7", "write /app/**"))
	_, err = c.Set(t.Context(), "/app/a", client.Missing, nil)
	assert.Equal(t, nil, err)

	_, err = admin.Set(t.Context(), ctl.Links+rights.FilePath("user7"), client.Clobber, []byte("session"))
	assert.T(t, err != nil && strings.Contains(err.Error(), "cannot belong to a session"), err)
}

// Users at two nodes have a group. A change of its file is a change of their rights at once: for
// reads, writes and watches that are open.
func TestGroupRulesHoldAtOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := guardedCluster(t, 2)
		admin := nodes[0].enter(t, "rw")
		setGroup := func(text string) {
			t.Helper()
			_, err := admin.Set(t.Context(), rights.FilePath("@web"), client.Clobber, []byte(text))
			assert.Equal(t, nil, err)
		}

		setGroup("write /app/**")
		users := make(map[string]*client.Client)
		for i := range 4 {
			name := fmt.Sprint("web", i)
			users[name] = nodes[i%2].enterAsUser(t, setUser(t, admin, name, "@web", "write /"+name+"/**"))
		}

		_, err := admin.Set(t.Context(), "/app/a", client.Missing, nil)
		assert.Equal(t, nil, err)
		w, err := users["web1"].Watch(t.Context(), "/app/*", 0)
		assert.Equal(t, nil, err)
		defer w.Close()

		for range 10 {
			setGroup("read /app/**")
			for name, c := range users {
				_, err = c.Set(t.Context(), "/app/a", client.Clobber, nil)
				assert.T(t, errors.Is(err, client.ErrPermission), name, err)
				_, err = c.Set(t.Context(), "/"+name+"/own", client.Clobber, nil)
				assert.Equal(t, nil, err)
			}

			setGroup("write /other/**")
			for name, c := range users {
				_, _, err = c.Get(t.Context(), "/app/a")
				assert.T(t, errors.Is(err, client.ErrPermission), name, err)
			}

			setGroup("write /app/**")
			for name, c := range users {
				poll.Until(t, "its node has applied the new right of "+name, func() bool {
					_, err = c.Set(t.Context(), "/app/a", client.Clobber, nil)
					return err == nil
				})
			}
		}

		assert.Equal(t, nil, admin.Del(t.Context(), rights.FilePath("@web"), client.Clobber))
		for err == nil {
			_, err = w.Next()
		}
		assert.T(t, errors.Is(err, client.ErrPermission), err)
		_, err = users["web2"].Set(t.Context(), "/web2/own", client.Clobber, nil)
		assert.T(t, errors.Is(err, client.ErrPermission), "without its group a user can do nothing", err)
	})
}
