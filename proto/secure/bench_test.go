package secure_test

import (
	"net"
	"testing"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// BenchmarkHandshake measures both ends of a new connection.
func BenchmarkHandshake(b *testing.B) {
	ca := securetest.New(b, "ca")
	keys, err := secure.Open(ca.Node(b))
	require.ErrorIs(b, err, nil)
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	require.ErrorIs(b, err, nil)
	l := keys.Listen(inner, false, func() int { return 100 }, func(_ net.Addr, why error) { b.Error(why) })
	defer l.Close()

	client, addr := secure.NewCaller(secure.Files{CA: ca.File()}), l.Addr().String()
	for b.Loop() {
		nc, err := net.Dial("tcp", addr)
		require.ErrorIs(b, err, nil)
		nc, err = client.Call(b.Context(), nc, addr)
		require.ErrorIs(b, err, nil)
		served, err := l.Accept()
		require.ErrorIs(b, err, nil)
		served.Close()
		nc.Close()
	}
}
