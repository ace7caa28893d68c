package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// moveRenewals makes the sender of a renewal continue at another node, if this node is about to stop and
// it is the connection's turn: see api.HandOver. It returns the refusal, which the libraries repeat at once
// on a new connection. A late renewal has no time for that, and a script, which sends no leaseHeader, may not
// repeat it. Those renewals are served, and only their connections end.
func (rq *request) moveRenewals(v store.View, session string) error {
	c, handOver := connOf(rq.r), &rq.limits.HandOver
	if c == nil {
		return nil
	}
	c.joinsHandOver.Do(func() { handOver.AddRenewer(c) })
	refusal := handOver.Check()
	if refusal == nil || !hasSession(v, session) {
		return nil
	}

	renewals := 1
	switch {
	case rq.r.Header.Get(leaseHeader) == "":
		// The time until a script's next renewal says nothing about the load of the machines. So its place is
		// free as soon as this renewal is committed.
		refusal = nil
	case time.Since(api.RenewedAt(v, session)) > api.LeaseOf(v, session)/2:
		refusal, renewals = nil, 2
	}
	if !handOver.TakeTurn(c, countRenewals(rq.cfg.Store, session, renewals)) {
		return nil
	}
	rq.w.Header().Set("Connection", "close")
	return refusal
}

// countRenewals returns a function that reports whether it has seen a number of further renewals of a
// session, or its end.
func countRenewals(st *store.Store, session string, renewals int) func() bool {
	path := ctl.Sessions + "/" + session
	_, seen := st.View().Stat(path)
	return func() bool {
		if _, rev := st.View().Stat(path); rev != seen {
			seen, renewals = rev, renewals-1
		}
		return renewals <= 0 || seen == store.Missing
	}
}

// leaveHandOver removes a closed connection from the handover. A late request cannot add it again.
func (c *conn) leaveHandOver() {
	if c != nil {
		c.joinsHandOver.Do(func() {})
		c.set.limits.HandOver.RemoveRenewer(c)
	}
}

// sickHeader says that a majority of the members calls this node sick, or that it has lost quorum.
// Its value is the time in milliseconds over which clients should spread their moves to other nodes.
const sickHeader = "Doozer-Sick"

// setSickHeader sets sickHeader while the node is sick.
func (s *Server) setSickHeader(h http.Header) {
	if s.cfg.Node.IsSick() {
		h.Set(sickHeader, strconv.FormatInt(s.cfg.Node.Spread().Milliseconds(), 10))
	}
}

// appendSickComment appends an SSE comment line while this node is sick, so that the client moves to
// another node. It replaces sickHeader, since an open stream can send no more headers. Other readers
// of events ignore a comment.
func (s *Server) appendSickComment(b []byte) []byte {
	if s.cfg.Node.IsSick() {
		return fmt.Appendf(b, ": sick %d\n", s.cfg.Node.Spread().Milliseconds())
	}
	return b
}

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
