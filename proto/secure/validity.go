package secure

import (
	"cmp"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/proto"
)

// Certificates describes the certificate of the node at addr, and then its CAs up to the root. It
// returns nil if k is nil.
func (k *Keys) Certificates(addr string) []proto.CertificateStatus {
	if k == nil {
		return nil
	}
	chain := slices.Clone(k.keys.Load().chain)
	for i := range chain {
		chain[i].Addr = addr
		if i == 0 && k.files.Cert == "" { // a self-issued certificate is renewed automatically
			chain[i].Due, chain[i].Expires = time.Time{}, time.Time{}
		}
	}
	return chain
}

// describeChain describes the node's certificate and its CAs. Of several valid chains it takes the one
// whose CAs last longest, so it omits an old CA that is still trusted but no longer needed. The caller
// must have validated the keys with proveNode.
func (k *keys) describeChain() (described []proto.CertificateStatus) {
	chain, err := x509.ParseCertificates(slices.Concat(k.own[0].Certificate...))
	if err != nil {
		return nil
	}
	ways, err := k.verifyChain(chain, x509.ExtKeyUsageServerAuth)
	if err == nil { // fails only if a certificate has just expired
		chain = slices.MaxFunc(ways, func(a, b []*x509.Certificate) int { return endOfCAs(a).Compare(endOfCAs(b)) })
	}
	for i, c := range chain {
		described = append(described, describeCertificate(c, i > 0))
	}
	return described
}

// endOfCAs returns when the first CA of a chain expires. A self-signed certificate is its own CA.
func endOfCAs(chain []*x509.Certificate) time.Time {
	byEnd := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	return slices.MinFunc(chain[min(1, len(chain)-1):], byEnd).NotAfter
}

func describeCertificate(c *x509.Certificate, isCA bool) proto.CertificateStatus {
	return proto.CertificateStatus{
		Subject: cmp.Or(c.Subject.CommonName, c.Subject.String()),
		CA:      isCA,
		Due:     c.NotAfter.Add(-min(c.NotAfter.Sub(c.NotBefore)/lastPart, lastDays)),
		Expires: c.NotAfter,
	}
}

// ExpiredIn returns the certificate whose expiry has caused an error of a handshake.
func ExpiredIn(err error) (c proto.CertificateStatus, ok bool) {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || invalid.Reason != x509.Expired {
		return c, false
	}
	c = describeCertificate(invalid.Cert, invalid.Cert.IsCA)
	return c, c.HasExpired(time.Now()) // x509.Expired also covers a certificate that is not valid yet
}
