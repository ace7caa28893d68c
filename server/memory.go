package server

import (
	"unsafe"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// This file charges the memory of a connection to its user's account in api.Ledger. The connection and its
// streams are reserved before they begin (admission.go, stream.go), proto.Conn reports its buffers, and
// reaper.go reports the old trees and values that wait for the client.

const (
	// throttledRequests is how many requests, other than streams, a connection may have outstanding while
	// its user's account is throttled.
	throttledRequests = 16

	// openRequestBytes is the memory of an outstanding request outside the table, such as its job.
	openRequestBytes = 256

	// largeGlob is the memory of a glob after which the reader checks its limits again.
	largeGlob = 4 << 10
)

// chargeTo makes a client's account pay for the connection. The node's own tools have no account.
func (c *conn) chargeTo(who *rights.Login) {
	if ledger := &c.srv.limits.Ledger; c.isTool() {
		ledger.Close(&c.memory)
	} else {
		ledger.Assign(&c.memory, api.OwnerOf(who.Name(), hostAddr(c.pc.RemoteAddr())))
	}
}

// isTool reports whether the client is one of the node's own tools, such as its journal. Only the reader may
// call it.
func (c *conn) isTool() bool {
	return c.live == &c.srv.private || c.savesTree.Load() && c.who.User().IsAdmin()
}

// compileGlob compiles the path of the current request, which has index i, and counts the result's memory.
func (c *conn) compileGlob(i int32) (store.Glob, error) {
	g, err := store.CompileGlob(string(c.call.Path))
	if err != nil {
		return g, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.setKept(i, c.frameBytes+g.Size())
	c.endsBatch = g.Size() > largeGlob
	return g, nil
}

func (c *conn) chargeRequests() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.chargeRequestsLocked()
}

// chargeRequestsLocked records the memory of the outstanding requests, and of what is kept for later ones.
func (c *conn) chargeRequestsLocked() {
	t := &c.requests
	bytes := len(t.all)*int(unsafe.Sizeof(request{})) + (t.used-c.streams)*openRequestBytes + t.kept + t.bytes
	for _, b := range c.batches {
		bytes += cap(b.reads)*int(unsafe.Sizeof(read{})) + cap(b.paths)
	}
	c.memory.SetBuffer(api.Requests, bytes)
}

// isThrottledLocked reports whether the connection must not be read, because its user is short of memory. As
// under congestion, one large request does not delay a renewal behind it.
func (c *conn) isThrottledLocked() bool {
	open := c.requests.used - c.streams
	isLarge := open >= congestedRequests && c.requests.bytes+c.requests.kept >= congestedWriting
	return (open >= throttledRequests || isLarge) && c.memory.IsThrottled()
}

// rechargeBuffers records the present size of the connection's buffers, which may have shrunk since the
// last request. If idle buffers take too much memory, it first drops the unused ones. It returns the size of the
// network's buffers.
func (c *conn) rechargeBuffers() (network int) {
	trims := !c.memory.MayKeepIdle()
	network = c.pc.Buffers(trims)
	c.memory.SetBuffer(api.Network, network)

	c.mu.Lock()
	defer c.mu.Unlock()
	if trims {
		c.batches = nil
		c.requests.shrink()
	}
	c.chargeRequestsLocked()
	c.signalRoomLocked() // other connections may have ended the throttling
	return network
}

// trimIdleRequests drops what a connection without open requests keeps for later ones, if idle buffers take too
// much memory.
func (c *conn) trimIdleRequests() {
	if c.memory.MayKeepIdle() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.requests.used == c.streams {
		c.batches = nil
		c.requests.shrink()
		c.chargeRequestsLocked()
	}
}

// keepView records that a read keeps a view in memory, until dropView.
func (c *conn) keepView(rd *read, v store.View) { c.memory.Keep(rd, c.cfg.Store.KeptByView(v)) }

func (c *conn) dropView(rd *read) { c.memory.Keep(rd, store.Kept{}) }
