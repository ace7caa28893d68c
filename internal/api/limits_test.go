package api

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

var hostA, hostB = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")

// smallLimits returns limits with few places, after a change of their sizes.
func smallLimits(change func(*LimitsConfig)) *Limits {
	most := LimitsConfig{Clients: 10, HostClients: 99, Watches: 99, Buffers: 100, ConnWatches: 5, Strangers: 3,
		Requests: 6, Waits: 2, Spare: 4, Pages: 1}
	if change != nil {
		change(&most)
	}
	return NewLimits(most)
}

type fakeConn struct{ evicted bool }

func (c *fakeConn) Evict() { c.evicted = true }

// admitted returns how often a call succeeds before it fails.
func admitted(ask func() error) (n int) {
	for n < 1000 && ask() == nil {
		n++
	}
	return n
}

func (l *Limits) fillTCP(host netip.Addr, standing Standing) int {
	return admitted(func() error { return l.AdmitClient(nil, host, standing) })
}

func (l *Limits) fillBrief(host netip.Addr) int {
	return admitted(func() error { return l.BeginRequest(&Request{Host: host}) })
}

// fillWaits begins requests that wait, until one is refused.
func (l *Limits) fillWaits(host netip.Addr) (waits []*Request) {
	for len(waits) < 1000 {
		r := &Request{Host: host}
		if l.BeginRequest(r) != nil || l.BeginWait(r, 0) != nil {
			l.EndRequest(r)
			break
		}
		waits = append(waits, r)
	}
	return waits
}

// A client at the limit of its connection gets that error even if the node is full, too. So it does
// not try other nodes in vain.
func TestWatchLimitsOverTCP(t *testing.T) {
	l := smallLimits(func(most *LimitsConfig) { most.Watches = 2 })
	assert.Equal(t, 2, admitted(func() error { return l.AdmitWatch(Watcher{}) }))
	err := l.AdmitWatch(Watcher{})
	assert.T(t, errors.Is(err, ErrFull), err)
	assert.Equal(t, "node full: 2 watches (-max-watches)", err.Error())
	assert.Equal(t, "node full", ProblemOf(err).Detail)
	assert.Equal(t, Problem{proto.Response_OTHER, "too many streams", http.StatusBadRequest},
		ProblemOf(l.AdmitWatch(Watcher{OfConn: 5})))
	assert.Equal(t, 2, l.Usage().Watches, "refused watches must not count")
	assert.Equal(t, int64(2), l.Usage().Refused)

	l.ReleaseWatch()
	assert.Equal(t, nil, l.AdmitWatch(Watcher{}))
	assert.Equal(t, nil, l.AdmitWatch(Watcher{IsVital: true}))
}

func TestLimitsCountBothPorts(t *testing.T) {
	l := smallLimits(nil)
	assert.Equal(t, nil, l.AdmitClient(nil, hostA, Ordinary))
	waits := l.fillWaits(hostA)
	assert.Equal(t, 9, len(waits))
	assert.Equal(t, 0, l.fillTCP(hostB, Ordinary))
	l.EndRequest(waits[0])
	assert.Equal(t, 1, l.fillTCP(hostB, Ordinary))

	l = smallLimits(func(most *LimitsConfig) { most.Watches = 5 })
	assert.Equal(t, nil, l.AdmitWatch(Watcher{}))
	assert.Equal(t, 4, len(l.fillWaits(hostA)))
	assert.T(t, errors.Is(l.AdmitWatch(Watcher{}), ErrFull))

	l = smallLimits(func(most *LimitsConfig) { most.HostClients = 4 })
	assert.Equal(t, nil, l.AdmitClient(nil, hostA, Ordinary))
	assert.Equal(t, 3, len(l.fillWaits(hostA)))
	assert.Equal(t, 0, l.fillTCP(hostA, Ordinary))
	assert.Equal(t, 6, l.fillBrief(hostA), "only the places that HTTP always has")
	assert.Equal(t, 4, l.fillBrief(hostB))
}

func TestHTTPKeepsItsPlaces(t *testing.T) {
	l := smallLimits(func(most *LimitsConfig) { most.Clients, most.HostClients, most.Watches = 1, 1, 1 })
	assert.Equal(t, 1, l.fillTCP(hostA, Ordinary))
	assert.Equal(t, nil, l.AdmitWatch(Watcher{}))
	assert.Equal(t, 2, len(l.fillWaits(hostA)))
	assert.Equal(t, 6-2, l.fillBrief(hostA))

	var page, second Request
	l.BeginMonitoring(&page)
	assert.Equal(t, nil, l.BeginWait(&page, 0))
	l.BeginMonitoring(&second)
	assert.Equal(t, monitor, second.place, "pages leave room for the metrics")
	assert.Equal(t, http.StatusServiceUnavailable, ProblemOf(l.BeginWait(&second, 0)).Status)
}

// Expensive reads count as clients. At a full node or address, they take only a part of the reserved slots.
func TestReadsLeavePlaces(t *testing.T) {
	fillReads := func(l *Limits, host netip.Addr) int {
		return admitted(func() error { return l.BeginRead(&Request{Host: host}) })
	}
	l := smallLimits(func(most *LimitsConfig) { most.Requests, most.HostClients = 8, 4 })
	assert.Equal(t, 4, fillReads(l, hostA))
	assert.Equal(t, 4, fillReads(l, hostB))
	assert.Equal(t, 8, l.fillBrief(hostA))

	l = smallLimits(func(most *LimitsConfig) { most.Requests = 8 })
	assert.Equal(t, 10, l.fillTCP(hostA, Ordinary))
	assert.Equal(t, 2, fillReads(l, hostB))
	assert.Equal(t, 8-2, l.fillBrief(hostB))
}

// However HTTP has filled a node, an administrator on its machine can connect.
func TestLocalReserveIsForTCP(t *testing.T) {
	l := smallLimits(func(most *LimitsConfig) { most.Waits = 6 })
	assert.Equal(t, 10, l.fillTCP(hostA, Ordinary))
	assert.Equal(t, 6, len(l.fillWaits(hostA)))
	assert.Equal(t, localReserve, l.fillTCP(hostB, Local))

	l = smallLimits(nil)
	waits := l.fillWaits(hostA)
	assert.Equal(t, localReserve, l.fillTCP(hostB, Local))
	l.EndRequest(waits[0])
	assert.Equal(t, 1, l.fillTCP(hostB, Local))

	// A proxy on the node's machine has the administrator's address.
	l = smallLimits(func(most *LimitsConfig) { most.HostClients = 3 })
	assert.Equal(t, 3, len(l.fillWaits(hostA)))
	assert.Equal(t, 3, l.fillTCP(hostA, Local))
	l.ReleaseClient(hostA)
	assert.Equal(t, 1, l.fillTCP(hostA, Local))

	l = smallLimits(func(most *LimitsConfig) { most.Clients, most.HostClients = 99, 20 })
	assert.Equal(t, 20, len(l.fillWaits(hostA)))
	assert.Equal(t, localReserve, l.fillTCP(hostA, Local))
}

// A flood at one port closes connections of the other one only while that has more.
func TestPendingShareFreePlaces(t *testing.T) {
	l := smallLimits(nil)
	flood := func(port Port) (conns []*fakeConn) {
		for range 100 {
			conns = append(conns, new(fakeConn))
			l.AddPending(port, conns[len(conns)-1])
		}
		return conns
	}
	conns := flood(HTTP)
	assert.Equal(t, [2]int{0, 10 + 6 + 4}, l.Usage().Pending)
	assert.T(t, conns[79].evicted && !conns[80].evicted)
	flood(TCP)
	assert.Equal(t, [2]int{3 + 5, 5 + 6 + 4}, l.Usage().Pending)

	busy := &Request{Conn: conns[99]}
	assert.Equal(t, nil, l.BeginRequest(busy))
	flood(HTTP)
	assert.T(t, !conns[99].evicted)
	l.EndRequest(busy)
	flood(HTTP)
	assert.T(t, conns[99].evicted)
}

// Whatever clients do, a new connection stays, and all together fit into the files that are
// planned for them. In the end nothing is left.
func TestConnectionsStayWithinTheirFiles(t *testing.T) {
	type client struct {
		fakeConn
		Request
		port    Port
		isAdded bool // as a client over TCP
	}
	for seed := range uint64(50) {
		l, random := smallLimits(func(most *LimitsConfig) { most.HostClients = 8 }), rand.New(rand.NewPCG(seed, 0))
		var all []*client
		end := func(c *client) bool {
			l.EndRequest(&c.Request)
			l.RemovePending(c.port, c)
			if c.isAdded {
				l.ReleaseClient(c.Host)
			}
			return true
		}

		for range 500 {
			c := &client{port: Port(random.IntN(2))}
			c.Conn, c.Host = c, []netip.Addr{hostA, hostB}[random.IntN(2)]
			l.AddPending(c.port, c)
			assert.T(t, !c.evicted, seed)
			all = slices.DeleteFunc(append(all, c), func(c *client) bool { return c.evicted && end(c) })
			assert.T(t, len(all) <= 10+3+6+4+l.local, seed, len(all))

			switch c = all[random.IntN(len(all))]; {
			case random.IntN(8) == 0:
				all = slices.DeleteFunc(all, func(other *client) bool { return other == c && end(c) })
			case c.port == TCP:
				c.isAdded = c.isAdded || l.AdmitClient(c, c.Host, map[netip.Addr]Standing{hostA: Local}[c.Host]) == nil
			case c.place != none && random.IntN(2) == 0:
				_ = l.BeginRead(&c.Request)
			case c.place != none:
				_ = l.BeginWait(&c.Request, 0)
			case random.IntN(4) == 0:
				l.BeginMonitoring(&c.Request)
			default:
				_ = l.BeginRequest(&c.Request)
			}
		}

		for _, c := range all {
			end(c)
		}
		assert.Equal(t, [places]int{}, l.held)
		assert.Equal(t, []int{0, 0, 0}, []int{l.tcp, l.local, len(l.hosts)})
		assert.Equal(t, [2]int{}, l.Usage().Pending)
	}
}

func TestWatchesThatBeginTogether(t *testing.T) {
	l := smallLimits(func(most *LimitsConfig) { most.Watches, most.Waits = 10, 0 })
	var n atomic.Int64
	var clients sync.WaitGroup
	for i := range 100 {
		clients.Go(func() {
			if i%2 == 0 && l.AdmitWatch(Watcher{}) == nil || i%2 == 1 && l.BeginWait(new(Request), 0) == nil {
				n.Add(1)
			}
		})
	}
	clients.Wait()
	assert.Equal(t, int64(10), n.Load())
}

func TestEachStandingLeavesPlaces(t *testing.T) {
	l := smallLimits(nil)
	l.fillTCP(hostA, Ordinary)
	assert.Equal(t, localReserve/2, l.fillTCP(hostA, HasSecret))
	assert.Equal(t, localReserve/4, l.fillTCP(hostA, AtPeer))
	assert.Equal(t, localReserve/4, l.fillTCP(hostB, Local))
}
