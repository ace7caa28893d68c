package web

import (
	"net/url"

	"github.com/ha/doozer/internal/origin"
)

const (
	reasonHeader     = "Doozer-Reason"      // in a request: why the write is made, percent-encoded
	reasonKeptHeader = "Doozer-Reason-Kept" // in a response: the reason was stored with the write
)

// parseReason reads the reason of a write. Errors go to q.
func (rq *request) parseReason(q *query) {
	text, err := url.PathUnescape(rq.r.Header.Get(reasonHeader))
	if err != nil {
		q.fail("the header %s has to be percent-encoded, with %%25 for a percent sign", reasonHeader)
	} else if err := origin.CheckReason(text); err != nil {
		q.fail("the header %s: %v", reasonHeader, err)
	}
	rq.write.Reason = text
}
