package main

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/internal/api/load"
)

func TestOpenWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w openWrites
		ctx, cancel := context.WithCancel(t.Context())
		passed := func(user, addr string, size int) int { // of ten writes on a new connection
			from := &sender{user: user, conn: &portConn{host: netip.MustParseAddr(addr)}}
			from.request = &pb.PutRequest{Value: make([]byte, size)}
			begun := make(chan error, 10)
			for range cap(begun) {
				go func() {
					end, err := w.begin(ctx, from)
					defer end()
					begun <- err
					<-ctx.Done()
				}()
			}
			synctest.Wait()
			return len(begun)
		}

		for _, want := range []int{2, 2, 0} {
			assert.Equal(t, want, passed("", "10.0.0.1", 1e6))
		}
		assert.Equal(t, []load.Row{{Addr: "10.0.0.1", Waiting: 26}}, load.Group(w.rows(), load.ByClient))
		assert.Equal(t, 10, passed("", "10.0.0.1", 100))
		assert.Equal(t, 10, passed("", "10.0.0.2", 30_000))
		assert.Equal(t, 2, passed("app", "10.0.0.1", 2*openPerAddress))

		cancel()
		synctest.Wait()
		assert.Equal(t, 0, len(w.budgets))
	})
}
