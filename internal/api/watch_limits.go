package api

import (
	"math"
	"net/http"
	"sync"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
)

// The errors of Watches.Admit, in addition to ErrFull.
var (
	errConnWatches = &Problem{proto.Response_OTHER, "too many streams", http.StatusBadRequest}
	errHTTPWatches = &Problem{proto.Response_OTHER, detailHTTPWatches, http.StatusServiceUnavailable}
)

const detailHTTPWatches = "too many streams are open; close some, or ask another node"

// Watches limits the watches that are open at one port of a node. Other requests that can wait for
// long count as watches, too: reads of future and old revisions, delayed renewals of sessions,
// waits for locks, and open pages. The packages server and web call all of these streams.
//
// The ports for TCP and HTTP each have their own Watches, and so their own count. The methods may
// be called from any goroutine.
type Watches struct {
	most       int   // at the port
	mostOfConn int   // on one connection
	errFull    error // for a watch beyond most

	mu   sync.Mutex
	open int // 0 <= open <= most
}

// NewTCPWatches returns the Watches of the port for TCP. It admits most watches, and mostOfConn on
// one connection.
func NewTCPWatches(most, mostOfConn int) *Watches {
	return &Watches{most: most, mostOfConn: mostOfConn, errFull: ErrFull}
}

// NewHTTPWatches returns the Watches of the port for HTTP. It admits most watches, on any
// connections.
func NewHTTPWatches(most int) *Watches {
	return &Watches{most: most, mostOfConn: math.MaxInt, errFull: errHTTPWatches}
}

// Watcher is the client that asks for a watch.
type Watcher struct {
	Who    *rights.Login // Who.Name() is the user, or "" for a client that is no user of the tree
	OfConn int           // how many watches its connection has already; 0 over HTTP
}

// Admit decides whether a client may begin another watch, and counts the watch if so. Otherwise it
// returns the error for the client. Each watch over TCP or HTTP asks here, so this is the place
// for any limit on watches, such as one for each user. Release has to follow a nil result.
func (w *Watches) Admit(client Watcher) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case client.OfConn >= w.mostOfConn:
		return errConnWatches
	case w.open >= w.most:
		return w.errFull
	}
	w.open++
	return nil
}

// Release ends the count of a watch. who is the login for which Admit has counted the watch, even
// if the client has presented another secret since then.
func (w *Watches) Release(who *rights.Login) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open--
}

// Open returns how many watches are open.
func (w *Watches) Open() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.open
}
