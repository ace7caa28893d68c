package main

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/load"
)

// This file reports the load of etcd's clients to the node that has started this program.

// loadReport returns the present report of a child.
func (s *server) loadReport() load.Report {
	return load.Report{
		Rows:        load.Trim(slices.Concat(s.port.load.Rows(load.Etcd), s.holders.rows(), s.writes.rows())),
		Relays:      s.opt.parent.relays.open(),
		LeasePrefix: s.keys.Dir.SessionPrefix(),
	}
}

// maxHeld limits the leases whose holders are known. Further ones count for no client.
const maxHeld = 20_000

// leaseHolder is the client that has last granted or renewed a lease here.
type leaseHolder struct {
	user string
	host netip.Addr
}

type heldLease struct {
	leaseHolder
	ends int64 // in seconds since 1970
}

// leaseHolders knows the holders of leases. The cluster does not: for it, this program holds all.
// A nil leaseHolders notes nothing.
type leaseHolders struct {
	mu   sync.Mutex
	byID map[int64]heldLease
}

// note notes that a lease lives for ttl more seconds, or has ended if ttl is 0.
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

// rows forgets the leases that have ended, and counts the others as the sessions of their holders.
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

// relays are the connections of this program to the cluster. They are not wrapped, because the
// client uses their file descriptors.
type relays struct {
	mu    sync.Mutex
	conns map[netip.AddrPort]syscall.RawConn // by their local addresses
}

func (r *relays) add(conn *net.TCPConn) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return // it is closed already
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
