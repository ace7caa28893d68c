package clients

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// The node of this test demands a certificate, and answers with its name.
func TestTypeScriptPresentsCertificate(t *testing.T) {
	t.Parallel()
	ofNode, ca := selfSigned(t, "localhost")
	ofClient, cert := selfSigned(t, "client")
	ofExpired, expiredCert := selfSigned(t, "expired")

	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"1"`)
		io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.TLS = &tls.Config{Certificates: []tls.Certificate{ofNode}, ClientAuth: tls.RequireAnyClientCert}
	node.TLS.VerifyConnection = func(state tls.ConnectionState) error {
		return unless(state.PeerCertificates[0].Subject.CommonName != "expired", "the certificate has expired")
	}
	node.StartTLS()
	defer node.Close()

	runNodeTest(t, "certificate.mjs", strings.Replace(node.URL, "127.0.0.1", "localhost", 1), ca, cert,
		keyAsPEM(t, ofClient), expiredCert, keyAsPEM(t, ofExpired))
}

func keyAsPEM(t *testing.T, cert tls.Certificate) string {
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	assert.Equal(t, nil, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}
