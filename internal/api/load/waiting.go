package load

import (
	"sync/atomic"

	"github.com/ha/doozer/internal/meta/origin"
)

// Waiting counts the writes in a node's queue, per client. The zero value is ready for use by any
// goroutine.
type Waiting struct {
	byAuthor atomic.Pointer[map[string]int64]
}

// Set replaces the numbers of writes, by their authors. The caller must not change them afterwards.
func (w *Waiting) Set(byAuthor map[string]int64) { w.byAuthor.Store(&byAuthor) }

// Rows returns a row for each client with writes that wait.
func (w *Waiting) Rows() (rows []Row) {
	byAuthor := w.byAuthor.Load()
	if byAuthor == nil {
		return nil
	}
	for author, n := range *byAuthor {
		if author != "" { // the node's own writes have no author
			user, host := origin.Origin{Author: author}.Client()
			rows = append(rows, Row{User: user, Addr: host, Waiting: n})
		}
	}
	return rows
}
