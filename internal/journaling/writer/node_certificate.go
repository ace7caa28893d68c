package writer

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/lookup"
)

// certifiedHost returns the host for which the node next to the journal has a certificate: host if
// possible, and otherwise the first one that the certificate names. A company's authority may issue
// certificates without 127.0.0.1.
func certifiedHost(certificate []byte, host string) string {
	block, _ := pem.Decode(certificate)
	if block == nil {
		return host
	}

	c, err := x509.ParseCertificate(block.Bytes)
	switch {
	case err != nil || c.VerifyHostname(host) == nil:
		return host
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	case len(c.DNSNames) > 0:
		return strings.Replace(c.DNSNames[0], "*", "node", 1)
	}
	return host
}

// dialNodeAt connects to the node at addr, whose certificate is in a file. The client verifies the
// certificate for a host that it names, while the connection goes to addr.
func dialNodeAt(ctx context.Context, cfg client.Config, addr, certificate string) (*client.Client, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(certificate) // Read the file for each dial, since certificates are renewed.
	if err != nil {
		return nil, err
	}
	cfg.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return lookup.Dial(ctx, network, addr)
	}
	return cfg.Dial(ctx, net.JoinHostPort(certifiedHost(text, host), port))
}
