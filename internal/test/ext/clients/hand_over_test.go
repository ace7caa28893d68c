package clients

import (
	"crypto/tls"
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
)

// The holder of a lock leaves two stopping nodes in turn. The first one refuses a renewal before it ends
// the stream, and the second one only ends the stream. Each move costs one handshake for the renewals,
// and one for the stream, also in a program that lacks CPU time.
func TestHandOverCostsTwoHandshakes(t *testing.T) {
	t.Parallel()
	inEachHTTPClient(t, "hand_over", func(t *testing.T, command []string) {
		t.Parallel()
		var nodes stoppingNodes
		var urls []string
		var ca []byte // all servers of httptest have the same certificate
		control := http.NewServeMux()
		for _, name := range []string{"0", "1", "2"} {
			node := &stoppingNode{all: &nodes, leave: make(chan struct{})}
			control.HandleFunc("/refuse/"+name, func(http.ResponseWriter, *http.Request) {
				nodes.reset()
				node.refuses.Store(true)
			})
			control.HandleFunc("/leave/"+name, func(http.ResponseWriter, *http.Request) { close(node.leave) })

			server := httptest.NewUnstartedServer(node)
			server.Config.ErrorLog = log.New(io.Discard, "", 0) // a probe ends before its handshake
			server.TLS = &tls.Config{SessionTicketsDisabled: true, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
				nodes.count("handshake")
				return nil, nil
			}}
			server.StartTLS()
			defer server.Close()
			urls = append(urls, server.URL)
			ca = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
		}
		counts := make(chan map[string]int, 1)
		control.HandleFunc("/done", func(http.ResponseWriter, *http.Request) { counts <- nodes.reset() })
		operator := httptest.NewServer(control)
		defer operator.Close()

		checkProgram(t, append(command, strings.Join(urls, ","), string(ca), operator.URL)...)
		assert.Equal(t, map[string]int{"handshake": 4, "GET /readyz": 2, "POST /v1/watches": 2, "PUT /v1/sessions/s": 3}, <-counts)
	})
}

// stoppingNodes counts the handshakes and the requests of all nodes.
type stoppingNodes struct {
	mu     sync.Mutex
	counts map[string]int
}

func (s *stoppingNodes) count(event string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = make(map[string]int)
	}
	s.counts[event]++
}

// reset returns the counts so far, and begins new ones.
func (s *stoppingNodes) reset() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer clear(s.counts)
	return maps.Clone(s.counts)
}

// stoppingNode grants one session and its lock. Its long patience and heartbeat keep a client on a busy
// machine from sending hedges.
type stoppingNode struct {
	all     *stoppingNodes
	refuses atomic.Bool   // renewals are sent away
	leave   chan struct{} // closed to send the stream away
}

func (n *stoppingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.all.count(r.Method + " " + r.URL.Path)
	io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
	w.Header().Set("Doozer-Stamp", "1")
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.URL.Path == "/v1/watches":
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Doozer-Beat-Ms", "600000")
		io.WriteString(w, "id: 5\n\nwatch: 0\nid: 5\n\n")
		w.(http.Flusher).Flush()
		select {
		case <-n.leave:
			io.WriteString(w, "event: leave\ndata: {}\n\n")
		case <-r.Context().Done():
		}
	case n.refuses.Load():
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"error":"READONLY","detail":"the node is about to stop: ask another one"}`)
	default:
		if n.all.isFirstRenewal(r) {
			w.Header().Set("Doozer-Spread", "240000")
		}
		io.WriteString(w, `{"stamp":"1","session":"s","lease_ms":600000,"patience_ms":60000,"held":true,"token":5,"leader":{"value":"","token":5}}`)
	}
}

// isFirstRenewal reports whether a request is the one that shows the client the full size of its fleet.
func (s *stoppingNodes) isFirstRenewal(r *http.Request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return r.Method == http.MethodPut && s.counts["POST /v1/sessions"] > 0
}
