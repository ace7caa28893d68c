package memnet

import (
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// Host is a machine with one IP address.
type Host struct {
	network   *Network
	ip        string
	listeners map[string]*listener // by their ports
	processes map[*Process]bool    // that are not killed
	off       bool
	delay     time.Duration // that is added to the way of each packet from or to this host
	ahead     atomic.Int64  // how far its wall clock is ahead, in nanoseconds
	gain      int64         // by how many percent its monotonic clock is too fast

	inbound, outbound link
}

func newHost(n *Network, ip string) *Host {
	return &Host{network: n, ip: ip, listeners: make(map[string]*listener), processes: make(map[*Process]bool)}
}

// AddHost adds a host that has power.
func (n *Network) AddHost(ip string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.init()
	n.hosts[ip] = newHost(n, ip)
	return n.hosts[ip]
}

// Clock returns how far the host's wall clock is ahead of time.Now.
func (h *Host) Clock() time.Duration { return time.Duration(h.ahead.Load()) }

// SetClock sets the host's wall clock ahead of time.Now, or behind it for a negative value.
func (h *Host) SetClock(ahead time.Duration) { h.ahead.Store(int64(ahead)) }

// SetClockRate sets how fast the monotonic clock runs, in percent, for the processes that start
// from now on. It does not affect their timers.
func (h *Host) SetClockRate(percent int64) { h.network.change(func() { h.gain = percent - 100 }) }

// SetDelay makes all packets between this host and others take longer.
func (h *Host) SetDelay(d time.Duration) { h.network.change(func() { h.delay = d }) }

// keepalive is how long the other end of a connection takes to learn that a host has forgotten it,
// if that end sends nothing. It is the default of package net.
const keepalive = 15 * time.Second

// PowerOff kills all processes of the host. Other hosts receive nothing that tells them so.
func (h *Host) PowerOff() {
	h.network.change(func() {
		h.off = true
		for c := range h.network.conns {
			if c.out.from.host == h {
				c.out.dropHeld()
				c.out.forgotten = true
			}
		}
		for p := range h.processes {
			p.kill()
		}
	})
}

// PowerOn lets the host answer again. It resets the connections from before.
func (h *Host) PowerOn() { h.network.change(func() { h.off = false }) }

// Process is a program on a host. Its goroutines are not the network's business: a pause or a kill
// acts on its connections alone.
type Process struct {
	host           *Host
	gain           int64 // as that of its host when it started
	paused, killed bool
}

var errKilled = errors.New("the process was killed")

// Start returns a new process.
func (h *Host) Start() *Process {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	p := &Process{host: h, gain: h.gain}
	h.processes[p] = true
	return p
}

// WallTime implements netenv.Env.
func (p *Process) WallTime() time.Time { return time.Now().Add(time.Duration(p.host.ahead.Load())) }

// ClockRate implements netenv.Env.
func (p *Process) ClockRate() int64 { return 100 + p.gain }

// SetPaused begins or ends a pause. During a pause the process receives nothing, and what it sends
// waits. Its host still accepts connections for it.
func (p *Process) SetPaused(paused bool) { p.host.network.change(func() { p.paused = paused }) }

// Kill closes the listeners and connections of the process, and lets it open no others. What it
// has sent during a pause is lost.
func (p *Process) Kill() { p.host.network.change(p.kill) }

func (p *Process) kill() {
	for c := range p.host.network.conns {
		if c.out.from == p {
			c.out.dropPaused()
		}
	}
	p.killed, p.paused = true, false
	delete(p.host.processes, p)
	for _, l := range p.host.listeners {
		if l.owner == p {
			l.close()
		}
	}
	for c := range p.host.network.conns {
		if c.out.from == p {
			c.close()
		}
	}
}

// Pipe returns the two ends of a connection to another process of the same host, as a socket pair
// does.
func (p *Process) Pipe(other *Process) (mine, theirs net.Conn, err error) {
	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.killed || other.killed {
		return nil, nil, errKilled
	}
	mine, theirs = newPair(p, other, "pipe", "pipe")
	return mine, theirs, nil
}
