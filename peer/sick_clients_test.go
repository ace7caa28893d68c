package peer

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// Within 10 s, clients leave a sick node without a failed write, a lost lock or a missed change.
func TestClientsLeaveSickNode(t *testing.T) {
	for name, ailment := range map[string]lastingFault{"throttled": throttleNode, "flaps": flapLinks} {
		t.Run(name, func(t *testing.T) { virtual.Run(t, func(t *testing.T) { clientsLeaveSickNode(t, ailment) }) })
	}
}

// lastingFault troubles a process until the test ends.
type lastingFault func(t *testing.T, sick *memnet.Process, others []*memnet.Process)

func throttleNode(t *testing.T, sick *memnet.Process, _ []*memnet.Process) {
	for wait.Sleep(t.Context(), 20*time.Millisecond) {
		sick.SetPaused(true)
		wait.Sleep(t.Context(), 80*time.Millisecond)
		sick.SetPaused(false)
	}
}

func flapLinks(t *testing.T, sick *memnet.Process, others []*memnet.Process) {
	network := virtual.Network(t)
	for t.Context().Err() == nil {
		for _, other := range others {
			network.Cut(sick.Host(), other.Host())
			network.Cut(other.Host(), sick.Host())
		}
		wait.Sleep(t.Context(), time.Second)
		network.Reconnect()
		wait.Sleep(t.Context(), 2*time.Second)
	}
}

func clientsLeaveSickNode(t *testing.T, ailment lastingFault) {
	nodes, processes := startOnHosts(t, 3)
	ctx, sickAddr := t.Context(), nodes[2].Started.Addr
	connect := func(addrs ...string) *client.Client {
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return processes[0].Dial(ctx, addr) }
		c, err := client.Config{DialContext: dial}.Dial(ctx, strings.Join(addrs, ","))
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	writer, watcher, pinned := connect(sickAddr), connect(sickAddr), dialFrom(t, processes[0], nodes[2])
	session, err := writer.NewSession(ctx)
	assert.Equal(t, nil, err)
	lock, err := session.Lock(ctx, "/lock")
	assert.Equal(t, nil, err)
	before, err := writer.Rev(ctx)
	assert.Equal(t, nil, err)
	watch, err := watcher.Watch(ctx, "/n", before+1)
	assert.Equal(t, nil, err)
	defer watch.Close()

	writeFor := func(d time.Duration) {
		var revs []int64
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			rev, err := writer.Set(ctx, "/n", client.Clobber, nil)
			assert.Equal(t, nil, err)
			revs = append(revs, rev)
		}
		for _, rev := range revs {
			change, err := watch.Next()
			assert.Equal(t, []any{rev, nil}, []any{change.Rev, err})
		}
	}
	writeFor(10 * time.Second)
	assert.Equal(t, []string{sickAddr, sickAddr}, []string{writer.Addr(), watcher.Addr()})

	go ailment(t, processes[2], processes[:2])
	writeFor(10 * time.Second)
	assert.NotEqual(t, sickAddr, writer.Addr())
	assert.NotEqual(t, sickAddr, watcher.Addr())
	assert.Equal(t, nil, lock.Err())
	_, err = pinned.Set(ctx, "/pinned", client.Clobber, nil)
	assert.Equal(t, []any{sickAddr, nil}, []any{pinned.Addr(), err})
	for range 10 {
		assert.NotEqual(t, sickAddr, connect(sickAddr, nodes[0].Started.Addr).Addr())
	}
}
