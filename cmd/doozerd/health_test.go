package main

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

func TestHealthCheck(t *testing.T) {
	addr := fmt.Sprint("test-", os.Getpid(), ":1") // only a name. Another run of this test has another one
	ask := func(want string) {
		t.Helper()
		assert.Equal(t, nil, testcluster.RepeatIfStalled(func() error { // healthTimeout is fixed
			err := askAlive(t.Context(), addr)
			if err == nil && want == "" || err != nil && err.Error() == want {
				return nil
			}
			return fmt.Errorf("got %q, want %q", fmt.Sprint(err), want)
		}))
	}

	h := openHealth(addr, slog.New(slog.DiscardHandler))
	defer h.close()
	ask("") // it waits for its cluster
	h.watchNode(sick{})
	ask("")
	h.watchNode(sick{ended: true}) // it gives up its cluster, and forgetNode follows
	ask("")
	h.watchNode(sick{hangs: true})
	ask("not alive: context deadline exceeded")
	h.close()
	names, err := listHealthSockets()
	assert.Equal(t, nil, err)
	assert.T(t, !slices.ContainsFunc(names, func(name string) bool {
		return strings.HasSuffix(name, healthSocket(os.Getpid(), addr))
	}), names)
}

// The variable of the image says which node is asked, as it says where that node listens.
func TestHealthCheckIgnoresSettings(t *testing.T) {
	t.Setenv("DOOZERD_L", "127.0.0.9:2")
	t.Setenv("DOOZERD_TLSCERT", "/none")
	opt, err := parseSettings([]string{"-alive"}, nil)
	assert.Equal(t, nil, err)
	assert.T(t, opt.alive)
	assert.Equal(t, "127.0.0.9:2", opt.peer.Addr)
	opt, err = parseSettings([]string{"-alive", "-l", "127.0.0.9:3"}, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.9:3", opt.peer.Addr)
}
