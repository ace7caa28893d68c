package peer

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// A slow link delivers so many bytes of a connection in steps, and the rest at once.
const (
	slowBytes = 3 << 20
	slowStep  = 64 << 10
)

// slowLink forwards connections to a node. It calls meanwhile before each step of the answer.
func slowLink(t *testing.T, to string, meanwhile func()) (addr string) {
	return relay.ForTest(t, relay.Config{Target: to, Wrap: func(client, node net.Conn) (net.Conn, net.Conn, error) {
		return &slow{Conn: client, meanwhile: meanwhile}, node, nil
	}}).Addr()
}

type slow struct {
	net.Conn
	written   int
	meanwhile func()
}

func (s *slow) Write(b []byte) (int, error) {
	before := s.written / slowStep
	s.written += len(b)
	if s.written <= slowBytes && s.written/slowStep > before {
		s.meanwhile()
	}
	return s.Conn.Write(b)
}

// While a tree arrives, twice as much is written as the log keeps. The new node still
// follows without a second snapshot.
func TestAttachByASlowLink(t *testing.T) { virtual.Run(t, attachByASlowLink) }

func attachByASlowLink(t *testing.T) {
	cfg := testConfig()
	cfg.Addr, cfg.LogSeqns = freeAddrs(t, 1)[0], 10_000
	cfg.Restore = &Restore{Rev: 1000, Files: manyFiles(30_000)}
	write := func() (rev int64) {
		c, err := client.Config{Pinned: true, DialContext: virtual.Dialer(t)}.Dial(t.Context(), cfg.Addr)
		if err != nil {
			return 0 // the test is over
		}
		defer c.Close()
		var wg sync.WaitGroup
		for range 500 {
			wg.Go(func() { c.Set(t.Context(), "/n", client.Clobber, nil) })
		}
		wg.Wait()
		rev, _ = c.Set(t.Context(), "/n", client.Clobber, nil)
		return rev
	}

	cfg.Advertise = slowLink(t, cfg.Addr, func() {
		write()
		time.Sleep(10 * time.Millisecond) // the sender sends deltas only as time passes
	})
	first := start(t, cfg)
	second := start(t, testConfig(first.Started.Addr))
	last := write()
	assert.T(t, last > 0)
	poll.Until(t, "the new node to have all", func() bool { return second.Store.View().Applied() >= last })
	assert.Equal(t, 0, first.logs.count("transfer was aborted"))
	assert.Equal(t, 0, second.logs.count("fell behind"))
}
