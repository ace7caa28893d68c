package peer

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// staleName is a process that cannot dial its own address for a while, like a new pod.
type staleName struct {
	*memnet.Process
	addr  string
	until time.Time
}

func (p staleName) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == p.addr && time.Now().Before(p.until) {
		return nil, errors.New("no route to host")
	}
	return p.Process.Dial(ctx, addr)
}

func TestNodeTakesItsSlotOnceItReachesItself(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, processes := startOnHosts(t, 3, func(_ int, cfg *Config) { cfg.Timeout = time.Minute })
		time.Sleep(time.Second)
		nodes[2].kill(t)

		cfg := testConfig()
		cfg.Addr, cfg.Members, cfg.Timeout = nodes[2].Started.Addr, 3, time.Minute
		cfg.Attach = []string{nodes[0].Started.Addr, nodes[1].Started.Addr, cfg.Addr}
		pod := staleName{processes[2].Host().Start(), cfg.Addr, time.Now().Add(5 * time.Second)}
		r := startIn(netenv.With(t.Context(), pod), t, cfg)
		for _, hasSlot := range []bool{false, true} {
			time.Sleep(4 * time.Second)
			st, err := r.Local.Status(t.Context())
			assert.Equal(t, nil, err)
			assert.Equal(t, []bool{hasSlot, !hasSlot}, []bool{slices.Contains(r.members(), st.ID), st.Joining})
		}
	})
}
