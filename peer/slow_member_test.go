package peer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// slowMembers returns the members that the status of a node calls slow.
func slowMembers(t *testing.T, r *running) (ids []string) {
	status, err := r.node.Status(t.Context())
	assert.Equal(t, nil, err)
	for _, m := range status.Members {
		if m.Slow {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Members and followers name a slow member in their status and log, until it is quick again.
func TestSlowMemberShows(t *testing.T) { inVirtualTime(t, slowMemberShows) }

func slowMemberShows(t *testing.T) {
	var network memnet.Network
	var nodes []*running
	var processes []*memnet.Process
	for i := range 4 {
		ip := fmt.Sprintf("10.0.0.%d", i+1)
		cfg := testConfig()
		cfg.Addr = ip + ":8046"
		if i == 0 {
			cfg.Members = 3
		} else {
			cfg.Attach = []string{nodes[0].Started.Addr}
		}
		processes = append(processes, network.AddHost(ip).Start())
		r := startIn(netenv.With(t.Context(), processes[i]), t, cfg)
		nodes = append(nodes, r)
		until(t, "the node to have its role", func() bool { return len(r.members()) == min(i+1, 3) })
	}
	quick, slow := []*running{nodes[0], nodes[1], nodes[3]}, nodes[2]

	ctx, speedUp := context.WithCancel(t.Context())
	defer speedUp()
	go func() {
		for wait.Sleep(ctx, 3*time.Millisecond) {
			processes[2].SetPaused(true)
			time.Sleep(27 * time.Millisecond)
			processes[2].SetPaused(false)
		}
	}()
	c, err := client.Config{Pinned: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return processes[0].Dial(ctx, addr)
	}}.Dial(t.Context(), nodes[0].Started.Addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	writeFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			_, err := c.Set(t.Context(), "/n", client.Clobber, nil)
			assert.Equal(t, nil, err)
		}
	}
	writeFor(5 * time.Second) // idle members send their heartbeats together, which hides short stops
	for _, r := range quick {
		assert.Equal(t, []string{slow.ID}, slowMembers(t, r), r.Started.Addr)
		assert.Equal(t, 1, r.logs.count("a member is slow"), r.Started.Addr)
	}

	speedUp()
	writeFor(15 * time.Second)
	assert.T(t, !slices.ContainsFunc(nodes, func(r *running) bool { return len(slowMembers(t, r)) > 0 }))
	for _, r := range quick {
		assert.Equal(t, 1, r.logs.count("a slow member is quick again"), r.Started.Addr)
	}
}
