package web

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// Connections that were accepted before the port closed are answered, or ended if they stall.
func TestHandshakesOutliveListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, network := securetest.New(t, "ca"), new(memnet.Network)
		keys, err := secure.Open(ca.Node(t))
		assert.Equal(t, nil, err)
		roots, err := secure.ReadAuthorities(ca.File())
		assert.Equal(t, nil, err)
		l, err := network.Listen("127.0.0.1:0")
		assert.Equal(t, nil, err)
		page := NewWaiting("node", Config{Keys: keys})
		go page.Serve(t.Context(), l)

		dial := func() net.Conn {
			nc, err := network.Dial(t.Context(), l.Addr().String())
			assert.Equal(t, nil, err)
			return nc
		}
		secured, plain, silent := tls.Client(dial(), &tls.Config{RootCAs: roots, ServerName: "localhost"}), dial(), dial()
		began := time.Now()
		time.Sleep(time.Second)
		assert.Equal(t, 3, page.conns.count())
		l.Close()

		for want, nc := range map[string]net.Conn{"200 OK": secured, "to an HTTPS server": plain} {
			io.WriteString(nc, "GET /livez HTTP/1.0\r\n\r\n")
			answer, _ := io.ReadAll(nc)
			require.Contains(t, string(answer), want)
		}
		io.ReadAll(silent)
		assert.Equal(t, readTimeout, time.Since(began).Round(time.Second))
		assert.Equal(t, nil, page.Shutdown(t.Context()))
		assert.Equal(t, secure.HandshakeCounts{Completed: 1}, keys.Handshakes())
	})
}
