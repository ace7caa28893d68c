package web

import (
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

// This file admits requests under the node's limits. A request's place, an api.Request, records how much
// of the limits it holds.

// newPlace returns an empty record of the request's share of the node's limits on clients and watches.
func (rq *request) newPlace() *api.Request {
	place := &api.Request{Host: rq.remoteHost()}
	if c := connOf(rq.r); c != nil {
		place.Conn, place.Holder = c, &c.memory
	}
	return place
}

// isMonitoring reports whether a request monitors the node: a health check, the metrics, or the
// page.
func isMonitoring(r *http.Request) bool {
	switch r.URL.Path {
	case "/v1/health", "/v1/cluster", "/v1/stats", "/v1/clients":
		return true
	case "/v1/watch": // The page uses watches to step through the history, and marks them with the parameter page.
		return (&query{values: r.URL.Query()}).flag("page")
	}
	return !isAPI(r)
}

// admit counts a request against the node's limits, and returns an error if the node is full. Monitoring
// requests are always admitted.
func (rq *request) admit() error {
	rq.limits.Ledger.Assign(rq.place.Holder, api.OwnerOf(rq.who.Name(), rq.place.Host))
	if isMonitoring(rq.r) {
		rq.limits.BeginMonitoring(rq.place)
		return nil
	}
	return rq.noteRefusal(rq.limits.BeginRequest(rq.place))
}

// reserveWait counts a request toward the node's limits on clients and watches until it is answered, or
// returns an error if the node is full. Call it only when the request has to wait, so that a full node
// still answers the requests that need no wait.
func (rq *request) reserveWait() error {
	rq.keep(store.Kept{}) // a request waits without a view
	err := rq.limits.BeginWait(rq.place, rq.globBytes)
	if err == nil && !rq.waits {
		rq.waits = true
		connOf(rq.r).meter().Watches.Add(1)
	}
	return rq.noteRefusal(err)
}

// keep records the state of the store that the request keeps in memory, until the next call. Copies of rq
// count as the same request.
func (rq *request) keep(k store.Kept) { connOf(rq.r).holder().Keep(rq.r, k) }

// uncountWatch removes the request from its client's count of watches, if reserveWait has added it.
func (rq *request) uncountWatch() {
	if rq.waits {
		connOf(rq.r).meter().Watches.Add(-1)
	}
}

// noteRefusal sets Retry-After if err, the result of a check of the node's limits, is not nil. It
// returns err.
func (rq *request) noteRefusal(err error) error {
	if err != nil {
		rq.w.Header().Set("Retry-After", "5")
	}
	return err
}

// allowWait moves the deadlines of the connection for a request that may wait for some time.
func (rq *request) allowWait(wait time.Duration) {
	if wait > 0 {
		conn := http.NewResponseController(rq.w) // Errors are ignored, since the writers of tests have no deadlines.
		_ = conn.SetReadDeadline(time.Time{})
		_ = conn.SetWriteDeadline(time.Now().Add(wait + writeTimeout))
	}
}
