package secure

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func newIssuer(t *testing.T) Issuer {
	t.Helper()
	cert, key, err := NewAuthority("test")
	assert.Equal(t, nil, err)
	path := filepath.Join(t.TempDir(), "ca")
	assert.Equal(t, nil, os.WriteFile(path, []byte(cert+key), 0o600))
	return Issuer{CA: path, Key: path, Lifetime: time.Hour, Hosts: []string{"db.example.com"}}
}

// Each handshake gets a valid certificate, after any pause and without the files.
func TestSelfIssuedCertificateIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer, end := newIssuer(t), time.Now().AddDate(20, 0, 0)
		k, err := issuer.Open()
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, k.At("192.0.2.1"))
		assert.Equal(t, nil, os.Remove(issuer.Key))

		for i, pause := range []time.Duration{29 * time.Minute, time.Minute, 400 * 24 * time.Hour} {
			before := k.handshakeKeys()
			time.Sleep(pause)
			assert.Equal(t, i > 0, k.handshakeKeys() != before)
			for _, host := range []string{"db.example.com", "192.0.2.1", "localhost", "::1"} {
				_, err = k.handshakeKeys().proveNode(host)
				assert.Equal(t, nil, err)
			}
			assert.T(t, k.Expires().Equal(end), k.Expires())
		}
	})
}

func TestUnusableCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer := newIssuer(t)
		time.Sleep(21 * 365 * 24 * time.Hour)
		_, err := issuer.Open()
		assert.T(t, err != nil && strings.Contains(err.Error(), "expired"), err)

		issuer.CA = newIssuer(t).CA
		_, err = issuer.Open()
		assert.T(t, err != nil && strings.Contains(err.Error(), "none of the CAs"), err)
	})
}

// The clock of the issuer is ahead. The node warns once, and loads the files when they are valid.
func TestEarlyCertificateIsLoadedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer := newIssuer(t)
		ca, err := issuer.Open()
		assert.Equal(t, nil, err)
		path := filepath.Join(t.TempDir(), "node")
		write := func(host string, validIn time.Duration) {
			c, err := ca.keys.Load().signer.issueCertificate([]string{host}, time.Now().Add(backdate+validIn), time.Hour)
			assert.Equal(t, nil, err)
			key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
			assert.Equal(t, nil, err)
			text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
			assert.Equal(t, nil, os.WriteFile(path, text, 0o600))
		}
		write("first", 0)
		k, err := Open(Files{CA: issuer.CA, Cert: path, Key: path})
		assert.Equal(t, nil, err)

		write("renewed", 2*reloadInterval)
		for i := range 4 {
			changed, err := k.reload()
			assert.Equal(t, []bool{i == 0, i == 2, i >= 2}, []bool{err != nil, changed, k.Names("renewed")}, i, err)
			time.Sleep(reloadInterval)
		}
	})
}

// newIntermediate returns a CA below another one. All are PEM.
func newIntermediate(t *testing.T, parentCert, parentKey string) (cert, key string) {
	t.Helper()
	parent, err := findSigner([]string{parentCert}, parentKey)
	assert.Equal(t, nil, err)
	cert, key, err = NewAuthority("intermediate")
	assert.Equal(t, nil, err)
	template := parseFirstCertificate(cert)
	der, err := x509.CreateCertificate(rand.Reader, template, parent.cert, template.PublicKey, parent.key)
	assert.Equal(t, nil, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), key
}

func TestChainOfCAsIsNoRotation(t *testing.T) {
	root, rootKey, err := NewAuthority("root")
	assert.Equal(t, nil, err)
	middle, middleKey := newIntermediate(t, root, rootKey)
	own, key := newIntermediate(t, middle, middleKey)
	next, nextKey := newIntermediate(t, middle, middleKey)

	assert.Equal(t, proto.Rotation{}, RotationOf([]string{own, middle, root}, key))
	assert.Equal(t, proto.Rotation{}, RotationOf([]string{root, middle, own}, key))
	assert.Equal(t, proto.Rotation{NextCA: true}, RotationOf([]string{root, middle, own, next}, key))
	assert.Equal(t, proto.Rotation{OldCA: true}, RotationOf([]string{own, middle, root, next}, nextKey))
}
