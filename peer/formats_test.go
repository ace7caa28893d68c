package peer

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// A restored cluster has format 4 before its first client, whatever format its files have.
func TestRestoreWritesFormat(t *testing.T) {
	for _, format := range []string{"", "0 next 1", "1", "2 next 4", "3", "no number"} {
		virtual.Run(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.Restore = &Restore{Rev: 1, Files: func(yield func(store.File, error) bool) {
				if format != "" {
					yield(store.File{Path: ctl.Format, Value: []byte(format)}, nil)
				}
			}}
			r := start(t, cfg, func(n *node) { assert.Equal(t, 4, n.st.View().Format(), format) })
			_, err := r.dial(t).Set(t.Context(), "/größe:80", client.Missing, make([]byte, store.MaxValue))
			assert.Equal(t, nil, err, format)
		})
	}
}

// A node stays out of a cluster whose format is too low, so that the raise does not wait for that node.
// It names the step, copies the tree only now and then, and joins after the raise.
func TestNodeWaitsForRaise(t *testing.T) {
	for name, configure := range map[string]func(t *testing.T, running string) Config{
		"attach": func(_ *testing.T, running string) Config { return testConfig(running) },
		"seeds": func(t *testing.T, running string) Config {
			seeds := append(freeAddrs(t, 1), running)
			return seekerConfig(seeds[0], seeds, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				old := start(t, testConfig())
				old.writeUnchecked(t, ctl.Format, "3 next 4") // as in a cluster of 1.11.0 with a stopped node

				cfg, log, ready := configure(t, old.Started.Addr), new(logs), make(chan Started, 1)
				cfg.Log, cfg.Ready = slog.New(slog.NewTextHandler(log, nil)), func(s Started) { ready <- s }
				cfg.AttachTimeout = 10 * time.Second
				ctx, stop := context.WithCancel(virtual.Context(t))
				ended := make(chan error, 1)
				go func() { ended <- Run(ctx, cfg) }()
				defer func() { stop(); <-ended }()

				time.Sleep(30 * time.Second) // virtual time
				assert.Equal(t, []int{0, 0}, []int{len(ready), len(ended)}, log)
				require.Contains(t, fmt.Sprint(log), "an upgrade: the cluster has format 3, and nodes after 1.11.0 need "+
					"format 4: start each stopped node and its journal with 1.11.0, or remove it.")
				for id := range registry.Nodes(old.Store.View()) {
					assert.Equal(t, old.ID, id)
				}
				assert.T(t, old.logs.count("sent a snapshot") <= 3, old.logs)

				old.writeUnchecked(t, ctl.Format, "4")
				assert.Equal(t, 4, (<-ready).Store.View().Format())
			})
		})
	}
}

func TestClientsCannotChangeFormat(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		c := r.dial(t)
		for _, text := range []string{"", "1", "4 next 5", "5"} {
			_, err := c.Set(t.Context(), ctl.Format, client.Clobber, []byte(text))
			require.Contains(t, fmt.Sprint(err), "only the members write /ctl/format")
		}
		require.Contains(t, fmt.Sprint(c.Del(t.Context(), ctl.Format, client.Clobber)), "only the members write /ctl/format")
		assert.Equal(t, "4", r.file(ctl.Format))
	})
}
