package web

import (
	"net/http"
	"strings"

	"github.com/ha/doozer/internal/balance"
)

// crowdedHeader asks one client to move to another node, because this node has far more than its share
// of the clients.
const crowdedHeader = "Doozer-Crowded"

// balanced returns the connection's entry in the balancer, which asks clients of a crowded node to move.
// It returns nil for requests outside /v1, such as health checks, and if another HTTP server has
// accepted the connection.
func (rq *request) balanced() *balance.Client {
	c := connOf(rq.r)
	if c == nil || !strings.HasPrefix(rq.r.URL.Path, "/v1/") {
		return nil
	}
	c.joinsBalancer.Do(func() { c.set.limits.Balancer.Add(&c.balanced) })
	return &c.balanced
}

// leaveBalancer removes a closed connection from the balancer. A late request cannot add it again.
func (c *conn) leaveBalancer() {
	if c != nil {
		c.joinsBalancer.Do(func() {})
		c.set.limits.Balancer.Remove(&c.balanced)
	}
}

// setCrowdedHeader sets crowdedHeader if the node asks the request's sender to move.
func (rq *request) setCrowdedHeader(h http.Header) {
	if rq.balanced().TakeHint() {
		h.Set(crowdedHeader, "1")
	}
}

// appendCrowdedComment appends an SSE comment line if the client should move to a less crowded node. It
// replaces crowdedHeader, since an open stream can send no more headers.
func appendCrowdedComment(b []byte, c *balance.Client) []byte {
	if c.TakeHint() {
		return append(b, ": crowded\n"...)
	}
	return b
}
