package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
)

// reportProxy sends each report to another node than that of its stream, and keeps the reports that nodes have
// accepted.
type reportProxy struct {
	URL string

	nodes          []*url.URL
	forbidsSharing bool

	mu       sync.Mutex
	home     int             // the index of the node that gets the streams
	streams  context.Context // ends with the streams at that node
	cut      context.CancelFunc
	failures []int // the statuses for the next requests with reports; 0 is no answer
	posts    int   // the requests with reports so far
	accepted []reportBatch
}

// reportBatch is the body of a request with reports.
type reportBatch struct {
	Stream  string
	Reports []sentReport
}

type sentReport struct {
	Rejection string
	Ended     bool
}

func startReportProxy(t *testing.T, forbidsSharing bool, urls ...string) *reportProxy {
	p := &reportProxy{forbidsSharing: forbidsSharing}
	for _, text := range urls {
		node, err := url.Parse(text)
		assert.Equal(t, nil, err)
		p.nodes = append(p.nodes, node)
	}
	p.streams, p.cut = context.WithCancel(t.Context())
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.URL = server.URL
	return p
}

// moveStreams cuts the streams, and sends their successors to the next node.
func (p *reportProxy) moveStreams(t *testing.T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut()
	p.home = (p.home + 1) % len(p.nodes)
	p.streams, p.cut = context.WithCancel(t.Context())
}

// failReports sets the statuses for the next requests with reports.
func (p *reportProxy) failReports(statuses ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = statuses
}

// reports returns the number of requests with reports, and those that nodes have accepted.
func (p *reportProxy) reports() (posts int, accepted []reportBatch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.posts, slices.Clone(p.accepted)
}

func (p *reportProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	home, streams := p.home, p.streams
	p.mu.Unlock()

	switch r.URL.Path {
	case "/v1/reports":
		p.serveReports(w, r, (home+1)%len(p.nodes))
	case "/v1/watch", "/v1/watches":
		if p.forbidsSharing && r.Method == http.MethodPost {
			http.Error(w, "only GET", http.StatusForbidden)
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(streams, cancel)()
		p.forward(w, r.WithContext(ctx), home, nil)
	default:
		p.forward(w, r, home, nil)
	}
}

func (p *reportProxy) serveReports(w http.ResponseWriter, r *http.Request, node int) {
	body, _ := io.ReadAll(r.Body) // A body that is cut short is no JSON.
	r.Body = io.NopCloser(bytes.NewReader(body))
	status := http.StatusNoContent
	p.mu.Lock()
	if p.posts++; len(p.failures) > 0 {
		status, p.failures = p.failures[0], p.failures[1:]
	}
	p.mu.Unlock()

	switch status {
	case 0:
		<-r.Context().Done()
	case http.StatusNoContent:
		p.forward(w, r, node, func(answer *http.Response) error {
			var batch reportBatch
			if answer.StatusCode == http.StatusNoContent && json.Unmarshal(body, &batch) == nil {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.accepted = append(p.accepted, batch)
			}
			return nil
		})
	default:
		http.Error(w, "not now", status)
	}
}

func (p *reportProxy) forward(w http.ResponseWriter, r *http.Request, node int, inspect func(*http.Response) error) {
	proxy := httputil.ReverseProxy{
		Rewrite:        func(out *httputil.ProxyRequest) { out.SetURL(p.nodes[node]) },
		ModifyResponse: inspect,
		ErrorLog:       log.New(io.Discard, "", 0),
	}
	proxy.ServeHTTP(w, r)
}
