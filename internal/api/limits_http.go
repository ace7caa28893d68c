package api

import (
	"cmp"
	"net/netip"
)

// place is the kind of slot that an HTTP request holds.
type place int

const (
	// none means that the request holds no slot. Its connection is pending: the node may close it to make
	// room.
	none place = iota

	// brief is for an API request that does not wait. LimitsConfig.Requests such slots are reserved, so
	// that a full node still renews sessions and grants free locks. Further brief requests count as
	// clients.
	brief

	// waiting is for a long poll or a stream, which counts towards the limits on clients and on watches.
	// The first LimitsConfig.Waits such requests may exceed these limits. Beyond the client limit, they
	// need one of the slots that are reserved for brief requests.
	waiting

	// reading is for an expensive read, from its wait for a Turn until the client has its answer. It counts as a
	// client, so that a burst of reads leaves the reserved slots to brief requests. Beyond the limits on clients,
	// such reads may take 1/readsShare of those slots, so that a full node still serves lists and the web UI.
	reading

	// monitor is for a health check, the metrics or a request of the web UI, and page is for the web UI's
	// stream. API requests cannot take these slots, so a full node can still be monitored.
	monitor
	page

	places // the number of kinds of slot
)

// readsShare is explained at the constant reading.
const readsShare = 4

// Request is an HTTP request that may hold a slot. Once it has been passed to a Limits, the caller must
// call EndRequest.
type Request struct {
	Conn Pending    // nil if another HTTP server owns the connection
	Host netip.Addr // the client's IP address

	// Holder pays for the request while it counts as a client. It may be nil.
	Holder *Holder

	place    place
	reserved int // the bytes that Holder has been charged
}

// BeginRequest gives a slot to an authenticated API request. The error matches ErrFull, and its text has
// the cause for the log.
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
	if l.held[brief] >= l.most.Requests {
		if err := l.reserveFor(r, HTTPBytes, clientShare); err != nil {
			return err
		}
	}
	l.move(r, brief)
	return nil
}

// BeginMonitoring gives a monitoring slot to a health check, a request for the metrics or a request of
// the web UI. It never refuses. If all monitoring slots are taken, the request runs without a slot, and
// its connection becomes the newest pending connection, which the node may close to make room.
func (l *Limits) BeginMonitoring(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.monitors() < l.most.Spare/2 {
		l.move(r, monitor)
	} else {
		l.move(r, none)
	}
}

// BeginRead gives a request a slot for an expensive read, unless it has a slot in which it may wait. The error is as
// for BeginRequest, and the request then keeps its previous slot.
func (l *Limits) BeginRead(r *Request) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.place == reading || r.place == waiting || r.place == page {
		return nil
	}

	l.count(r, -1) // do not count the request's current slot against it
	why := l.whyNoRequest()
	if why == "" && l.held[reading] >= max(1, l.most.Requests/readsShare) {
		why = cmp.Or(l.whyNoClient(), l.whyNotFrom(r.Host, l.hosts[r.Host].clients()))
	}
	l.count(r, 1)
	if why != "" {
		return l.refuse(ErrFull, why)
	}
	if err := l.reserveFor(r, HTTPBytes, clientShare); err != nil {
		return err
	}
	l.move(r, reading)
	return nil
}

// BeginWait gives a request a slot in which it may wait or send a stream, unless it has such a slot
// already. A monitoring request gets a slot for the web UI's streams if one is free. After an error,
// whose text has the cause for the log, the request keeps its previous slot. globs is the memory of the
// globs that the request watches.
func (l *Limits) BeginWait(r *Request, globs int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case r.place == waiting || r.place == page:
		return nil
	case r.place == monitor && l.held[page] < l.most.Pages:
		l.move(r, page)
		return nil
	}

	l.count(r, -1) // do not count the request's current slot against it
	why := l.whyNoRequest()
	if why == "" && l.held[waiting] >= l.most.Waits {
		why = cmp.Or(l.whyNoWatch(), l.whyNoClient(), l.whyNotFrom(r.Host, l.hosts[r.Host].clients()))
	}
	l.count(r, 1)
	if why != "" {
		return l.refuse(errHTTPWatches, why)
	}
	if err := l.reserveFor(r, HTTPBytes+globs, watchShare); err != nil {
		return err
	}
	l.move(r, waiting)
	return nil
}

// AdmitSharedWatch counts an additional watch in an HTTP stream that already has a slot. After a nil
// result, the caller must call ReleaseWatch, and release WatchBytes of h.
func (l *Limits) AdmitSharedWatch(h *Holder) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if why := l.whyNoWatch(); why != "" {
		return l.refuse(errHTTPWatches, why)
	}
	if why := h.reserve(WatchBytes, watchShare, 0); why != "" {
		return l.refuse(errMemory, why)
	}
	l.watches++
	return nil
}

// EndRequest frees the slot of a request, if it has one. Its connection is then pending again, so the
// node may close it to make room.
func (l *Limits) EndRequest(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.place != none {
		l.move(r, none)
		l.refillReserve()
		r.Holder.Release(r.reserved)
		r.reserved = 0
	}
}

// The methods below need the mutex.

// reserveFor raises the memory that is reserved for a request to bytes.
func (l *Limits) reserveFor(r *Request, bytes, share int) error {
	if why := r.Holder.reserve(bytes-r.reserved, share, 0); why != "" {
		return l.refuse(errMemory, why)
	}
	r.reserved = bytes
	return nil
}

func (l *Limits) httpClients() int {
	return l.held[waiting] + l.held[reading] + max(0, l.held[brief]-l.most.Requests)
}

func (l *Limits) monitors() int { return l.held[monitor] + l.held[page] }

// requestRoom returns how many more API requests may be in progress.
func (l *Limits) requestRoom() int {
	return l.most.Clients + l.most.Requests - l.tcp - l.held[waiting] - l.held[reading] - l.held[brief]
}

// whyNoRequest returns the limit that another API request would exceed, or "".
func (l *Limits) whyNoRequest() string {
	if l.requestRoom() > 0 {
		return ""
	}
	return l.whyNoClient()
}

// move transfers a request to another kind of slot, and updates the counters.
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

// count adds n to the counters for the kind of slot that r holds.
func (l *Limits) count(r *Request, n int) {
	switch r.place {
	case none:
		return
	case brief:
		l.addToHost(r.Host, hostUse{brief: n})
	case waiting, reading:
		l.addToHost(r.Host, hostUse{waiting: n})
	}
	l.held[r.place] += n
}
