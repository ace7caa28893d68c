package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/ha/doozer/proto"
)

// ErrNotTLS means that the node did not answer the handshake. A node without TLS closes the
// connection, but so does the system of a node that was just killed.
var ErrNotTLS = errors.New("the node ended the TLS handshake: it has just stopped, or it speaks no TLS (see its log)")

// Call does the client's side of the handshake on nc, a connection to the node at addr, host:port.
// It reads the files again each time. The node needs a certificate for that host. After an error nc
// is closed.
func (f Files) Call(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
	return NewCaller(f).Call(ctx, nc, addr)
}

// Caller makes the handshakes of a client that connects more than once. It reads the files for each
// one, and parses them only if their text has changed. Any goroutine may use it.
type Caller struct {
	files  Files
	cas    func() string // if not nil, it replaces the read of files.CA
	latest atomic.Pointer[parsed]
}

// parsed caches the text of the TLS files together with the keys that were parsed from it.
type parsed struct {
	text contents
	keys *keys
}

// NewCaller returns a Caller. It does not read the files yet.
func NewCaller(f Files) *Caller { return &Caller{files: f} }

// NewCallerWithCAs returns a Caller that gets the text of f.CA from a function, for each handshake.
func NewCallerWithCAs(f Files, cas func() string) *Caller { return &Caller{files: f, cas: cas} }

// readFiles returns the text that the files have now.
func (c *Caller) readFiles() (contents, error) {
	if c.cas == nil {
		return c.files.readFiles()
	}
	text, err := Files{Cert: c.files.Cert, Key: c.files.Key}.readFiles()
	text.ca = c.cas()
	return text, err
}

// Usable returns an error if the TLS files cannot be read or parsed now.
func (c *Caller) Usable() error {
	if c.files == (Files{}) {
		return nil
	}
	_, err := c.loadKeys()
	return err
}

// loadKeys returns the keys that the files have now.
func (c *Caller) loadKeys() (*keys, error) {
	if err := c.files.Check(); err != nil {
		return nil, err
	}
	text, err := c.readFiles()
	if err != nil {
		return nil, err
	}
	if latest := c.latest.Load(); latest != nil && latest.text == text {
		return latest.keys, nil
	}

	k, err := c.files.parseKeys(text)
	if err == nil {
		c.latest.Store(&parsed{text, k})
	}
	return k, err
}

// Call does the client's side of a TLS handshake, like [Files.Call].
func (c *Caller) Call(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
	k, err := c.loadKeys()
	if err != nil {
		nc.Close()
		return nil, err
	}
	return k.handshake(ctx, nc, addr)
}

// Call does the client's side of a TLS handshake, like [Files.Call], when a node dials another node.
func (k *Keys) Call(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
	return k.handshakeKeys().handshake(ctx, nc, addr, nodeHint)
}

// offeredCurves are the key exchanges that crypto/tls offers by default. If they are named, it computes no key share
// on P-384, which is costly, and which no node chooses.
var offeredCurves = []tls.CurveID{
	tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.SecP384r1MLKEM1024,
	tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521,
}

// handshake does the client's side of a handshake. hints are further names for ALPN.
func (k *keys) handshake(ctx context.Context, nc net.Conn, addr string, hints ...string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		nc.Close()
		return nil, err
	}
	cfg := k.tlsConfig(protocol)
	cfg.NextProtos = append(cfg.NextProtos, hints...)
	cfg.RootCAs, cfg.ServerName, cfg.CurvePreferences = k.authority, host, offeredCurves
	conn := tls.Client(proto.NewWire(nc), cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, explainError(err)
	}
	return conn, nil
}

// ReachesNode reports whether nc has TLS, and its server has chosen Doozer's protocol by ALPN. A certificate does
// not show that: another server on the same host may have one from the same CA.
func ReachesNode(nc net.Conn) bool {
	conn, ok := nc.(*tls.Conn)
	return ok && conn.ConnectionState().NegotiatedProtocol == protocol
}

// explainError adds to a handshake error what the user has to change.
func explainError(err error) error {
	unknown, isUnknown := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE):
		return ErrNotTLS
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w: a node's certificate has to name the host that is dialed", err)
	case isUnknown && unknown.Cert != nil && strings.HasPrefix(unknown.Cert.Issuer.CommonName, authorityPrefix):
		return fmt.Errorf("%w: that node has the CA of another cluster file. Each doozerd init or rotation creates one, "+
			"and all machines and client files need the same", err)
	case isUnknown:
		return fmt.Errorf("%w: the certificate's CA is not in the file of -tlsca, or DOOZER_TLSCA", err)
	}
	return err
}
