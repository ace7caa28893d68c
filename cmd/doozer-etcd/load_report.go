package main

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/api/load"
)

// This file reports the load of etcd's clients to the node that has started this program.

// loadReport returns the current load of this gateway's clients, for the node that started it.
func (s *server) loadReport() load.Report {
	return load.Report{
		Rows:        load.Trim(slices.Concat(s.port.load.Rows(load.Etcd), s.holders.rows(), s.writes.rows())),
		Relays:      s.opt.parent.relays.open(),
		LeasePrefix: s.keys.Dir.SessionPrefix(),
	}
}

// maxHeld limits how many leases leaseHolders tracks. Further leases are not attributed to any client.
const maxHeld = 20_000

// leaseHolder is the client that last created or renewed a lease through this gateway.
type leaseHolder struct {
	user string
	host netip.Addr
}

type heldLease struct {
	leaseHolder
	ends int64 // when the lease expires, in Unix seconds
}

// leaseHolders tracks which client holds each lease, for the load report. The cluster cannot tell, since
// it sees only the gateway. A nil *leaseHolders records nothing.
type leaseHolders struct {
	mu   sync.Mutex
	byID map[int64]heldLease
}

// note records that a lease lives for ttl more seconds, or has ended if ttl is 0. It ignores a new lease
// if maxHeld leases are tracked already.
func (h *leaseHolders) note(id int64, holder leaseHolder, ttl int64) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.byID, id)
	if ttl > 0 && len(h.byID) < maxHeld {
		h.byID[id] = heldLease{holder, time.Now().Unix() + ttl}
	}
}

// rows drops expired leases, and returns a row of the load report for each holder, with its leases
// counted as sessions.
func (h *leaseHolders) rows() (rows []load.Row) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, held := time.Now().Unix(), make(map[leaseHolder]int64)
	for id, lease := range h.byID {
		if lease.ends < now {
			delete(h.byID, id)
		} else {
			held[lease.leaseHolder]++
		}
	}
	for holder, n := range held {
		rows = append(rows,
			load.Row{User: holder.user, Addr: holder.host.String(), Ports: []string{load.Etcd}, Sessions: n})
	}
	return rows
}

// relays tracks the gateway's own connections to the cluster, for the load report. It cannot wrap them
// to notice a Close, because the Doozer client uses their file descriptors directly.
type relays struct {
	mu    sync.Mutex
	conns map[netip.AddrPort]syscall.RawConn // keyed by the connection's local address
}

func (r *relays) add(conn *net.TCPConn) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return // the connection is already closed
	}
	from, _ := netip.ParseAddrPort(conn.LocalAddr().String())
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns == nil {
		r.conns = make(map[netip.AddrPort]syscall.RawConn)
	}
	r.dropClosed()
	r.conns[from] = raw
}

func (r *relays) dropClosed() {
	maps.DeleteFunc(r.conns, func(_ netip.AddrPort, raw syscall.RawConn) bool {
		return raw.Control(func(uintptr) {}) != nil
	})
}

// open returns the local addresses of the connections that are open.
func (r *relays) open() (addrs []netip.AddrPort) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropClosed()
	for addr := range r.conns {
		addrs = append(addrs, addr)
	}
	return addrs
}
