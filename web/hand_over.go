package web

import (
	"time"

	"github.com/ha/doozer/internal/api"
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
	if rq.r.Header.Get(leaseHeader) == "" || time.Since(api.RenewedAt(v, session)) > api.LeaseOf(v, session)/2 {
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
