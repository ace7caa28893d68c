package secure

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

const (
	authorityYears  = 20
	authorityPrefix = "Doozer CA " // begins the common name of each generated CA

	// backdate is how long before its creation a certificate is valid, for clocks that are behind.
	backdate = 24 * time.Hour
)

// NewAuthority creates a CA for the nodes of a cluster, and returns its certificate and key as PEM.
func NewAuthority(cluster string) (cert, key string, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", "", fmt.Errorf("create the CA's key: %w", err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return "", "", fmt.Errorf("encode the CA's key: %w", err)
	}

	now := time.Now()
	template := &x509.Certificate{
		// Verifiers look a CA up by its name, so its successor needs another one.
		Subject:   pkix.Name{CommonName: authorityPrefix + fmt.Sprintf("%.40s %.8s", cluster, rand.Text())},
		NotBefore: now.Add(-backdate), NotAfter: now.AddDate(authorityYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return "", "", fmt.Errorf("create the CA: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})), nil
}

// IsGeneratedCA reports whether a certificate in PEM has a name as NewAuthority gives it. That is a
// hint about its purpose, and no reason to trust it.
func IsGeneratedCA(cert string) bool {
	parsed := parseFirstCertificate(cert)
	return parsed != nil && strings.HasPrefix(parsed.Subject.CommonName, authorityPrefix)
}

// hasIssued reports whether a CA has signed a certificate for another key. Both are PEM.
func hasIssued(ca, cert string) bool {
	parent, child := parseFirstCertificate(ca), parseFirstCertificate(cert)
	return parent != nil && child != nil && bytes.Equal(parent.RawSubject, child.RawIssuer) &&
		child.CheckSignatureFrom(parent) == nil && !bytes.Equal(parent.RawSubjectPublicKeyInfo, child.RawSubjectPublicKeyInfo)
}

// parseFirstCertificate returns the first valid certificate in PEM, or nil.
func parseFirstCertificate(text string) *x509.Certificate {
	for _, block := range blocksOf(text, "CERTIFICATE") {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert
		}
	}
	return nil
}

// SplitPEM returns the certificates and the private keys in a text, each as PEM in its canonical
// form. path is for errors.
func SplitPEM(path, text string) (certs, keys []string, err error) {
	text, err = tidyPEM(path, text)
	if err != nil {
		return nil, nil, err
	}
	for _, block := range blocksOf(text, "CERTIFICATE") {
		certs = append(certs, string(pem.EncodeToMemory(block)))
	}
	for _, block := range blocksOf(text, "PRIVATE KEY") {
		keys = append(keys, string(pem.EncodeToMemory(block)))
	}
	return certs, keys, nil
}

// CheckSigner returns an error unless key is that of one of the CAs in certs. All are PEM.
func CheckSigner(certs []string, key string) error {
	_, err := findSigner(certs, key)
	return err
}

// signer is a CA with its key.
type signer struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
}

// findSigner returns the CA that a key belongs to: of several, the one that lasts longest.
func findSigner(certs []string, key string) (found *signer, err error) {
	for _, cert := range certs {
		pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
		if err == nil && pair.Leaf.IsCA && (found == nil || pair.Leaf.NotAfter.After(found.cert.NotAfter)) {
			found = &signer{pair.Leaf, pair.PrivateKey}
		}
	}
	if found == nil {
		return nil, explainPair(strings.Join(certs, ""), key, errors.New("the key belongs to none of the CAs"))
	}
	return found, nil
}

// issueCertificate returns a node's certificate for some names and IP addresses, with a new key.
func (s *signer) issueCertificate(hosts []string, now time.Time, lifetime time.Duration) (tls.Certificate, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Doozer node"},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	for _, host := range hosts {
		ip, err := netip.ParseAddr(host)
		if err == nil {
			template.IPAddresses = append(template.IPAddresses, ip.AsSlice())
		} else {
			template.DNSNames = append(template.DNSNames, strings.TrimSuffix(host, "."))
		}
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, s.cert, key.Public(), s.key)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}
