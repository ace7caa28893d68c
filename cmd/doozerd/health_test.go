package main

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestHealthCheck(t *testing.T) {
	const addr = "127.0.0.9:1"
	ask := func(want string) {
		t.Helper()
		err := askAlive(t.Context(), addr)
		if want == "" {
			assert.Equal(t, nil, err)
			return
		}
		assert.T(t, err != nil && err.Error() == want, err)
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
