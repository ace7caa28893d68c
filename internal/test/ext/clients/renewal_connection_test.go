package clients

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// Renewals have a connection that calls neither take nor close. The node of this test names the
// connection of each request. It knows these ends of a path:
//
//   - "refused" gets a 503, and "broken" no answer.
//   - "starve" lets all later handshakes hang. It is answered when the first one does.
//   - "starves" says whether that request has arrived.
func TestRenewalsKeepTheirConnection(t *testing.T) {
	t.Parallel()
	inEachHTTPClient(t, "renewal_connection", func(t *testing.T, command []string) {
		t.Parallel()
		var starves atomic.Bool
		hangs, ended := make(chan struct{}), make(chan struct{})
		noteHang := sync.OnceFunc(func() { close(hangs) })
		answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch path.Base(r.URL.Path) {
			case "refused":
				w.WriteHeader(http.StatusServiceUnavailable)
			case "broken":
				panic(http.ErrAbortHandler)
			case "starve":
				starves.Store(true)
				select {
				case <-hangs:
				case <-ended:
				}
			}
			fmt.Fprintf(w, `{"error":"OTHER","lease_ms":1,"connection":%q,"starves":%t}`, r.RemoteAddr, starves.Load())
		})
		plain := httptest.NewServer(answer)
		defer plain.Close()

		cert, ca := selfSigned(t, "localhost")
		node := httptest.NewUnstartedServer(answer)
		node.Config.ErrorLog = log.New(io.Discard, "", 0)
		node.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			if starves.Load() {
				noteHang()
				<-ended
			}
			return &tls.Config{Certificates: []tls.Certificate{cert}}, nil
		}}
		node.StartTLS()
		defer node.Close()
		defer close(ended)
		checkProgram(t, append(command, strings.Replace(node.URL, "127.0.0.1", "localhost", 1), ca, plain.URL)...)
	})
}
