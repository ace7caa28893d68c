package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestHealthCheck(t *testing.T) {
	addr := fmt.Sprint("test-", os.Getpid(), ":1") // only a name. Another run of this test has another one
	ask := func() error { return askAlive(t.Context(), addr, time.Minute) }

	h := openHealth(addr, time.Minute, slog.New(slog.DiscardHandler))
	defer h.close()
	assert.Equal(t, nil, ask()) // it waits for its cluster
	h.watchNode(sick{})
	assert.Equal(t, nil, ask())
	h.watchNode(sick{ended: true}) // it gives up its cluster, and forgetNode follows
	assert.Equal(t, nil, ask())
	h.watchNode(timedOut{})
	assert.Equal(t, "not alive: context deadline exceeded", fmt.Sprint(ask()))

	h.close()
	names, err := listHealthSockets()
	assert.Equal(t, nil, err)
	assert.T(t, !slices.ContainsFunc(names, func(name string) bool {
		return strings.HasSuffix(name, healthSocket(os.Getpid(), addr))
	}), names)
}

// timedOut is a node whose time to answer has passed. It notices that after a delay.
type timedOut struct{ delay time.Duration }

func (n timedOut) Status(context.Context) (*proto.Status, error) {
	time.Sleep(n.delay)
	return nil, context.DeadlineExceeded
}

// The check reports the node's own reason, even if a busy machine delays it.
func TestHealthCheckOfHangingNode(t *testing.T) {
	const late = 5 * healthTimeout / 2
	for took, node := range map[time.Duration]statusAsker{healthTimeout: sick{hangs: true}, late: timedOut{late}} {
		synctest.Test(t, func(t *testing.T) {
			h := &healthChecks{within: healthTimeout}
			h.watchNode(node)
			asker, answerer := net.Pipe()
			go h.answerCheck(answerer)
			begun := time.Now()
			assert.Equal(t, "context deadline exceeded", fmt.Sprint(readHealth(asker, healthTimeout)))
			assert.Equal(t, took, time.Since(begun))
		})
	}
}

func TestHealthCheckOfStoppedProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asker, _ := net.Pipe()
		begun := time.Now()
		assert.Equal(t, "the node does not answer", fmt.Sprint(readHealth(asker, healthTimeout)))
		assert.Equal(t, 3*healthTimeout, time.Since(begun))
	})
}

// The variable of the image says which node is asked, as it says where that node listens.
func TestHealthCheckIgnoresSettings(t *testing.T) {
	t.Setenv("DOOZERD_L", "127.0.0.9:2")
	t.Setenv("DOOZERD_TLSCERT", "/none")
	opt, err := parseSettings([]string{"-alive"}, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, modeAlive, opt.mode)
	assert.Equal(t, "127.0.0.9:2", opt.peer.Addr)
	opt, err = parseSettings([]string{"-alive", "-l", "127.0.0.9:3"}, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.9:3", opt.peer.Addr)
}
