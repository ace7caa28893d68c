package main

import (
	"log"
	"net/http"

	"github.com/ha/doozer/client"
)

// balancer distributes requests over the registered servers.
type balancer struct {
	http http.RoundTripper
	www  *client.Discovery
}

// RoundTrip sends a request to one of the servers. A server that crashed stays in the list for up to one
// lease, so RoundTrip tries another one if there is no answer.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	var failed []client.Instance
	server, err := b.www.Pick() // by weight, from memory
	for err == nil {
		again := r.Clone(r.Context())
		again.URL.Host = server.Address
		answer, why := b.http.RoundTrip(again)
		if why == nil || !isRepeatable(r) || r.Context().Err() != nil {
			return answer, why
		}
		log.Printf("%s does not answer: %v", server.Name, why)
		failed = append(failed, server)
		server, err = b.www.Pick(failed...)
	}
	return nil, err
}

// isRepeatable reports whether a request can be sent again. A server that did not answer may still have
// processed the request.
func isRepeatable(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead
}
