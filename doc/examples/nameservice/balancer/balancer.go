package main

import (
	"errors"
	"log"
	"net/http"
	"sync/atomic"

	"github.com/ha/doozer/client"
)

var errNoServer = errors.New("no server is registered")

// balancer distributes requests over the registered servers.
type balancer struct {
	http  http.RoundTripper
	www   *client.Discovery
	count atomic.Uint64 // the number of requests so far
}

// RoundTrip sends a request to the next server in turn. A server that crashed stays in the list for
// up to one lease, so RoundTrip tries another one if there is no answer.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	servers := b.www.Active() // from memory, without the standbys
	if len(servers) == 0 {
		return nil, errNoServer
	}

	n, first := uint64(len(servers)), b.count.Add(1)
	for i := uint64(0); ; i++ {
		s := servers[(first+i)%n]
		again := r.Clone(r.Context())
		again.URL.Host = s.Address
		answer, err := b.http.RoundTrip(again)
		if err == nil || i == n-1 || !isRepeatable(r) {
			return answer, err
		}
		log.Printf("%s does not answer", s.Name)
	}
}

// isRepeatable reports whether a request can be sent again. A server that did not answer may still have
// processed the request.
func isRepeatable(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead
}
