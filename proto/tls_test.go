package proto

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/bmizerany/assert"
)

// tlsPair returns a TCP connection with TLS. A Conn can take over the first end.
func tlsPair(t *testing.T) (a, b net.Conn) {
	t.Helper()
	srv := httptest.NewTLSServer(nil) // for its certificate
	srv.Close()
	roots := x509.NewCertPool()
	roots.AddCert(srv.Certificate())
	a, b = tcpPair(t)
	sealed := tls.Server(NewWire(a), &tls.Config{Certificates: srv.TLS.Certificates, SessionTicketsDisabled: true})
	other := tls.Client(&heldOutput{Conn: b}, &tls.Config{RootCAs: roots, ServerName: "example.com"})
	shaken := make(chan error, 1)
	go func() { shaken <- sealed.Handshake() }()
	assert.Equal(t, nil, other.Handshake())
	assert.Equal(t, nil, <-shaken)
	return sealed, other
}

// TestPolledTLS repeats the tests of polled connections with TLS.
func TestPolledTLS(t *testing.T) {
	polledBy = tlsPair
	defer func() { polledBy = tcpPair }()
	for name, test := range map[string]func(*testing.T){
		"Echo":                      TestPolledEcho,
		"InputEnds":                 TestPolledInputEnds,
		"HalfClose":                 TestPolledHalfClose,
		"Close":                     TestPolledClose,
		"SlowReader":                TestPolledSlowReader,
		"SlowReaderIsEnded":         TestPolledSlowReaderIsEnded,
		"OutputGoesOn":              TestPolledOutputGoesOn,
		"WritersKeepTheirOrder":     TestPolledWritersKeepTheirOrder,
		"OutputIsLeft":              TestPolledOutputIsLeft,
		"BlockedOutputCostsNothing": TestBlockedOutputCostsNothing,
		"After":                     TestAfter,
	} {
		t.Run(name, test)
	}
}

// A Close after a Flush sends the closing message of TLS, so the other end knows that it has
// everything.
func TestLastWords(t *testing.T) {
	for range 100 {
		a, b := tlsPair(t)
		c := NewConn(a, ConnConfig{})
		c.Queue(raw("last words"))
		c.Flush()
		c.Close()
		got, err := io.ReadAll(b)
		assert.Equal(t, nil, err)
		assert.Equal(t, string(AppendFrame(nil, raw("last words"))), string(got))
		b.Close()
	}
}

// Records that have arrived together are one batch. A part of a further one delays none of them.
func TestRecordsAreReadTogether(t *testing.T) {
	a, b := tlsPair(t)
	c, out := NewConn(a, ConnConfig{}), b.(*tls.Conn).NetConn().(*heldOutput)
	defer c.Close()
	if !c.raw.OK() {
		t.Skip("crypto/tls reads the socket itself on this system")
	}
	out.holds = true
	for range 4 {
		b.Write(AppendFrame(nil, raw("request")))
	}

	batchOf := func(input []byte) (frames int) {
		out.Conn.Write(input)
		assert.Equal(t, nil, c.Read())
		for _, ok := c.Next(); ok; _, ok = c.Next() {
			frames++
		}
		return frames
	}
	cut := len(out.held) - 3
	assert.Equal(t, 3, batchOf(out.held[:cut]))
	assert.Equal(t, 1, batchOf(out.held[cut:]))
}

// heldOutput is a connection that can keep its output back.
type heldOutput struct {
	net.Conn
	holds bool
	held  []byte
}

func (h *heldOutput) Write(b []byte) (int, error) {
	if !h.holds {
		return h.Conn.Write(b)
	}
	h.held = append(h.held, b...)
	return len(b), nil
}
