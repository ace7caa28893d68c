package api

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/sys/bounded"
	"github.com/ha/doozer/proto"
)

// localReserve is how many TCP clients are admitted beyond the limit, so that an administrator can still
// connect to a full node. A client's Standing says how many of these slots it may use.
const localReserve = 16

// Standing is a client's priority at a full node: the number of the localReserve extra slots that the
// client may use.
type Standing int

// These are the standings, from the lowest to the highest. Ordinary applications can also have the
// secret, or run on a node's machine. Each standing may therefore use only the reserved slots up to its
// value, which leaves the rest to the higher standings.
const (
	Ordinary  Standing = 0
	HasSecret Standing = localReserve / 2 // the client has the cluster's read-write secret
	// AtPeer is for a client on another node's machine, such as the checks of a rolling restart.
	AtPeer Standing = localReserve * 3 / 4
	Local  Standing = localReserve // the client is on the node's own machine
)

// HTTPWatches is how many HTTP requests may wait even if the node has reached its limit on watches or
// clients. Each of them still needs a free slot for an HTTP request.
const HTTPWatches = 256

// The errors for a watch that is refused, in addition to ErrFull.
var (
	errConnWatches = &Problem{proto.Response_OTHER, "too many streams", http.StatusBadRequest}
	errHTTPWatches = errors.New("too many streams are open; close some, or ask another node")
)

// Port is one of the two ports at which a node serves clients.
type Port int

// The ports.
const (
	TCP Port = iota
	HTTP
)

// The default limits of a node. doc/dev/bench-appendix.md has the memory of an idle connection.
const (
	DefaultMaxClients = 50_000
	DefaultMaxWatches = 200_000
	DefaultStrangers  = 1024
	// DefaultMemory has room for the default numbers of clients and watches.
	DefaultMemory = min(4<<30, math.MaxInt)

	defaultBuffers     = 512 << 20
	defaultConnWatches = 1024
)

// LimitsConfig has the sizes of a Limits, from the flags of doozerd to the ports.
type LimitsConfig struct {
	// These limits apply to TCP and HTTP together.
	Clients     int // the limit on all clients: -max-clients
	HostClients int // the limit on clients per IP address: -max-clients-host
	Watches     int // the limit on all watches: -max-watches
	Memory      int // the bytes that clients may make the node keep: see limits_memory.go
	// Buffers limits the bytes of incomplete requests longer than 64 KiB. Beyond it, slow clients are
	// disconnected.
	Buffers int

	// These limits apply only to TCP.
	ConnWatches int // watches on one connection
	// Strangers is how many pending connections, which are not yet admitted as clients, are allowed in
	// addition to the free client slots.
	Strangers int

	// These slots are only for HTTP, in addition to the shared slots above.
	Requests int // slots reserved for API requests in progress
	Waits    int // how many of Requests may be long polls or streams
	// Spare is the number of HTTP connections that API requests cannot take. Half of these connections
	// are reserved for monitoring: health checks, metrics and the web UI.
	Spare int
	Pages int // how many monitoring slots the web UI's streams may take
}

// WithDefaults returns the sizes with the default of a node for each that is zero.
func (most LimitsConfig) WithDefaults() LimitsConfig {
	files := OpenFiles()
	return LimitsConfig{
		Clients:     cmp.Or(most.Clients, DefaultMaxClients),
		HostClients: cmp.Or(most.HostClients, math.MaxInt),
		Watches:     cmp.Or(most.Watches, DefaultMaxWatches),
		Memory:      cmp.Or(most.Memory, DefaultMemory),
		Buffers:     cmp.Or(most.Buffers, defaultBuffers),
		ConnWatches: cmp.Or(most.ConnWatches, defaultConnWatches),
		Strangers:   cmp.Or(most.Strangers, DefaultStrangers),
		Requests:    cmp.Or(most.Requests, PageFiles(files)),
		Waits:       cmp.Or(most.Waits, HTTPWatches),
		Spare:       cmp.Or(most.Spare, SpareFiles(files)),
		Pages:       cmp.Or(most.Pages, SpareFiles(files)/4),
	}
}

// Limits decides which connections, clients and watches a node accepts, over TCP and HTTP together.
//
// A client is a connection that the node has to keep: a TCP connection after its first request, or an
// HTTP connection while its request waits. If reads need a secret, a connection counts as a client only
// with the right secret. A watch is any request that can wait for long: also a read of a future or old
// revision, a delayed renewal of a session, or a wait for a lock. The packages server and web call these
// streams.
//
// All other connections are pending, and are closed when their slots are needed: see limits_pending.go.
// limits_http.go has the slots that are only for HTTP. A client or a watch needs memory as well as a slot:
// see limits_memory.go.
//
// doozer-etcd serves all watches of a user from one watch of the cluster, so they are not counted here.
// It has a Limits of its own.
//
// The methods may be called from any goroutine.
type Limits struct {
	HandOver HandOver               // moves the clients to other nodes at shutdown
	Balancer balance.Balancer       // spreads TCP and HTTP clients over the members
	Bulk     proto.ReadBufferBudget // the memory for large requests
	Ledger   Ledger                 // the memory that each user's clients make the node keep

	Followers followers.Registry // the watches at both ports, and the reports of their mirrors

	most LimitsConfig

	mu      sync.Mutex
	tcp     int // TCP clients in ordinary slots; tcp <= most.Clients
	local   int // TCP clients in the extra slots of localReserve
	watches int // TCP watches, plus those from AdmitSharedWatch
	held    [places]int
	hosts   map[netip.Addr]hostUse
	pending [2]bounded.Set[Pending] // pending connections, indexed by Port

	refused   int64
	refusedAt time.Time
}

// hostUse counts the TCP clients, waiting HTTP requests and brief HTTP requests from one IP address.
type hostUse struct{ tcp, waiting, brief int }

func (u hostUse) clients() int { return u.tcp + u.waiting }

// NewLimits returns the Limits of a node without clients.
func NewLimits(most LimitsConfig) *Limits {
	memory := min(int64(cmp.Or(most.Memory, DefaultMemory)), math.MaxInt64/2) // so that no sum overflows
	return &Limits{
		Bulk:   proto.ReadBufferBudget{Most: most.Buffers},
		Ledger: Ledger{most: memory, accounts: make(map[Owner]*account), reads: allReads{maxBuilds: defaultMaxBuilds()}},
		most:   most,
		hosts:  make(map[netip.Addr]hostUse),
	}
}

// Most returns the sizes of the limits.
func (l *Limits) Most() LimitsConfig { return l.most }

// AdmitClient makes a pending TCP connection a client. The error matches ErrFull, and its text has the
// cause for the log. After a nil result, the caller must call ReleaseClient.
func (l *Limits) AdmitClient(c Pending, host netip.Addr, standing Standing) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	count, fromHost := &l.tcp, l.hosts[host].clients()
	if why := l.whyNoClient(); why != "" {
		if l.local >= int(standing) {
			return l.refuse(ErrFull, why)
		}
		count = &l.local
	}
	if tcp := l.hosts[host].tcp; tcp < int(standing) {
		// Do not count this address's HTTP requests, so that an HTTP proxy cannot lock out an
		// administrator on the same machine.
		fromHost = tcp
	}
	if why := l.whyNotFrom(host, fromHost); why != "" {
		return l.refuse(ErrFull, why)
	}

	l.pending[TCP].Remove(c)
	*count++
	l.addToHost(host, hostUse{tcp: 1})
	return nil
}

// ReleaseClient frees the slot of a TCP client that AdmitClient has admitted.
func (l *Limits) ReleaseClient(host netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.local > 0 {
		l.local--
	} else {
		l.tcp--
	}
	l.addToHost(host, hostUse{tcp: -1})
}

// refillReserve moves clients from localReserve to ordinary slots that have become free.
func (l *Limits) refillReserve() {
	n := min(l.local, max(0, l.most.Clients-l.tcp-l.httpClients()))
	l.tcp, l.local = l.tcp+n, l.local-n
}

// Watcher is the TCP client that asks for a watch.
type Watcher struct {
	OfConn int // how many watches its connection has already

	// IsVital exempts the request from the node's total limit on watches, so that other clients cannot
	// keep it out. It is set for the node's tools, such as its journal, and for renewals of sessions.
	IsVital bool
}

// AdmitWatch decides whether a TCP client may begin another watch, and counts the watch if so. The error
// matches ErrFull if another node may have room. After a nil result, the caller must call ReleaseWatch.
func (l *Limits) AdmitWatch(client Watcher) error {
	if client.OfConn >= l.most.ConnWatches {
		return errConnWatches
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if why := l.whyNoWatch(); why != "" && !client.IsVital {
		return l.refuse(ErrFull, why)
	}
	l.watches++
	return nil
}

// ReleaseWatch frees the slot of a watch that AdmitWatch or AdmitSharedWatch has admitted.
func (l *Limits) ReleaseWatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watches--
}

// Usage is the state of a Limits.
type Usage struct {
	Clients, Watches int    // totals over TCP and HTTP
	Pending          [2]int // pending connections, indexed by Port

	HTTPStreams    int // waiting HTTP requests, plus streams of the web UI
	MaxHTTPStreams int // the limit on HTTPStreams while there is no TCP client
	MaxHTTPConns   int // the limit on HTTP connections while there is no TCP client

	Refused   int64     // clients, watches and requests that were refused since the start
	RefusedAt time.Time // the time of the latest refusal
}

// Usage returns the present state.
func (l *Limits) Usage() Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Usage{
		Clients:        l.clients(),
		Watches:        l.watches + l.held[waiting],
		Pending:        [2]int{l.pending[TCP].Size(), l.pending[HTTP].Size()},
		HTTPStreams:    l.held[waiting] + l.held[page],
		MaxHTTPStreams: max(l.most.Waits, min(l.most.Clients, l.most.Watches)) + l.most.Pages,
		MaxHTTPConns:   l.most.Clients + l.most.Requests + l.most.Spare,
		Refused:        l.refused,
		RefusedAt:      l.refusedAt,
	}
}

// The methods below need the mutex.

func (l *Limits) clients() int { return l.tcp + l.local + l.httpClients() }

// whyNoClient returns the limit that another client would exceed, or "".
func (l *Limits) whyNoClient() string {
	if n := l.clients(); n >= l.most.Clients {
		return fmt.Sprintf("%d clients (-max-clients, ulimit -n)", n)
	}
	return ""
}

// whyNotFrom returns the limit that another client from host would exceed, or "". n is the number of
// slots that host holds.
func (l *Limits) whyNotFrom(host netip.Addr, n int) string {
	if n >= l.most.HostClients {
		return fmt.Sprintf("%d clients of %v (-max-clients-host)", n, host)
	}
	return ""
}

// whyNoWatch returns the limit that another watch would exceed, or "".
func (l *Limits) whyNoWatch() string {
	if n := l.watches + l.held[waiting]; n >= l.most.Watches {
		return fmt.Sprintf("%d watches (-max-watches)", n)
	}
	return ""
}

func (l *Limits) addToHost(host netip.Addr, more hostUse) {
	use := l.hosts[host]
	use.tcp += more.tcp
	use.waiting += more.waiting
	use.brief += more.brief
	if use == (hostUse{}) {
		delete(l.hosts, host)
	} else {
		l.hosts[host] = use
	}
}

// refuse counts a refusal, and returns its error.
func (l *Limits) refuse(answer error, why string) error {
	l.refused++
	l.refusedAt = time.Now()
	return &refusal{answer, why}
}

// refusal is an error whose text is for the log. The client gets only the error in the field answer,
// since the counts in why describe other clients.
type refusal struct {
	answer error
	why    string
}

func (r *refusal) Error() string { return proto.DetailNodeFull + ": " + r.why }
func (r *refusal) Unwrap() error { return r.answer }
