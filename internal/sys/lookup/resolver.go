// Package lookup dials host names, so that a slow or dead name server stops as little as possible.
//
//  1. A lookup has its own timeout. It outlasts the dial that began it, and its answer serves the next
//     one. The first lookup of a name also pauses the caller's [wait.WithStepLimit].
//  2. Each dial asks the system again, or joins the open lookup, so it finds a changed address.
//  3. While that lookup is late, or after it has failed, the dial uses the last known addresses. Callers
//     still verify the name with TLS.
//  4. "No such host" is an answer, and removes the addresses, since another machine may get them.
//
// A context carries one [Resolver] to all parts of a program.
package lookup

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

const (
	// Limit is the timeout of a lookup. The system usually waits 5 s for each dead name server and search
	// domain.
	Limit = time.Minute
	// Late is how long a dial waits for a lookup before it uses the last known addresses.
	Late = 200 * time.Millisecond

	maxAge   = 30 * time.Second // an older answer is stale; this is a typical DNS TTL
	maxNames = 4096             // the cache's size; a further name evicts an arbitrary one
)

// System is the machine's resolver and network. Tests have their own.
type System struct {
	LookupHost func(ctx context.Context, host string) (ips []string, err error)
	Dial       func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Resolver remembers the addresses of names. Any goroutine may use it.
type Resolver struct {
	system System
	life   context.Context

	mu     sync.Mutex
	latest map[string]*query // the latest lookup of each host name
}

// result is what is known about a name. It is zero before the end of the first lookup.
type result struct {
	ips []string  // the addresses in the latest answer
	at  time.Time // when the latest answer arrived
	err error     // the error of the latest lookup, or nil
}

// query is one lookup.
type query struct {
	host   string
	begun  time.Time
	before result
	done   chan struct{}
	after  result // set before done is closed
}

// New returns a Resolver for this machine. Its lookups are cancelled when the context life ends.
func New(life context.Context) *Resolver {
	dialer := &net.Dialer{ControlContext: showSocket}
	return System{net.DefaultResolver.LookupHost, dialer.DialContext}.NewResolver(life)
}

// NewResolver returns a Resolver that looks up names and dials through s. Its lookups are cancelled when
// the context life ends.
func (s System) NewResolver(life context.Context) *Resolver {
	return &Resolver{system: s, life: life, latest: make(map[string]*query)}
}

type key struct{}

// With returns a context that carries r, which may be nil.
func With(ctx context.Context, r *Resolver) context.Context { return context.WithValue(ctx, key{}, r) }

// Of returns the Resolver in a context, or nil.
func Of(ctx context.Context) *Resolver {
	r, _ := ctx.Value(key{}).(*Resolver)
	return r
}

// Ensure adds a Resolver to a context that has none. The new Resolver works until the call of end, also
// after ctx has ended, because a program still dials while it shuts down.
func Ensure(ctx context.Context) (_ context.Context, end context.CancelFunc) {
	if Of(ctx) != nil {
		return ctx, func() {}
	}
	life, end := context.WithCancel(context.Background())
	return With(ctx, New(life)), end
}

// Prefetch looks up the host of an address in the background, so that a later dial does not depend
// on a name server. It does nothing if r is nil.
func (r *Resolver) Prefetch(addr string) {
	if host, _, ok := splitName(addr); ok && r != nil {
		r.openQuery(host)
	}
}

// Failure returns the error of the latest finished lookup for an address, or one that says that its
// first lookup is late. Otherwise it returns nil, also if r is nil.
func (r *Resolver) Failure(addr string) error {
	host, _, ok := splitName(addr)
	if !ok || r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch q := r.latest[host]; {
	case q == nil:
		return nil
	case q.isDone():
		return q.after.err
	case q.isFirst() && time.Since(q.begun) >= Late:
		return q.current().err
	default:
		return q.before.err
	}
}

// IsStale reports whether the next dial of addr may use an address that no name server has confirmed
// lately. r may be nil.
func (r *Resolver) IsStale(addr string) bool {
	host, _, ok := splitName(addr)
	if !ok || r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var known result
	if q := r.latest[host]; q != nil {
		known = q.current()
	}
	return len(known.ips) > 0 && time.Since(known.at) > maxAge
}

// IsNotFound reports whether a name server has answered that a name has no address.
func IsNotFound(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// splitName splits an address, and reports whether its host needs a lookup.
func splitName(addr string) (host, port string, isName bool) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return "", "", false
	}
	_, err = netip.ParseAddr(host)
	return host, port, err != nil
}

// openQuery returns the lookup of host that is in progress. It begins one if there is none.
func (r *Resolver) openQuery(host string) *query {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := &query{host: host, begun: time.Now(), done: make(chan struct{})}
	switch latest := r.latest[host]; {
	case latest != nil && !latest.isDone():
		return latest
	case latest != nil:
		q.before = latest.after
	case len(r.latest) >= maxNames:
		for other := range r.latest {
			delete(r.latest, other)
			break
		}
	}
	r.latest[host] = q
	go r.runQuery(q)
	return q
}

func (r *Resolver) runQuery(q *query) {
	defer close(q.done)
	ctx, cancel := context.WithTimeout(r.life, Limit)
	defer cancel()
	ips, err := r.system.LookupHost(ctx, q.host)
	at := time.Now()
	switch {
	case err == nil && len(ips) == 0:
		err = &net.DNSError{Err: "no such host", Name: q.host, IsNotFound: true}
	case err != nil && !IsNotFound(err):
		ips, at = q.before.ips, q.before.at
	}
	q.after = result{ips, at, err}
}

func (q *query) isFirst() bool { return q.before.ips == nil && q.before.err == nil }

func (q *query) isDone() bool {
	select {
	case <-q.done:
		return true
	default:
		return false
	}
}

// current returns what is known about the name now. While the lookup is in progress, it returns the
// previous addresses and a timeout error.
func (q *query) current() result {
	if q.isDone() {
		return q.after
	}
	known := q.before
	known.err = &net.DNSError{Err: "no name server has answered yet", Name: q.host, IsTimeout: true}
	return known
}

// await waits until the lookup or ctx has ended, and returns what is known about the name. If an earlier
// lookup has found addresses, it waits only until this lookup has run for the time Late.
func (q *query) await(ctx context.Context) result {
	var late <-chan time.Time
	if len(q.before.ips) > 0 {
		late = time.After(Late - time.Since(q.begun))
	} else if q.isFirst() {
		// Only the first lookup pauses the caller's timeout, so a name that keeps failing delays callers
		// no longer than a dead machine does.
		defer wait.PauseSteps(ctx)()
	}
	select {
	case <-q.done:
	case <-late:
	case <-ctx.Done():
	}
	return q.current()
}
