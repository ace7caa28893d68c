package web

import (
	"net/http"
	"strconv"
	"time"

	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/internal/served"
)

// lifetimesFor returns the TTLs of the files that a request has found in a view. In a read of the past,
// a file has time left only if that version is still the present one.
func (rq *request) lifetimesFor(q *query, v sight.View) *served.Lifetimes {
	if q.values.Has("rev") || q.values.Has("at") {
		v = rq.visible(rq.cfg.Store.View())
	}
	return v.Lifetimes(rq.cfg.Node.Now())
}

// setLifetimeHeaders sets the headers of a file that has a TTL.
func setLifetimeHeaders(h http.Header, l served.Lifetime) {
	if l.Whole > 0 {
		h.Set("Doozer-Lifetime", formatSeconds(l.Whole))
		h.Set("Doozer-Time-Left", formatSeconds(l.Left))
	}
}

// formatSeconds returns a time in seconds, to the millisecond.
func formatSeconds(d time.Duration) string {
	return strconv.FormatFloat(float64(d.Milliseconds())/1000, 'f', -1, 64)
}

// listedFile is a file in a list, with the beginning of its value.
type listedFile struct {
	file
	served.LifetimeJSON
}
