package client

import (
	"context"
	"errors"
	"iter"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// latestOf runs an iterator in the background, and returns a function for its latest result.
func latestOf[T any](results iter.Seq2[T, error], show func(T) string) func() string {
	var latest atomic.Value
	latest.Store("")
	go func() {
		for result, err := range results {
			if err != nil {
				latest.Store(err.Error())
				return
			}
			latest.Store(show(result))
		}
	}()
	return func() string { return latest.Load().(string) }
}

func (s *shop) removeUser() {
	assert.Equal(s.t, nil, s.admin.Del(s.t.Context(), rights.FilePath("web"), Clobber))
}

// addUser writes the user with a new salt, as "doozer user add" does.
func (s *shop) addUser(secret, rules string) {
	s.secret = require.Value(rights.NewSecret("1", secret))(s.t)
	s.setRules(rules)
}

func TestIteratorsHeal(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, ctx := newShop(t, serviceRules), t.Context()
		c := dialClient(t, s.config(), s.addr)
		type settings struct{ Title string }
		title := latestOf(Follow(ctx, c, "/shop", settings{}), func(l Loaded[settings]) string { return l.Value.Title })
		leader := latestOf(c.Election("/shop/boss").Observe(ctx), func(l Leader) string { return string(l.Value) })
		server := latestOf(c.Services(ctx, "web"), func(all []Service) string { return string(lastValue(all)) })
		expect := func(want string) {
			t.Helper()
			poll.UntilNil(t, "the iterators have "+want, func() error {
				if got := title() + " " + leader() + " " + server(); got != want+" "+want+" "+want {
					return errors.New(got)
				}
				return nil
			})
		}
		session, resign := newSession(t, s.admin), func(context.Context) error { return nil }
		change := func(value string) {
			setFile(t, s.admin, "/shop/title", value)
			setFile(t, s.admin, "/services/web/a", value)
			assert.Equal(t, nil, resign(ctx))
			resign = require.Value(s.admin.Election("/shop/boss").Campaign(ctx, session, []byte(value)))(t).Resign
		}

		before := "first"
		change(before)
		expect(before)
		for name, deny := range map[string]func(){
			"removed": s.removeUser, "forbidden": func() { s.setRules("read /elsewhere") },
		} {
			deny()
			change(name)
			time.Sleep(time.Minute)
			expect(before)
			s.addUser(userSecret, serviceRules)
			expect(name)
			before = name
		}

		c.Close()
		poll.Until(t, "the iterators end with their client", func() bool {
			return strings.Count(title()+leader()+server(), ErrClosed.Error()) == 3
		})
	})
}

func lastValue(all []Service) (value []byte) {
	for _, service := range all {
		value = service.Value
	}
	return value
}

func TestIteratorsEndAfterGiveUp(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, ctx := newShop(t, serviceRules), t.Context()
		cfg := s.config()
		cfg.GiveUp = 5 * time.Second
		c := dialClient(t, cfg, s.addr)
		servers := latestOf(c.Services(ctx, "web"), func([]Service) string { return "a" })
		leader := latestOf(c.Election("/shop/boss").Observe(ctx), func(Leader) string { return "b" })
		poll.Until(t, "the iterators have begun", func() bool { return servers()+leader() == "ab" })
		s.valve.turn(true)
		poll.Until(t, "they give up", func() bool { return strings.Count(servers()+leader(), ErrUnreachable.Error()) == 2 })
	})
}

// A gateway presents its clients' secrets with Access. If one is also the gateway's own, its removal must still
// lock that client out.
func TestAccessFollowsNoFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, path, next := newShop(t, serviceRules), filepath.Join(t.TempDir(), "login"), strings.Repeat("n", rights.MinSecret)
		saveLogin(t, path, userSecret)
		cfg := s.configWithFile(path)
		own, lent := dialClient(t, cfg, s.addr), dialClient(t, cfg, s.addr)
		assert.Equal(t, nil, lent.Access(t.Context(), "web:"+userSecret))
		saveLogin(t, path, next)
		s.addUser(next, serviceRules)
		_, _, err := own.Get(t.Context(), "/shop/title")
		assert.Equal(t, nil, err)
		_, _, err = lent.Get(t.Context(), "/shop/title")
		assert.T(t, errors.Is(err, ErrWrongSecret), err)
	})
}

// slowReader delays the answers of a node by a tenth of a second.
type slowReader struct{ net.Conn }

func (c slowReader) Read(p []byte) (int, error) {
	defer time.Sleep(time.Second / 10)
	return c.Conn.Read(p)
}

// A login that a denied request repeats must not undo a call of Access at the same time.
func TestAccessOutlastsRepairOfLogin(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, serviceRules)
		cfg := s.config()
		cfg.Pinned = true
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := s.valve.dial(ctx, network, addr)
			return slowReader{nc}, err
		}
		c := dialClient(t, cfg, s.addr)
		s.addUser(userSecret, serviceRules)
		time.Sleep(time.Second)

		var denied sync.WaitGroup
		denied.Go(func() {
			if _, _, err := c.Get(t.Context(), "/shop/title"); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Second * 15 / 100) // the client has the denial, and asks whether its login is revoked
		assert.Equal(t, nil, c.Access(t.Context(), clusterSecret))
		denied.Wait()
		_, _, err := c.Get(t.Context(), "/forbidden")
		assert.Equal(t, nil, err)
	})
}

func saveLogin(t *testing.T, path, secret string) {
	assert.Equal(t, nil, os.WriteFile(path, []byte("web:"+secret), 0o600))
}

// configWithFile returns a configuration whose secret is in DOOZER_USER_FILE.
func (s *shop) configWithFile(path string) Config {
	cfg := s.config()
	cfg.Secret = ""
	return cfg.WithEnv(func(name string) string { return map[string]string{"DOOZER_USER_FILE": path}[name] })
}

// loginCounter counts the logins that a client sends as the user web.
type loginCounter struct {
	net.Conn
	logins *atomic.Int64
}

func (c loginCounter) Write(p []byte) (int, error) {
	c.logins.Add(int64(strings.Count(string(p), "web:")))
	return c.Conn.Write(p)
}

func TestDenialsCauseNoStorm(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, path := newShop(t, serviceRules), filepath.Join(t.TempDir(), "login")
		saveLogin(t, path, userSecret)
		var dials, logins atomic.Int64
		cfg := s.configWithFile(path)
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			nc, err := s.valve.dial(ctx, network, addr)
			return loginCounter{nc, &logins}, err
		}
		c := dialClient(t, cfg, s.addr)
		const seconds = 5
		expectDenials := func(path string, maxLogins int64) {
			t.Helper()
			logins.Store(0)
			var callers sync.WaitGroup
			for range 10 {
				callers.Go(func() {
					for range 10 * seconds {
						if _, _, err := c.Get(t.Context(), path); !errors.Is(err, ErrPermission) {
							t.Error(err)
						}
						time.Sleep(time.Second / 10)
					}
				})
			}
			callers.Wait()
			assert.T(t, logins.Load() <= maxLogins && dials.Load() == 1, logins.Load(), dials.Load())
		}

		expectDenials("/forbidden", 0)
		s.removeUser()
		expectDenials("/shop/title", seconds+1)
		_, _, err := c.Get(t.Context(), "/shop/title")
		assert.T(t, errors.Is(err, ErrWrongSecret), err)
		next := strings.Repeat("n", rights.MinSecret)
		saveLogin(t, path, next)
		expectDenials("/shop/title", 2*(seconds+1))
		s.addUser(next, "@missing")
		expectDenials("/shop/title", 2*(seconds+1))

		s.addUser(next, serviceRules)
		time.Sleep(time.Second)
		_, _, err = c.Get(t.Context(), "/shop/title")
		assert.Equal(t, nil, err)
		_, _, err = c.Get(t.Context(), "/forbidden")
		assert.T(t, errors.Is(err, ErrPermission) && !errors.Is(err, ErrWrongSecret), err)
	})
}
