package handshake

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/proto"
)

// The hellos are those that the releases send. A refusal reaches the caller, and no offer is made.
func TestCallerOfEachRelease(t *testing.T) {
	const unnamed = "a release before 1.11.0"
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			oldest, newest uint32
			via, refusedAs string
		}{
			{3, 0, "", unnamed},
			{3, 11, "", unnamed},
			{11, 11, "v1.7.0", "v1.7.0"},
			{11, 12, "v1.9.0", "v1.9.0"},
			{3, 12, "", unnamed},
			{11, 12, "v1.10.0", "v1.10.0"},
			{3, 12, "v1.11.0", ""},
			{3, 12, "our-own-build", ""},
			{3, 13, "v1.12.0", ""},
		} {
			for _, secret := range []string{"", "x"} {
				caller, listener := nodeOf(t, "A", false), nodeOf(t, "A", false)
				secrets, err := access.New(secret, "")
				assert.Equal(t, nil, err)
				caller.Addr, caller.Secrets, listener.Secrets = "a:1", secrets, secrets
				offers := 0
				listener.Offer = func(*proto.Hello) *proto.Offer { offers++; return nil }

				hello := caller.Hello()
				hello.Want, hello.Version, hello.Newest, hello.Via = NoLink, c.oldest, c.newest, c.via
				_, called, answered := ask(t, caller, listener, hello)
				if c.refusedAs == "" {
					assert.Equal(t, []any{nil, nil, 1}, []any{called, answered, offers}, c)
					assert.Equal(t, uint32(c.newest), Version(hello), c)
					continue
				}
				want := "a:1 runs " + c.refusedAs + ": stop all nodes, or roll to 1.11.0 first"
				assert.T(t, answered != nil && answered.Error() == want, c, answered)
				assert.T(t, errors.Is(called, ErrRefused) && strings.HasSuffix(called.Error(), want), c, called)
				assert.Equal(t, 0, offers, c)
			}
		}
	})
}

// An old listener is recognized only once it has shown that it belongs to this cluster.
func TestOldListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			cluster, secret string
			isTooOld        bool
		}{{"c", "x", true}, {"c", "y", false}, {"c", "", false}, {"d", "x", false}} {
			caller, listener := nodeOf(t, "A", false), nodeOf(t, "A", false)
			var err, other error
			caller.Secrets, err = access.New("x", "")
			listener.Secrets, other = access.New(c.secret, "")
			assert.Equal(t, nil, errors.Join(err, other))
			listener.Release, listener.Cluster = "v1.9.0", c.cluster

			_, called, _ := ask(t, caller, listener, caller.Hello())
			assert.T(t, errors.Is(called, ErrRefused), c, called)
			assert.Equal(t, c.isTooOld, errors.As(called, new(*supported.TooOldError)), c, called)
		}
	})
}

// Each release accepts these versions, whatever the format of its tree, and so answers with its hello.
func TestHelloNamesRelease(t *testing.T) {
	h := (&Identity{Release: "v1.11.0", Secrets: access.Open()}).Hello()
	assert.Equal(t, []any{uint32(3), uint32(NewestVersion), "v1.11.0"}, []any{h.Version, h.Newest, h.Via})
}
