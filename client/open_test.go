package client

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

const serviceRules = "read /shop/**\nwrite /services/**"

// openedService is what a service holds, all from one client.
type openedService struct {
	*Client
	files *Mirror
	title *CheckedMirror[string]
	peers *Discovery
	entry *Registration
}

// openService starts a service whose copies are in dir. The context of its start ends at once.
func openService(t *testing.T, cfg Config, uri, dir string) (s openedService) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s.Client = require.Value(cfg.Open(uri))(t)
	t.Cleanup(func() { s.Close() })
	saving := func(name string) *Client { return s.WithCopy(SavedCopy{File: filepath.Join(dir, name)}) }
	s.files = require.Value(saving("files").Mirror(ctx, "/shop/**"))(t)
	s.title = require.Value(NewCheckedMirror(ctx, saving("title"), "/shop/title", parseTitle))(t)
	s.peers = require.Value(saving("peers").Discover(ctx, "/services/web"))(t)
	s.entry = require.Value(s.RegisterInBackground("/services/web", "a", []byte("10.0.0.1:80"), HealthCheck{}))(t)
	_, err := saving("files").Mirror(ctx, "/shop/db/**")
	require.Contains(t, err.Error(), "each glob needs a file of its own")
	return s
}

// awaitTitle waits until the service has no problem, is listed, and shows a title.
func (s openedService) awaitTitle(t *testing.T, title string) {
	t.Helper()
	poll.UntilNil(t, "the service is right", func() error {
		if f, _ := s.files.Get("/shop/title"); string(f.Value) != title || s.title.Value() != title {
			return errors.Join(errors.New("another title"), s.files.Problem())
		}
		if len(s.peers.Active()) != 1 {
			return errors.Join(errors.New("not listed"), s.entry.Problem())
		}
		return errors.Join(s.files.Problem(), s.title.Problem(), s.peers.Problem(), s.entry.Problem())
	})
}

func TestOpenedServiceStartsInOutage(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, dir := newShop(t, serviceRules), t.TempDir()
		first := openService(t, s.config(), s.addr, dir)
		first.awaitTitle(t, "one")
		assert.Equal(t, nil, errors.Join(first.entry.Close(t.Context()), first.Close()))

		s.valve.turn(true)
		setFile(t, s.admin, "/shop/title", "two")
		var connections atomic.Int32
		cfg, begun := s.config(), time.Now()
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := s.valve.dial(ctx, network, addr)
			if err == nil {
				connections.Add(1)
			}
			return nc, err
		}
		second := openService(t, cfg, s.addr, dir)
		assert.Equal(t, DefaultSavedWait, time.Since(begun)) // the three waits overlap
		assert.T(t, second.title.Value() == "one" && second.Addr() == "")
		assert.T(t, errors.Is(second.entry.Problem(), ErrUnreachable), second.entry.Problem())
		assert.Equal(t, 1, s.logged(clientlog.NotConnected))

		s.valve.turn(false)
		second.awaitTitle(t, "two")
		assert.Equal(t, int32(1), connections.Load())
	})
}

func TestServiceHeals(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, dir := newShop(t, serviceRules), t.TempDir()
		path := filepath.Join(dir, "web.client")
		writeClientFile := func(secret string) {
			text := "nodes = " + s.addr + "\ntls = false\nsecret = web:" + secret + "\n"
			assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
		}
		writeClientFile(userSecret)
		cfg := s.config()
		cfg.Secret = ""
		cfg, uri, err := cfg.WithFile(path)
		assert.Equal(t, nil, err)
		app := openService(t, cfg, uri, dir)
		app.awaitTitle(t, "one")
		expectDenied := func(files int) {
			t.Helper()
			time.Sleep(time.Minute)
			for _, err := range []error{app.files.Problem(), app.title.Problem(), app.peers.Problem(), app.entry.Problem()} {
				assert.T(t, errors.Is(err, ErrPermission), err)
			}
			assert.Equal(t, files, app.files.View().Len())
			assert.Equal(t, 1, len(app.peers.Active()))
		}

		// The client file of a rotation comes late.
		next := strings.Repeat("n", rights.MinSecret)
		s.secret = require.Value(rights.NewSecret("2", next))(t)
		s.setRules(serviceRules)
		setFile(t, s.admin, "/shop/title", "two")
		time.Sleep(time.Minute)
		assert.T(t, errors.Is(app.files.Problem(), ErrPermission) && app.files.View().Len() == 3, app.files.Problem())
		writeClientFile(next)
		app.awaitTitle(t, "two")

		// A wrong rule is undone.
		s.setRules("read /elsewhere")
		expectDenied(0)
		assert.Equal(t, "two", app.title.Value())
		setFile(t, s.admin, "/shop/title", "three")
		s.setRules(serviceRules)
		app.awaitTitle(t, "three")

		// The user is removed and restored.
		assert.Equal(t, nil, s.admin.Del(t.Context(), rights.FilePath("web"), Clobber))
		expectDenied(3)
		setFile(t, s.admin, "/shop/title", "four")
		s.setRules(serviceRules)
		app.awaitTitle(t, "four")
	})
}

// A rule keeps a server from writing that it is unhealthy. It must not stay listed.
func TestRefusedRegistrationUnlistsUnhealthyServer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, health := newShop(t, serviceRules), newSwitchedCheck("")
		registerChecked(t, dialClient(t, s.config(), s.addr), "a", "10.0.0.1", health.check())
		expectServices(t, s.admin, "/services/web", "a 10.0.0.1")
		s.setRules("read /services/**")
		health.result.Store("its disk is full")
		expectServices(t, s.admin, "/services/web")
		health.result.Store("")
		s.setRules(serviceRules)
		expectServices(t, s.admin, "/services/web", "a 10.0.0.1")
	})
}

func TestCallsOfOpenedClient(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "write /shop/**")
		s.valve.turn(true)
		open := func(change func(*Config)) *Client {
			cfg := s.config()
			change(&cfg)
			c := require.Value(cfg.Open(s.addr))(t)
			t.Cleanup(func() { c.Close() })
			return c
		}
		c, closed := open(func(*Config) {}), open(func(*Config) {})
		impatient := open(func(cfg *Config) { cfg.GiveUp = time.Second })
		pinned := open(func(cfg *Config) { cfg.Pinned = true })
		stranger := open(func(cfg *Config) { cfg.Secret = "wrong" })

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.WithCopy(s.saved).Mirror(ctx, "/shop/**")
		assert.T(t, errors.Is(err, context.DeadlineExceeded) && errors.Is(err, ErrUnreachable), err)
		_, err = impatient.Set(t.Context(), "/shop/title", Clobber, nil)
		assert.T(t, errors.Is(err, ErrUnreachable) && !conn.IsUnknown(err), err)
		time.AfterFunc(time.Second, func() { closed.Close() })
		_, err = closed.Mirror(t.Context(), "/shop/**")
		assert.T(t, errors.Is(err, ErrClosed), err)
		_, err = closed.RegisterInBackground("/shop/servers", "a", nil, HealthCheck{})
		assert.T(t, errors.Is(err, ErrClosed), err)

		time.AfterFunc(time.Minute, func() { s.valve.turn(false) })
		results := make(chan error)
		calls := []func() error{
			func() error { return errorOf(c.Set(t.Context(), "/shop/new", Missing, nil)) },
			func() error { return errorOf(c.NewSession(t.Context())) },
			func() error { return errorOf(pinned.Rev(t.Context())) },
			func() error { return errorOf(pinned.Mirror(t.Context(), "/shop/**")) },
			func() error { return errorOf(c.Watch(t.Context(), "/shop/**", 0)) },
			func() error { return errorOf(c.WithCopy(s.saved).Mirror(t.Context(), "/shop/**")) },
			func() error { return c.ReadAll(t.Context(), []Read{{Path: "/shop/title"}})[0].Err },
		}
		for _, call := range calls {
			go func() { results <- call() }()
		}
		for range calls {
			assert.Equal(t, nil, <-results)
		}
		_, err = stranger.Rev(t.Context())
		assert.T(t, errors.Is(err, ErrWrongSecret), err)
	})
}

func TestDenialNamesPathAndUser(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s, generated := newShop(t, ""), strings.Repeat("A", 26)
		s.secret = require.Value(rights.NewSecret("1", generated))(t)
		s.setRules("read /shop/title")
		_, _, err := dialClient(t, Config{Secret: "web:" + generated}, s.addr).Get(t.Context(), "/shop/db/host")
		assert.Equal(t, "get /shop/db/host: permission denied for the user web", err.Error())

		cfg := s.config()
		_, err = cfg.Dial(t.Context(), s.addr) // this could be a secret of the cluster
		assert.Equal(t, "access: permission denied", err.Error())
		cfg.Secret = "web:" + strings.Repeat("B", 26)
		_, err = cfg.Dial(t.Context(), s.addr)
		assert.Equal(t, "access: permission denied for the user web", err.Error())
	})
}
