package api

import (
	"cmp"
	"net/netip"
)

// place is what an HTTP request holds.
type place int

const (
	// none: the connection is pending.
	none place = iota

	// brief is for a request of a program that does not wait. There are LimitsConfig.Requests of
	// them, so that a full node still renews sessions, and gives out free locks. Further ones count
	// as clients.
	brief

	// waiting counts as a client and as a watch. There are always LimitsConfig.Waits of them. Those
	// beyond the limit for clients are taken from the brief ones.
	waiting

	// monitor is for a health check, the metrics or a part of the page, and page for its stream. No
	// request of a program can take these, so a full node can still be monitored.
	monitor
	page

	places // how many kinds there are
)

// Request is an HTTP request that may hold a place. EndRequest has to follow its first use.
type Request struct {
	Conn Pending    // its connection; nil if that belongs to another server
	Host netip.Addr // its sender

	place place
}

// BeginRequest gives a place to the request of a program that has shown its secret. The error
// matches ErrFull, and its text has the cause for the log.
func (l *Limits) BeginRequest(r *Request) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	why := l.whyNoRequest()
	if use := l.hosts[r.Host]; why == "" && l.held[brief] >= l.most.Requests {
		why = l.whyNotFrom(r.Host, use.clients()+use.brief)
	}
	if why != "" {
		return l.refuse(ErrFull, why)
	}
	l.move(r, brief)
	return nil
}

// BeginMonitoring is BeginRequest for a health check, the metrics or a part of the page. It refuses
// none. If all their places are taken, the connection stays pending, as the newest one.
func (l *Limits) BeginMonitoring(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.monitors() < l.most.Spare/2 {
		l.move(r, monitor)
	} else {
		l.move(r, none)
	}
}

// BeginWait lets a request wait, or send a stream. It does nothing for one that may already. A
// monitor gets a place for pages if there is one. After an error, whose text has the cause for the
// log, the request keeps the place that it had.
func (l *Limits) BeginWait(r *Request) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case r.place == waiting || r.place == page:
		return nil
	case r.place == monitor && l.held[page] < l.most.Pages:
		l.move(r, page)
		return nil
	}

	l.count(r, -1) // the request must not be in its own way
	why := l.whyNoRequest()
	if why == "" && l.held[waiting] >= l.most.Waits {
		why = cmp.Or(l.whyNoWatch(), l.whyNoClient(), l.whyNotFrom(r.Host, l.hosts[r.Host].clients()))
	}
	l.count(r, 1)
	if why != "" {
		return l.refuse(errHTTPWatches, why)
	}
	l.move(r, waiting)
	return nil
}

// AdmitSharedWatch counts a further watch of a request that waits. ReleaseWatch has to follow a nil
// result.
func (l *Limits) AdmitSharedWatch() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if why := l.whyNoWatch(); why != "" {
		return l.refuse(errHTTPWatches, why)
	}
	l.watches++
	return nil
}

// EndRequest frees the place of a request, if it has one. Its connection is pending again.
func (l *Limits) EndRequest(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.place != none {
		l.move(r, none)
		l.refillReserve()
	}
}

// The methods below need the mutex.

func (l *Limits) httpClients() int { return l.held[waiting] + max(0, l.held[brief]-l.most.Requests) }

func (l *Limits) monitors() int { return l.held[monitor] + l.held[page] }

// requestRoom returns how many more requests of programs may be in progress.
func (l *Limits) requestRoom() int {
	return l.most.Clients + l.most.Requests - l.tcp - l.held[waiting] - l.held[brief]
}

// whyNoRequest is whyNoClient for a request.
func (l *Limits) whyNoRequest() string {
	if l.requestRoom() > 0 {
		return ""
	}
	return l.whyNoClient()
}

// move gives a request another place.
func (l *Limits) move(r *Request, to place) {
	l.count(r, -1)
	r.place = to
	l.count(r, 1)
	if r.Conn != nil {
		if l.pending[HTTP].Remove(r.Conn); to == none {
			l.keepPending(HTTP, r.Conn)
		}
	}
}

// count adds n to the counts that the place of a request belongs to.
func (l *Limits) count(r *Request, n int) {
	switch r.place {
	case none:
		return
	case brief:
		l.addToHost(r.Host, hostUse{brief: n})
	case waiting:
		l.addToHost(r.Host, hostUse{waiting: n})
	}
	l.held[r.place] += n
}
