// Package securetest makes certificates for tests.
package securetest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ha/doozer/proto/secure"
)

// Authority signs certificates.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
	file string
}

// New creates a CA with the given common name.
func New(tb testing.TB, name string) *Authority {
	tb.Helper()
	t := template(name, time.Hour)
	t.IsCA, t.BasicConstraintsValid, t.KeyUsage = true, true, x509.KeyUsageCertSign
	a := &Authority{cert: t, key: newKey(tb), file: filepath.Join(tb.TempDir(), "ca.pem")}
	der := sign(tb, t, t, a.key.Public(), a.key)
	writePEM(tb, a.file, "CERTIFICATE", der)
	a.cert, _ = x509.ParseCertificate(der)
	return a
}

// File is where the authority's certificate is.
func (a *Authority) File() string { return a.file }

// Node issues a server certificate for localhost, and returns its files.
func (a *Authority) Node(tb testing.TB) secure.Files {
	return a.Sign(tb, time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1", "localhost")
}

// Client issues a client certificate, and returns its files.
func (a *Authority) Client(tb testing.TB) secure.Files {
	return a.Sign(tb, time.Hour, x509.ExtKeyUsageClientAuth)
}

// User issues a client certificate with the given common name, and returns its files.
func (a *Authority) User(tb testing.TB, name string) secure.Files {
	tb.Helper()
	t := template(name, time.Hour)
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	f := a.newFiles(tb)
	a.writePair(tb, f, t)
	return f
}

func (a *Authority) newFiles(tb testing.TB) secure.Files {
	dir := tb.TempDir()
	return secure.Files{CA: a.file, Cert: filepath.Join(dir, "own.pem"), Key: filepath.Join(dir, "own.key")}
}

// Sign makes files of a certificate that expires after some time, which may be negative.
func (a *Authority) Sign(tb testing.TB, expires time.Duration, use x509.ExtKeyUsage, hosts ...string) secure.Files {
	tb.Helper()
	f := a.newFiles(tb)
	a.Replace(tb, f, expires, use, hosts...)
	return f
}

// Replace is like Sign, but writes to the files f, which may exist already.
func (a *Authority) Replace(
	tb testing.TB,
	f secure.Files,
	expires time.Duration,
	use x509.ExtKeyUsage,
	hosts ...string,
) {
	tb.Helper()
	t := template("doozer", expires)
	t.ExtKeyUsage = []x509.ExtKeyUsage{use}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	a.writePair(tb, f, t)
}

// writePair writes a new key, and its certificate from a template.
func (a *Authority) writePair(tb testing.TB, f secure.Files, t *x509.Certificate) {
	key := newKey(tb)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		tb.Fatal(err)
	}
	writePEM(tb, f.Key, "PRIVATE KEY", der)
	writePEM(tb, f.Cert, "CERTIFICATE", sign(tb, t, a.cert, key.Public(), a.key))
}

func template(name string, expires time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(min(expires, 0) - time.Hour), NotAfter: now.Add(expires)}
}

func newKey(tb testing.TB) crypto.Signer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return key
}

func sign(tb testing.TB, t, parent *x509.Certificate, public crypto.PublicKey, by crypto.Signer) []byte {
	der, err := x509.CreateCertificate(rand.Reader, t, parent, public, by)
	if err != nil {
		tb.Fatal(err)
	}
	return der
}

func writePEM(tb testing.TB, path, kind string, der []byte) {
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		tb.Fatal(err)
	}
}
