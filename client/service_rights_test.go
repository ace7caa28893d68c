package client

import (
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// TestServicesOfUser registers services as a user that may only write their directory. They come
// back after the loss of their sessions, with and without health checks, and an unhealthy one is
// not listed.
func TestServicesOfUser(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		secrets, err := access.New("the secret of the cluster", "")
		assert.Equal(t, nil, err)
		cfg := steadyConfig()
		cfg.Secrets = secrets
		n := startNode(t, cfg)
		admin := dialClient(t, Config{Secret: "the secret of the cluster"}, n.Started.Addr)
		plain := strings.Repeat("x", rights.MinSecret)
		secret, err := rights.NewSecret("1", plain)
		assert.Equal(t, nil, err)
		setFile(t, admin, rights.FilePath("web"), secret.String()+"\nwrite /services/web/**")
		c := dialClient(t, Config{Secret: "web:" + plain}, n.Started.Addr)

		registerService(t, c, "plain", "10.0.0.1")
		s := newSwitchedCheck("")
		registerChecked(t, c, "checked", "10.0.0.2", s.check())
		expectServices(t, admin, "/services/web", "checked 10.0.0.2", "plain 10.0.0.1")
		loseSession := func(path string) {
			t.Helper()
			owner, _ := n.Store.View().Get(ctl.Links + path)
			assert.Equal(t, nil, admin.Del(shortContext(t), ctl.Sessions+"/"+string(owner), Clobber))
			poll.Until(t, "another session has "+path, func() bool {
				now, _ := n.Store.View().Get(ctl.Links + path)
				return len(now) > 0 && string(now) != string(owner)
			})
		}
		loseSession("/services/web/plain")
		loseSession("/services/web/checked")
		expectServices(t, admin, "/services/web", "checked 10.0.0.2", "plain 10.0.0.1")
		s.result.Store("its disk is full")
		expectFiles(t, n, "checked", "", "its disk is full")
		loseSession(ctl.Unhealthy + "/services/web/checked")
		expectFiles(t, n, "checked", "", "its disk is full")
		s.result.Store("")
		expectServices(t, admin, "/services/web", "checked 10.0.0.2", "plain 10.0.0.1")

		_, err = c.Register(shortContext(t), "/services/db", "a", nil)
		assert.T(t, errors.Is(err, ErrPermission), err)
	})
}
