package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// stagger is how long one address of a name may be silent before the next one is tried too.
const stagger = 300 * time.Millisecond

// Dial is [Resolver.Dial] with the Resolver of ctx. Without one, no address is remembered.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, end := Ensure(ctx)
	defer end()
	return Of(ctx).Dial(ctx, network, addr)
}

// Dial connects to host:port. If the lookup was late or has failed, an error wraps a *net.DNSError.
func (r *Resolver) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, isName := splitName(addr)
	if !isName {
		nc, err := r.system.Dial(ctx, network, addr)
		return nc, orTimeout(ctx, network, err)
	}

	q := r.openQuery(host)
	known := q.await(ctx)
	if len(known.ips) == 0 {
		return nil, &net.OpError{Op: "dial", Net: network, Err: known.err}
	}
	nc, err := raceAddrs(ctx, q, known.ips, func(ctx context.Context, ip string) (net.Conn, error) {
		rotationOf(ctx).noteDial(ip)
		return r.system.Dial(ctx, network, net.JoinHostPort(ip, port))
	})
	err = orTimeout(ctx, network, err)
	if failure := q.current().err; err != nil && failure != nil {
		err = fmt.Errorf("%w (dialed the last known address, because the lookup failed: %w)", err, failure)
	}
	return nc, err
}

type socketsKey struct{}

// WithSockets returns a context whose dials pass each of their sockets to see before they connect it. Only the
// Resolvers of [New] do so.
func WithSockets(ctx context.Context, see func(syscall.RawConn)) context.Context {
	return context.WithValue(ctx, socketsKey{}, see)
}

// showSocket is the ControlContext of a net.Dialer for WithSockets.
func showSocket(ctx context.Context, _, _ string, rc syscall.RawConn) error {
	if see, ok := ctx.Value(socketsKey{}).(func(syscall.RawConn)); ok {
		see(rc)
	}
	return nil
}

// orTimeout turns the error of a dial that wait.WithStepLimit has ended into a timeout. Package net
// reports it as a cancellation.
func orTimeout(ctx context.Context, network string, err error) error {
	if errors.Is(err, context.Canceled) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		timeout := &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		if op, ok := errors.AsType[*net.OpError](err); ok {
			timeout.Addr = op.Addr
		}
		return timeout
	}
	return err
}

// attempt is the outcome of dialing one address.
type attempt struct {
	conn net.Conn
	err  error
}

// raceAddrs returns the first connection to one of ips, or else the first error. If the lookup q
// finishes meanwhile, its addresses replace those that have not been tried.
func raceAddrs(
	ctx context.Context, q *query, ips []string, dial func(ctx context.Context, ip string) (net.Conn, error),
) (_ net.Conn, first error) {
	ctx, cancel := context.WithCancel(ctx)
	ended, open := make(chan attempt), 0
	defer func() {
		for cancel(); open > 0; open-- {
			if loser := <-ended; loser.err == nil {
				loser.conn.Close()
			}
		}
	}()

	var tried []string
	for answered := q.done; ; {
		if answered != nil && q.isDone() {
			answered, ips = nil, q.after.ips
		}
		var silent <-chan time.Time
		if ip := nextAddr(rotationOf(ctx).order(ips), tried); ip != "" {
			tried, silent = append(tried, ip), time.After(stagger)
			open++
			go func() {
				nc, err := dial(ctx, ip)
				ended <- attempt{nc, err}
			}()
		} else if open == 0 {
			return nil, cmp.Or(first, q.current().err)
		}

		select {
		case a := <-ended:
			if open--; a.err == nil {
				return a.conn, nil
			}
			first = cmp.Or(first, a.err)
		case <-answered:
		case <-silent:
		}
	}
}

// nextAddr returns an address that has not been tried, or "". It alternates between IPv4 and IPv6,
// since often one of them has no route.
func nextAddr(ips, tried []string) (next string) {
	for _, ip := range ips {
		switch {
		case slices.Contains(tried, ip):
		case len(tried) == 0 || isIPv4(ip) != isIPv4(tried[len(tried)-1]):
			return ip
		default:
			next = cmp.Or(next, ip)
		}
	}
	return next
}

func isIPv4(ip string) bool { return !strings.Contains(ip, ":") }

// ListenAddr replaces the name in an address by the IP address that net.Listen would choose. If r
// is nil, it leaves the lookup to package net.
func (r *Resolver) ListenAddr(ctx context.Context, addr string) (string, error) {
	host, port, isName := splitName(addr)
	if !isName || r == nil {
		return addr, nil
	}
	known := r.openQuery(host).await(ctx)
	if len(known.ips) == 0 {
		return "", known.err
	}
	return net.JoinHostPort(known.ips[max(slices.IndexFunc(known.ips, isIPv4), 0)], port), nil
}

// Listen listens for TCP at the result of ListenAddr.
func (r *Resolver) Listen(ctx context.Context, addr string) (net.Listener, error) {
	addr, err := r.ListenAddr(ctx, addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}
