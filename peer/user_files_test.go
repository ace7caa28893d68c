package peer

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

func untilLine(group string, end time.Time) string {
	return group + " until " + end.Format(time.RFC3339)
}

func TestMembershipEndsOnAllNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := guardedConfig(t, "rw", "ro")
		a := start(t, cfg())
		b, admin := start(t, cfg(a.Started.Addr)), a.enter(t, "rw")
		assert.Equal(t, nil, first(admin.Set(t.Context(), rights.FilePath("@oncall"), client.Missing, []byte("write /jobs/**"))))
		setUser(t, admin, "kim", untilLine("@oncall", time.Now().Add(10*time.Second)), "read /own")
		end := time.Now().Add(30 * time.Second).Truncate(time.Second)
		login := setUser(t, admin, "kim", untilLine("@oncall", end), "read /own") // a longer TTL replaces the first
		assert.Equal(t, nil, first(b.enter(t, "rw").Rev(t.Context())))

		clients := []*client.Client{a.enter(t, login), b.enter(t, login)}
		rev, err := clients[1].Set(t.Context(), "/jobs/a", client.Clobber, nil)
		assert.Equal(t, nil, err)
		_, err = clients[1].Wait(t.Context(), "/jobs/**", rev+1)
		assert.T(t, errors.Is(err, client.ErrTooLate) || errors.Is(err, client.ErrPermission), err)
		assert.T(t, time.Since(end) >= 0 && time.Since(end) < time.Second, time.Since(end))
		for _, c := range clients {
			assert.T(t, errors.Is(second(c.Get(t.Context(), "/jobs/a")), client.ErrPermission))
			assert.Equal(t, nil, second(c.Get(t.Context(), "/own")))
		}
	})
}

// The time in which no node runs counts for a membership.
func TestMembershipEndsInStoredTree(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg, path := guardedConfig(t, "rw", "ro")(), rights.FilePath("kim")
		text := untilLine("@oncall", time.Now().Add(-time.Hour)) + "\nread /own\n"
		cfg.Restore = &Restore{Rev: 100, FromRev: 99, Files: func(yield func(store.File, error) bool) {
			yield(store.File{Path: path, Value: []byte(text), Rev: 1}, nil)
		}}
		r := start(t, cfg)
		poll.Until(t, "the membership has ended", func() bool {
			now, _ := r.Store.View().Get(path)
			return string(now) == "read /own\n"
		})
	})
}

func TestNewPermissionsWaitForAllNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		admin, old := start(t, guardedConfig(t, "rw", "ro")()).enter(t, "rw"), handshake.NewID()
		set := func(path, text string) error {
			return first(admin.Set(t.Context(), path, client.Clobber, []byte(text)))
		}
		assert.Equal(t, nil, set(ctl.NodeFile(old, ctl.Version), "v1.11.0"))
		lines := []string{"monitor", "groups add up", untilLine("@a", time.Now().Add(time.Hour))}
		for _, line := range lines {
			require.Contains(t, fmt.Sprint(set(rights.FilePath("kim"), line)), "runs v1.11.0, which cannot read these permissions")
		}
		assert.Equal(t, nil, set(rights.FilePath("kim"), "@a\n@b\nread /a"))

		assert.Equal(t, nil, admin.Del(t.Context(), ctl.NodeFile(old, ctl.Version), client.Clobber))
		for _, line := range lines {
			assert.Equal(t, nil, set(rights.FilePath("kim"), line))
		}
	})
}

// A user ends the session of a lock's holder only if it may write all files of that session.
func TestUserTakesLock(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		admin := r.enter(t, "rw")
		s, err := r.enter(t, setUser(t, admin, "job", "write /**")).NewSession(t.Context())
		assert.Equal(t, nil, err)
		endAs := func(rules ...string) error {
			return r.enter(t, setUser(t, admin, "kim", rules...)).Del(t.Context(), ctl.Sessions+"/"+s.Name(), client.Clobber)
		}
		assert.Equal(t, nil, first(s.Set(t.Context(), "/state/job", client.Missing, nil)))
		assert.T(t, errors.Is(endAs("write /**"), client.ErrPermission), "the session has no lock")

		held, err := s.Lock(t.Context(), "/jobs/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, first(s.Lock(t.Context(), "/other/b")))
		const reason = "the session also has files that this user may not write"
		require.Contains(t, fmt.Sprint(endAs("write /jobs/**", "write /state/**")), reason)
		require.Contains(t, fmt.Sprint(endAs("write /jobs/**", "write /other/**", "read /state/**")), reason)
		err = endAs("read /**", "write /state/**")
		assert.T(t, errors.Is(err, client.ErrPermission) && !strings.Contains(err.Error(), reason), err)

		assert.Equal(t, nil, endAs("write /jobs/**", "write /other/**", "write /state/**"))
		poll.Until(t, "the lock has a TTL, in which its holder can stop", func() bool {
			link, _ := r.Store.View().Get(ctl.Links + held.Path())
			_, isTTL := ctl.ParseLifetime(string(link))
			return isTTL
		})
	})
}
