package secure_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// maxSilent is the limit for connections without input in these tests.
const maxSilent = 100

// echo is a listener whose connections send everything back.
type echo struct {
	addr    string
	keys    *secure.Keys
	refused chan error
}

func listen(t *testing.T, files secure.Files, clients bool) *echo {
	t.Helper()
	return listenIn(t.Context(), t, files, clients)
}

// listenIn is listen for the network of a context.
func listenIn(ctx context.Context, t *testing.T, files secure.Files, clients bool) *echo {
	t.Helper()
	keys, err := secure.Open(files)
	assert.Equal(t, nil, err)
	inner, err := netenv.Listen(ctx, "127.0.0.1:0")
	assert.Equal(t, nil, err)
	e := &echo{addr: inner.Addr().String(), keys: keys, refused: make(chan error, 10_000)}
	l := keys.Listen(inner, clients, func() int { return 2 * maxSilent }, func(_ net.Addr, why error) {
		e.refused <- why
	})
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				io.Copy(c, c)
				c.Close()
			}()
		}
	}()
	return e
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	return dialIn(t.Context(), t, addr)
}

// dialIn is dial for the network of a context.
func dialIn(ctx context.Context, t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := netenv.Dial(ctx, "tcp", addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// call connects to e, and expects a certificate for addr.
func (e *echo) call(t *testing.T, files secure.Files, as string) (net.Conn, error) {
	t.Helper()
	return files.Call(t.Context(), dial(t, e.addr), as)
}

func echoes(t *testing.T, c net.Conn, text string) {
	t.Helper()
	_, err := c.Write([]byte(text))
	assert.Equal(t, nil, err)
	got := make([]byte, len(text))
	_, err = io.ReadFull(c, got)
	assert.Equal(t, nil, err)
	assert.Equal(t, text, string(got))
}

func says(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("%v does not say %q", err, text)
	}
}

func TestCall(t *testing.T) {
	ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
	e := listen(t, ours.Node(t), false)
	for _, as := range []string{e.addr, "localhost:1"} {
		c, err := e.call(t, secure.Files{CA: ours.File()}, as)
		assert.Equal(t, nil, err)
		echoes(t, c, "hello")
	}

	_, err := e.call(t, secure.Files{CA: others.File()}, e.addr)
	says(t, err, "unknown authority")
	says(t, err, "-tlsca")
	says(t, <-e.refused, "the handshake: ")
	_, err = e.call(t, secure.Files{CA: ours.File()}, "10.0.0.1:8046")
	says(t, err, "not 10.0.0.1: a node's certificate has to name the host that is dialed")
	_, err = e.call(t, secure.Files{CA: ours.File() + "x"}, e.addr)
	says(t, err, "no such file")
}

// A certificate that expires while it is in use is no longer accepted.
func TestExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := securetest.New(t, "ca")
		_, err := secure.Open(ca.Sign(t, -time.Minute, x509.ExtKeyUsageServerAuth, "127.0.0.1"))
		says(t, err, "expired")

		ctx := netenv.With(t.Context(), new(memnet.Network))
		e := listenIn(ctx, t, ca.Sign(t, time.Minute, x509.ExtKeyUsageServerAuth, "127.0.0.1"), false)
		time.Sleep(time.Minute + time.Second)
		nc, err := netenv.Dial(ctx, "tcp", e.addr)
		assert.Equal(t, nil, err)
		_, err = secure.Files{CA: ca.File()}.Call(ctx, nc, e.addr)
		says(t, err, "expired")
		says(t, <-e.refused, "the handshake: ")
	})
}

// If clients need a certificate, a client with none, or with one of another authority, gets an
// error for its first request.
func TestClientsNeedCertificates(t *testing.T) {
	ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
	e := listen(t, ours.Node(t), true)
	for _, files := range []secure.Files{ours.Client(t), ours.Node(t)} {
		c, err := e.call(t, files, e.addr)
		assert.Equal(t, nil, err)
		echoes(t, c, "hello")
	}

	stranger := others.Client(t)
	stranger.CA = ours.File()
	for want, files := range map[string]secure.Files{
		"none was shown":    {CA: ours.File()},
		"unknown authority": stranger,
	} {
		c, err := e.call(t, files, e.addr)
		assert.Equal(t, nil, err)
		turnedAway(t, c, want)
		says(t, <-e.refused, want)
	}
}

// turnedAway sends a request, and returns the error in the response.
func turnedAway(t *testing.T, c net.Conn, why string) {
	t.Helper()
	_, err := c.Write(proto.AppendFrame(nil, &proto.Request{Tag: new(int32(7)), Verb: proto.Request_SELF.Enum()}))
	assert.Equal(t, nil, err)
	in := proto.NewConn(c, proto.ConnConfig{})
	assert.Equal(t, nil, in.Read())
	frame, _ := in.Next()
	var r proto.Response
	assert.Equal(t, nil, r.UnmarshalVT(frame))
	assert.Equal(t, int32(7), r.GetTag())
	assert.Equal(t, int32(3), r.GetFlags())
	assert.Equal(t, proto.Response_OTHER, r.GetErrCode())
	says(t, errors.New(r.GetErrDetail()), why)
	assert.NotEqual(t, nil, in.Read())
}

// A client without TLS gets an error in its own protocol. A port scan is not reported.
func TestPlainCaller(t *testing.T) {
	e := listen(t, securetest.New(t, "ca").Node(t), false)
	dial(t, e.addr).Close()
	turnedAway(t, dial(t, e.addr), "TLS alone")
	assert.Equal(t, secure.ErrPlain, <-e.refused)
	c := dial(t, e.addr)
	io.WriteString(c, "GET / HTTP/1.1\r\n\r\n")
	assert.Equal(t, secure.ErrPlain, <-e.refused)
	assert.Equal(t, int64(2), e.keys.Refused())
}

// A client with TLS gets a clear error from a server without TLS, or with another protocol.
func TestOtherListeners(t *testing.T) {
	ca := securetest.New(t, "ca")
	keys, err := secure.Open(ca.Node(t))
	assert.Equal(t, nil, err)
	for want, serve := range map[string]func(net.Conn){
		"it speaks no TLS":        func(c net.Conn) { c.Read(make([]byte, 4096)); c.Close() },
		"no application protocol": func(c net.Conn) { tls.Server(c, keys.Page(false)).Handshake() },
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		assert.Equal(t, nil, err)
		defer l.Close()
		go func() {
			if c, err := l.Accept(); err == nil {
				serve(c)
			}
		}()
		_, err = secure.Files{CA: ca.File()}.Call(t.Context(), dial(t, l.Addr().String()), l.Addr().String())
		says(t, err, want)
	}
}

// A handshake that takes too long is ended, whether nothing or half of it arrived. If too many
// connections send nothing, the oldest one is ended. Proper clients can connect all the time.
func TestSlowHandshakes(t *testing.T) { synctest.Test(t, slowHandshakes) }

func slowHandshakes(t *testing.T) {
	ctx := netenv.With(t.Context(), new(memnet.Network))
	ca := securetest.New(t, "ca")
	e := listenIn(ctx, t, ca.Node(t), false)
	silent, half := dialIn(ctx, t, e.addr), dialIn(ctx, t, e.addr)
	half.Write([]byte{22, 3, 1, 0, 100, 1})
	for _, c := range []net.Conn{silent, half} {
		_, err := c.Read(make([]byte, 1))
		assert.NotEqual(t, nil, err)
		assert.T(t, !errors.Is(err, context.DeadlineExceeded), err)
		says(t, <-e.refused, "no handshake within")
	}

	slow := &slowReader{Conn: dialIn(ctx, t, e.addr), begun: make(chan struct{}), goOn: make(chan struct{})}
	called := make(chan error)
	go func() {
		_, err := secure.Files{CA: ca.File()}.Call(t.Context(), slow, e.addr)
		called <- err
	}()

	<-slow.begun // it has spoken, and was answered
	for range 2 * maxSilent {
		dialIn(ctx, t, e.addr)
	}

	says(t, <-e.refused, "it began no handshake")
	c, err := secure.Files{CA: ca.File()}.Call(ctx, dialIn(ctx, t, e.addr), e.addr)
	assert.Equal(t, nil, err)
	echoes(t, c, "hello")
	close(slow.goOn)
	assert.Equal(t, nil, <-called)
}

// slowReader is a connection that pauses after its first input.
type slowReader struct {
	net.Conn
	begun, goOn chan struct{}
	once        sync.Once
}

func (r *slowReader) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.once.Do(func() {
		close(r.begun)
		<-r.goOn
	})
	return n, err
}
