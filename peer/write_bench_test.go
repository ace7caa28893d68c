package peer

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// BenchmarkWrite measures writes to one member, by clients that have one connection each and send
// one write at a time.
//
//	go test ./peer -run '^$' -bench Write
func BenchmarkWrite(b *testing.B) {
	if testing.Short() {
		b.Skip("what it allocates depends on when goroutines run")
	}
	for _, members := range []int{1, 3} {
		addr := startMembers(b, members)
		for _, clients := range []int{1, 16, 256} {
			b.Run(fmt.Sprintf("members=%d/clients=%d", members, clients), func(b *testing.B) {
				writeTogether(b, addr, clients)
			})
		}
	}
}

// startMembers starts a cluster, and returns the address of its first node.
func startMembers(b *testing.B, n int) string {
	var first, last Started
	for i := range n {
		ready := make(chan Started, 1)
		cfg := testConfig()
		cfg.Log, cfg.Ready = slog.New(slog.DiscardHandler), func(s Started) { ready <- s }
		if i > 0 {
			cfg.Attach = []string{first.Addr}
		}

		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, cfg) }()
		b.Cleanup(func() {
			stop()
			<-ended
		})

		select {
		case last = <-ready:
		case err := <-ended:
			b.Fatal(err)
		}

		if i == 0 {
			first = last
			continue
		}

		c := dialBench(b, first.Addr)
		if _, err := c.Set(b.Context(), ctl.SlotFile(strconv.Itoa(i)), client.Missing, nil); err != nil {
			b.Fatal(err)
		}

		for writable := false; !writable; time.Sleep(time.Millisecond) {
			value, _ := first.Store.View().Get(ctl.NodeFile(last.ID, ctl.Writable))
			writable = string(value) == "true"
		}
	}
	return first.Addr
}

func dialBench(b *testing.B, addr string) *client.Client {
	c, err := client.Config{Pinned: true}.Dial(b.Context(), addr)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { c.Close() })
	return c
}

func writeTogether(b *testing.B, addr string, clients int) {
	conns := make([]*client.Client, clients)
	for i := range conns {
		conns[i] = dialBench(b, addr)
	}

	b.ResetTimer()
	var writing sync.WaitGroup
	for i, c := range conns {
		writing.Go(func() {
			for range (b.N + i) / clients {
				if _, err := c.Set(b.Context(), "/bench", client.Clobber, []byte("x")); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	writing.Wait()
}
