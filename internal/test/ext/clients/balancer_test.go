package clients

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

func TestPythonSparesWorkingConnections(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		url, ca := serveFakeBalancer(t)
		checkPython(t, nil, append(runner, pythonTests+"balancer.py", url, ca)...)
	})
}

func TestTypeScriptSparesWorkingConnections(t *testing.T) {
	t.Parallel()
	url, ca := serveFakeBalancer(t)
	runNodeTest(t, "balancer.mjs", url, ca)
}

// fakeBalancer is an address at which each connection leads to another node. It has these files:
//
//   - /late is answered only to a hedge whose connection has served another file since the first attempt.
//   - /stuck hangs once. Then a write gets revision 2 on a new connection, and 1 on one that has served reads.
//   - /pair is answered when two requests are open.
//   - /refused gets a 503 once. Then it is answered only on a connection that has served /pair.
type fakeBalancer struct {
	mu         sync.Mutex
	openLate   int
	servedLast map[string]string // the latest file of each connection, since the first attempt at /late
	hasStuck   bool
	hasRefused bool
	pair       sync.WaitGroup
}

func serveFakeBalancer(t *testing.T) (url, ca string) {
	b := &fakeBalancer{servedLast: make(map[string]string)}
	b.pair.Add(2)
	cert, ca := selfSigned(t, "db.test")
	server := httptest.NewUnstartedServer(b)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return "https://db.test" + server.URL[len("https://127.0.0.1"):], ca
}

func (b *fakeBalancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("ETag", `"1"`)
	w.Header().Set("Doozer-Node", r.RemoteAddr)
	w.Header().Set("Doozer-Stamp", "1")
	file := strings.TrimPrefix(r.URL.Path, "/v1/files")
	if file == "/pair" {
		b.pair.Done()
		b.pair.Wait()
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.servedLast[r.RemoteAddr]
	switch {
	case file == "/late" && (b.openLate == 0 || before == ""):
		if b.openLate++; b.openLate == 1 {
			clear(b.servedLast)
		}
		b.awaitEnd(r)
		b.openLate--
	case file == "/stuck" && !b.hasStuck:
		b.hasStuck = true
		b.awaitEnd(r)
	case file == "/stuck" && before == "":
		io.WriteString(w, `{"rev":2}`)
	case file == "/stuck":
		io.WriteString(w, `{"rev":1}`)
	case file == "/refused" && !b.hasRefused:
		b.hasRefused = true
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"error":"OTHER","detail":"no quorum","reason":"NO_QUORUM"}`)
	case file == "/refused" && before != "/pair":
		w.WriteHeader(http.StatusNotFound)
		io.WriteString(w, `{"error":"NOENT","detail":"the connection to the other node was closed"}`)
	}
	b.servedLast[r.RemoteAddr] = file
}

// awaitEnd lets other requests pass until the client gives one up.
func (b *fakeBalancer) awaitEnd(r *http.Request) {
	b.mu.Unlock()
	defer b.mu.Lock()
	io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
	<-r.Context().Done()
}
