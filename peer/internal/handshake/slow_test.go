package handshake

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// answerOnce answers the first caller at l, and waits until it closes the connection.
func answerOnce(l net.Listener, me *Identity) {
	nc, err := l.Accept()
	if err != nil {
		return
	}
	conn := proto.NewConn(nc, proto.ConnConfig{})
	defer conn.Close()
	var req proto.Request
	for ReadMessage(conn, &req) == nil {
		_, _ = Answer(conn, &req, me) // the caller sees an error too
	}
}

// A handshake succeeds while each round trip is below Timeout.
func TestHandshakeOnSlowNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, err := secure.Open(securetest.New(t, "ca").Node(t))
		assert.Equal(t, nil, err)
		secrets, err := access.New("secret", "")
		assert.Equal(t, nil, err)
		caller, listener := nodeOf(t, "A", false), nodeOf(t, "A", false)
		caller.Keys, caller.Secrets, listener.Keys, listener.Secrets = keys, secrets, keys, secrets

		network, slow := new(memnet.Network), memnet.Route{Way: Timeout * 2 / 5}
		here, there := network.AddHost("10.0.0.1"), network.AddHost("127.0.0.1")
		network.SetRoute(here, there, slow)
		network.SetRoute(there, here, slow)
		l, err := there.Start().Listen(listener.Addr)
		assert.Equal(t, nil, err)
		l = keys.Listen(l, false, func() int { return 10 }, func(net.Addr, error) {})
		defer time.Sleep(Timeout) // for the last packets
		defer l.Close()
		go answerOnce(l, listener)

		hello, err := caller.Ask(netenv.With(t.Context(), here.Start()), listener.Addr)
		assert.Equal(t, nil, err)
		assert.Equal(t, listener.ID, hello.Id)
	})
}

func TestSilentNodeCostsOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		here, hung, cut := network.AddHost("10.0.0.1"), network.AddHost("10.0.0.2"), network.AddHost("10.0.0.3")
		network.Cut(here, cut)
		l, err := hung.Start().Listen("10.0.0.2:1")
		assert.Equal(t, nil, err)
		defer l.Close()

		for addr, want := range map[string]error{"10.0.0.2:1": ErrNoAnswer, "10.0.0.3:1": context.DeadlineExceeded} {
			began := time.Now()
			_, err := nodeOf(t, "A", false).Ask(netenv.With(t.Context(), here.Start()), addr)
			require.ErrorIs(t, err, want)
			assert.Equal(t, Timeout, time.Since(began))
		}
	})
}
