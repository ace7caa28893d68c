package client

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

func TestWidenGlob(t *testing.T) {
	for dirs, want := range map[string]string{
		"/a/b /a/b": "/a/b", "/a/b /a/bc /a/b": "/a/**", "/a/b/c /a/b": "/a/**", "/a/b /a/b/c": "/a/**", "/a/b /a/c /d": "/**",
	} {
		glob := ""
		for dir := range strings.FieldsSeq(dirs) {
			glob = widenGlob(glob, dir)
		}
		assert.Equal(t, want, glob, dirs)
	}
}

func TestDeniedSearchForRevivedLocksIsRepeated(t *testing.T) {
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
		allow := func(glob string) { setFile(t, admin, rights.FilePath("app"), secret.String()+"\nwrite "+glob) }

		allow("/other/**")
		s, err := dialClient(t, Config{Secret: "app:" + plain}, n.Started.Addr).NewSession(t.Context())
		assert.Equal(t, nil, err)
		revived := s.entryPrefix("/l") + strings.Repeat("A", len(s.name))
		assert.Equal(t, nil, errorOf(admin.SetEphemeral(t.Context(), revived, Missing, nil, s.name)))
		s.startBackground(func() { s.deleteRevived(s.ctx, "/l") })

		time.Sleep(10 * time.Second)
		allow("/l/**")
		poll.Until(t, "the revived place is gone", func() bool {
			_, rev := n.Store.View().Stat(revived)
			return rev == Missing
		})
	})
}
