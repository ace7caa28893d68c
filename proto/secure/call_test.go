package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestCAOfAnotherInitIsNamed(t *testing.T) {
	cert, key, err := NewAuthority("prod")
	assert.Equal(t, nil, err)
	s, err := findSigner([]string{cert}, key)
	assert.Equal(t, nil, err)
	own, err := s.issueCertificate(nil, time.Now(), time.Hour)
	assert.Equal(t, nil, err)
	_, err = own.Leaf.Verify(x509.VerifyOptions{Roots: x509.NewCertPool()})
	assert.T(t, strings.Contains(explainError(err).Error(), "another cluster file"), err)
}

// helloOf returns the ClientHello that a client sends, and the key exchanges that it offers.
func helloOf(connect func(net.Conn)) (hello []byte, curves []tls.CurveID) {
	near, far := net.Pipe()
	defer far.Close()
	go connect(near)
	recorded := &recordingConn{Conn: far}
	_ = tls.Server(recorded, &tls.Config{GetConfigForClient: func(info *tls.ClientHelloInfo) (*tls.Config, error) {
		curves = slices.Clone(info.SupportedCurves)
		return nil, far.Close()
	}}).Handshake()
	return recorded.read, curves
}

type recordingConn struct {
	net.Conn
	read []byte
}

func (c *recordingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read = append(c.read, p[:n]...)
	return n, err
}

func TestClientOffersDefaultCurvesWithoutP384Share(t *testing.T) {
	_, want := helloOf(func(c net.Conn) { _ = tls.Client(c, &tls.Config{ServerName: "node"}).Handshake() })
	hello, got := helloOf(func(c net.Conn) { _, _ = new(keys).handshake(context.Background(), c, "node:8046") })
	assert.T(t, slices.Contains(got, tls.X25519MLKEM768), got)
	assert.Equal(t, want, got)
	const p384Share = "\x00\x18\x00\x61\x04" // the group, the length, and the tag of an uncompressed point
	assert.T(t, !strings.Contains(string(hello), p384Share))
}
