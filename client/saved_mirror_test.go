package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

const (
	clusterSecret = "the secret of the cluster"
	userSecret    = "the secret of a user, web"
)

// shop is a node with files, and the user web, whose network can be shut.
type shop struct {
	t      *testing.T
	addr   string
	admin  *Client
	secret rights.Secret
	valve  valve
	log    logBuffer
	saved  SavedCopy
}

func newShop(t *testing.T, rules string) *shop {
	secrets, err := access.New(clusterSecret, "")
	assert.Equal(t, nil, err)
	cfg := steadyConfig()
	cfg.Secrets = secrets
	s := &shop{t: t, addr: startNode(t, cfg).Started.Addr, saved: SavedCopy{File: filepath.Join(t.TempDir(), "copy")}}
	s.valve.t = t
	s.admin = dialClient(t, Config{Secret: clusterSecret}, s.addr)
	s.secret, err = rights.NewSecret("1", userSecret)
	assert.Equal(t, nil, err)

	setFile(t, s.admin, "/shop/title", "one")
	setFile(t, s.admin, "/shop/db/host", "\xff")
	setFile(t, s.admin, "/shop/keys/pay", "")
	s.setRules(rules)
	return s
}

func (s *shop) setRules(rules string) {
	setFile(s.t, s.admin, rights.FilePath("web"), s.secret.String()+"\n"+rules)
}

func (s *shop) config() Config {
	log := slog.New(slog.NewTextHandler(&s.log, nil))
	return Config{Secret: "web:" + userSecret, DialContext: s.valve.dial, Log: log}
}

func (s *shop) logged(text string) int {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return strings.Count(s.log.buf.String(), text)
}

func (s *shop) savedMirror() *Mirror {
	s.t.Helper()
	m, err := s.config().SavedMirror(s.t.Context(), s.addr, "/shop/**", s.saved)
	assert.Equal(s.t, nil, err)
	s.t.Cleanup(m.Close)
	return m
}

// copyText returns the saved copy, or "" if there is none.
func (s *shop) copyText() string {
	text, _ := os.ReadFile(s.saved.File)
	return string(text)
}

func awaitContents(t *testing.T, m *Mirror, want map[string]string) {
	t.Helper()
	_, err := m.awaitView(shortContext(t), func(v *View) bool { return maps.Equal(want, viewContents(v)) })
	assert.Equal(t, nil, err, viewContents(m.View()))
}

// A mirror gets the files that become visible and loses the others, also by changes of a group and
// while it is disconnected. Other changes of users do not make it read again.
//
// Promise: mirror-follows-permissions
func TestMirrorFollowsRights(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/title\nread /shop/keys/**")
		m := startMirror(t, dialClient(t, s.config(), s.addr), "/shop/**")
		setFile(t, s.admin, rights.FilePath("@db"), "read /shop/db/**")
		s.setRules("write /shop/title\nread /shop/keys/**\nread /elsewhere/**")
		setFile(t, s.admin, "/shop/title", "two")
		awaitContents(t, m, map[string]string{"/shop/title": "two", "/shop/keys/pay": ""})
		assert.Equal(t, 0, s.logged("begins anew"))

		s.setRules("@db\nread /shop/title")
		awaitContents(t, m, map[string]string{"/shop/title": "two", "/shop/db/host": "\xff"})
		s.valve.turn(true)
		setFile(t, s.admin, rights.FilePath("@db"), "")
		poll.Until(t, "the mirror says so", func() bool { return errors.Is(m.Problem(), ErrUnreachable) })
		s.valve.turn(false)
		awaitContents(t, m, map[string]string{"/shop/title": "two"})
		assert.Equal(t, 2, s.logged("begins anew"))
		assert.Equal(t, nil, m.Problem())
	})
}

// A program starts with its copy while no node answers, knows its age, and becomes live.
func TestSavedMirrorStartsWithoutCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		m := s.savedMirror()
		_, old := m.View().Saved()
		assert.T(t, !old)
		text := s.copyText()
		assert.T(t, strings.Contains(text, `"one"`) && !strings.Contains(text, userSecret), text)
		setFile(t, s.admin, "/shop/title", "two")
		poll.Until(t, "the change is saved", func() bool { return strings.Contains(s.copyText(), `"two"`) })

		before, err := os.Stat(s.saved.File)
		assert.Equal(t, nil, err)
		time.Sleep(time.Minute) // the age does not count this, and no write replaces the file
		s.valve.turn(true)
		lost := time.Now()
		time.Sleep(time.Minute) // but it counts this
		m.Close()
		after, err := os.Stat(s.saved.File)
		assert.T(t, err == nil && os.SameFile(before, after), err)

		rev := setFile(t, s.admin, "/shop/title", "three")
		begun := time.Now()
		m = s.savedMirror()
		assert.Equal(t, DefaultSavedWait, time.Since(begun))
		first := m.View()
		confirmed, old := first.Saved()
		assert.T(t, old && !confirmed.After(lost) && lost.Sub(confirmed) < 2*confirmEvery, confirmed, lost)
		assert.Equal(t, map[string]string{"/shop/title": "two", "/shop/db/host": "\xff", "/shop/keys/pay": ""},
			viewContents(first))
		assert.T(t, strings.Contains(m.Problem().Error(), "its saved copy, which is 1m"), m.Problem())

		s.valve.turn(false)
		live, err := m.Await(shortContext(t), rev)
		assert.Equal(t, nil, err)
		_, old = live.Saved()
		assert.T(t, !old && len(live.ChangesSince(first)) == 1, live.ChangesSince(first))
		m.Close()
		assert.T(t, strings.Contains(s.copyText(), `"three"`), s.copyText())
		s.admin.Close()
		noneLeft(t)
	})
}

// A node without a majority confirms nothing, and gives a starting program no files. The mirror
// says so.
func TestSavedMirrorWithoutQuorum(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 2, steadyConfig())
		saved := SavedCopy{File: filepath.Join(t.TempDir(), "copy")}
		start := func() *Mirror {
			m, err := Config{DialContext: virtual.Dialer(t)}.SavedMirror(t.Context(),
				nodes[0].Started.Addr, "/m/*", saved)
			assert.Equal(t, nil, err)
			t.Cleanup(m.Close)
			return m
		}
		m := start()
		assert.Equal(t, nil, m.Problem())
		nodes[1].Kill(t)
		time.Sleep(time.Minute)
		assert.T(t, errors.Is(m.Problem(), ErrNoQuorum), m.Problem())
		m.Close()
		confirmed, old := start().View().Saved()
		assert.T(t, old && time.Since(confirmed) > 50*time.Second, confirmed)
	})
}

func TestSavedCopyIsOnlyForItsSource(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		s.savedMirror().Close()
		s.valve.turn(true)
		for _, c := range []struct{ secret, uri, glob, why string }{
			{"web:" + userSecret, "127.0.0.1:1", "/shop/**", "other addresses"},
			{"web:" + userSecret, s.addr, "/shop/*", "another glob"},
			{"db:" + userSecret, s.addr, "/shop/**", "another user"},
			{"web:" + userSecret, "doozer:?sk=other&ca=" + s.addr, "/shop/**", "another user"},
			{"", s.addr, "/shop/**", "another user"},
		} {
			cfg := Config{Secret: c.secret, DialContext: s.valve.dial}
			_, err := cfg.SavedMirror(t.Context(), c.uri, c.glob, s.saved)
			assert.T(t, errors.Is(err, ErrUnreachable) && strings.Contains(err.Error(), c.why), c, err)
		}

		patient := s.config()
		patient.Patient = true
		time.AfterFunc(time.Minute, func() { s.valve.turn(false) })
		m, err := patient.SavedMirror(t.Context(), s.addr, "/shop/title", s.saved)
		assert.Equal(t, nil, err)
		defer m.Close()
		assert.Equal(t, map[string]string{"/shop/title": "one"}, viewContents(m.View()))
	})
	assert.Equal(t, rights.MinSecret, minUserSecret)
}

// A secret of the cluster can look like that of a user.
func TestSavedCopyHasNoPartOfSecret(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const secret = "first-part:and a long rest of the secret"
		secrets, err := access.New(secret, "")
		assert.Equal(t, nil, err)
		cfg := steadyConfig()
		cfg.Secrets = secrets
		addr, saved := startNode(t, cfg).Started.Addr, SavedCopy{File: filepath.Join(t.TempDir(), "copy")}
		m, err := Config{Secret: secret, DialContext: virtual.Dialer(t)}.SavedMirror(t.Context(), addr, "/m/*", saved)
		assert.Equal(t, nil, err)
		m.Close()
		text, err := os.ReadFile(saved.File)
		assert.T(t, err == nil && !strings.Contains(string(text), "first-part"), string(text), err)
	})
}

// Whenever a node refuses the user or the glob, the copy is gone, and the mirror says so. Only a rule hides
// the files in memory. The mirror heals when the refusal ends.
func TestRefusalDeletesSavedCopy(t *testing.T) {
	for name, refuse := range map[string]func(*shop){
		"user": func(s *shop) { assert.Equal(s.t, nil, s.admin.Del(s.t.Context(), ctl.Users+"/web", Clobber)) },
		"glob": func(s *shop) { s.setRules("read /elsewhere") },
	} {
		for _, when := range []string{"live", "disconnected", "old", "not running"} {
			t.Run(fmt.Sprint(name, " while ", when), func(t *testing.T) {
				virtual.Run(t, func(t *testing.T) {
					s := newShop(t, "read /shop/**")
					m := s.savedMirror()
					if when != "live" {
						s.valve.turn(true)
					}
					if when == "old" || when == "not running" {
						m.Close()
					}
					if when == "old" {
						m = s.savedMirror()
					}
					if refuse(s); when != "live" {
						s.valve.turn(false)
					}

					var err error
					if when == "not running" {
						_, err = s.config().SavedMirror(t.Context(), s.addr, "/shop/**", s.saved)
					} else {
						time.Sleep(time.Minute)
						err = m.Problem()
						assert.Equal(t, map[string]int{"user": 3, "glob": 0}[name], m.View().Len())
					}
					assert.T(t, errors.Is(err, ErrPermission), err)
					assert.Equal(t, "", s.copyText())

					if when != "not running" {
						s.setRules("read /shop/**")
						poll.Until(t, "a new copy", func() bool { return m.Problem() == nil && s.copyText() != "" })
						assert.Equal(t, 3, m.View().Len())
					}
				})
			})
		}
	}
}

// One refusal counts, also while the client still waits for other nodes.
func TestOneRefusalDeletesSavedCopy(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		cfg, uri := s.config(), s.addr+",silent:1,silent:2"
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == s.addr {
				return virtual.Dialer(t)(ctx, network, addr)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		m, err := cfg.SavedMirror(t.Context(), uri, "/shop/**", s.saved)
		assert.Equal(t, nil, err)
		m.Close()

		assert.Equal(t, nil, s.admin.Del(t.Context(), ctl.Users+"/web", Clobber))
		_, err = cfg.SavedMirror(t.Context(), uri, "/shop/**", s.saved)
		assert.T(t, errors.Is(err, ErrPermission), err)
		assert.Equal(t, "", s.copyText())
	})
}

// The copy loses hidden files. If it cannot be written, the mirror says so, stays live, and tries
// again.
func TestSavedCopyFollowsTheMirror(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, "read /shop/**")
		m := s.savedMirror()
		s.setRules("read /shop/title")
		poll.Until(t, "only the title is saved", func() bool {
			text := s.copyText()
			return strings.Contains(text, "/shop/title") && !strings.Contains(text, "/shop/keys")
		})

		dir := filepath.Dir(s.saved.File)
		assert.Equal(t, nil, os.RemoveAll(dir))
		setFile(t, s.admin, "/shop/title", "two")
		poll.Until(t, "the mirror reports it", func() bool { return m.SaveErr() != nil })
		awaitContents(t, m, map[string]string{"/shop/title": "two"})
		assert.Equal(t, nil, os.Mkdir(dir, 0o700))
		poll.Until(t, "a copy", func() bool { return m.SaveErr() == nil && strings.Contains(s.copyText(), `"two"`) })
	})
}

// A mirror that ended for lack of room would be followed by one that starts with the copy, which
// can be older. So it waits, and says so.
func TestSavedMirrorWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		m, err := w.config().SavedMirror(t.Context(), "a:1", "/m/*", SavedCopy{File: filepath.Join(t.TempDir(), "copy")})
		assert.Equal(t, nil, err)
		defer m.Close()

		w.do("a:1", refuseVerb(proto.Request_WATCH, proto.Response_OTHER, proto.DetailNodeFull))
		w.cut("a:1")
		time.Sleep(time.Minute)
		assert.Equal(t, nil, m.Err())
		assert.T(t, errors.Is(m.Problem(), ErrFull), m.Problem())

		first := m.View()
		w.do("a:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() != proto.Request_WATCH {
					return nil
				}
				return []*proto.Response{eventFor(q, 5, "/m/a", "1", 7)}
			}
		})
		time.Sleep(time.Minute)
		assert.Equal(t, nil, m.Problem())
		assert.Equal(t, 1, len(m.View().ChangesSince(first)))
	})
}
