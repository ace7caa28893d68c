package clients

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestPythonRenewals(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"renewal.py", ruleTable(t, "renewal"))...)
	})
}

func TestTypeScriptRenewals(t *testing.T) {
	t.Parallel()
	checkTypeScriptRule(t, "renewal", "renewal.ts")
}

func TestPythonHandshakes(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkHandshakes(t, func(urls, ca, release string) {
			checkPython(t, nil, append(runner, pythonTests+"handshakes.py", urls, ca, release)...)
		})
	})
}

func TestTypeScriptHandshakes(t *testing.T) {
	t.Parallel()
	checkHandshakes(t, func(urls, ca, release string) { runNodeTest(t, "handshakes.mjs", urls, ca, release) })
}

// checkHandshakes runs a client of two nodes, whose name ends with a dot. Their handshakes wait
// until the address release gets a request. Before that, writes fail without being sent. Then two
// succeed, with a pause in between. All that costs each node one handshake.
func checkHandshakes(t *testing.T, run func(urls, ca, release string)) {
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	var handshakes, writes, pings atomic.Int32
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		release()
		if r.Method == http.MethodPut {
			writes.Add(1)
		} else if r.URL.Path == "/livez" {
			pings.Add(1)
		}
		w.Header().Set("ETag", `"1"`)
		io.WriteString(w, `{"rev":1}`)
	})
	plain := httptest.NewServer(answer)
	t.Cleanup(plain.Close)

	var urls []string
	cert, ca := selfSigned(t, "db.test")
	for range 2 {
		node := httptest.NewUnstartedServer(answer)
		node.Config.ErrorLog = log.New(io.Discard, "", 0)
		node.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			handshakes.Add(1)
			<-released
			return &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true}, nil
		}}
		node.StartTLS()
		t.Cleanup(node.Close)
		urls = append(urls, strings.Replace(node.URL, "127.0.0.1", "db.test.", 1))
	}

	run(strings.Join(urls, ","), ca, plain.URL)
	assert.T(t, handshakes.Load() <= 2 && writes.Load() == 2 && pings.Load() > 0,
		handshakes.Load(), writes.Load(), pings.Load())
}

func TestPythonNames(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		urls, ca := serveNames(t, (*httptest.Server).StartTLS)
		checkPython(t, nil, append(runner, pythonTests+"names.py", urls, ca)...)
	})
}

func TestTypeScriptNames(t *testing.T) {
	t.Parallel()
	urls, ca := serveNames(t, (*httptest.Server).StartTLS)
	runNodeTest(t, "names.mjs", urls, ca)
	urls, _ = serveNames(t, (*httptest.Server).Start)
	runNodeTest(t, "names.mjs", urls, "")
}

// serveNames starts the nodes a.db.test and b.db.test, which keep no connection. The first fails
// for the file /not-a, and the second for /not-b.
func serveNames(t *testing.T, start func(*httptest.Server)) (urls, ca string) {
	cert, ca := selfSigned(t, "*.db.test")
	var all []string
	for _, name := range []string{"a", "b"} {
		node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"1"`)
			if strings.HasSuffix(r.URL.Path, "/not-"+name) {
				w.WriteHeader(http.StatusBadGateway)
			}
		}))
		node.Config.ErrorLog = log.New(io.Discard, "", 0)
		node.Config.SetKeepAlivesEnabled(false)
		node.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
		start(node)
		t.Cleanup(node.Close)
		all = append(all, strings.Replace(node.URL, "127.0.0.1", name+".db.test", 1))
	}
	return strings.Join(all, ","), ca
}

func selfSigned(t *testing.T, name string) (cert tls.Certificate, asPEM string) {
	public, private, err := ed25519.GenerateKey(nil)
	assert.Equal(t, nil, err)
	own := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, own, own, public, private)
	assert.Equal(t, nil, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private},
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}
