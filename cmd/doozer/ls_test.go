package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/test/kit/require"
)

// meteredConn counts the bytes that it receives, and breaks when they reach breakAt.
type meteredConn struct {
	net.Conn
	received *atomic.Int64
	breakAt  int64
}

func (c meteredConn) Read(buf []byte) (int, error) {
	n, err := c.Conn.Read(buf[:1])
	if c.received.Add(int64(n)) == c.breakAt {
		c.Close()
	}
	return n, err
}

// Listings download no values, and continue after a lost connection.
func TestListingsLeaveValuesAtNode(t *testing.T) {
	const files, size = 100, 20_000
	addr := testnode.MustServe(t)
	for i := range files {
		put := []string{"-a", addr, "put", fmt.Sprint("/d/", i), strings.Repeat("x", size)}
		assert.Equal(t, 0, run(put, nil, io.Discard, t.Output()))
	}

	for _, line := range []string{"ls -l /d", "ls -o json /d", "find -o json /d/*", "tree -o json /d"} {
		var out strings.Builder
		var received atomic.Int64
		inv := newPatientInvocation(nil, &out, t.Output())
		inv.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return meteredConn{conn, &received, 1500}, err
		}
		status, _ := runArgs(inv, append(strings.Fields(line), "-a", addr))
		lengths := regexp.MustCompile(fmt.Sprintf(`\b%d\b`, size)).FindAllString(out.String(), -1)
		assert.Equal(t, []int{0, files}, []int{status, len(lengths)}, line)
		require.Less(t, 1500, received.Load(), line)
		require.Less(t, received.Load(), size, line)
	}
}
