package memnet

import (
	"context"
	"hash/crc32"
	"math/rand/v2"
	"net"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// Route describes a long line from one host to another.
type Route struct {
	Way    time.Duration // what each packet takes
	Jitter time.Duration // a packet takes up to so much longer
	Loss   float64       // the share of the packets that TCP has to send again

	DialTrips int // how many round trips Dial takes
}

// resendAfter is how much longer than a round trip TCP waits before it sends a packet again. It is
// the value of Linux. Later packets of the connection wait for that one.
const resendAfter = 200 * time.Millisecond

// SetRoute sets the route from one host to another. The other direction stays as it is.
func (n *Network) SetRoute(from, to *Host, r Route) {
	n.change(func() {
		w := way{from, to}
		n.routes[w] = r
		if n.draws[w] == nil {
			n.draws[w] = rand.New(rand.NewPCG(n.Seed, uint64(crc32.ChecksumIEEE([]byte(from.ip+" "+to.ip)))))
		}
	})
}

// drawWay returns how long a packet takes on its route. The caller holds the mutex.
func (n *Network) drawWay(from, to *Host) time.Duration {
	r, draws := n.routes[way{from, to}], n.draws[way{from, to}]
	d := r.Way
	if r.Jitter > 0 {
		d += time.Duration(draws.Int64N(int64(r.Jitter)))
	}
	if r.Loss > 0 && draws.Float64() < r.Loss {
		d += r.Way + n.routes[way{to, from}].Way + resendAfter
	}
	return d
}

// awaitDialTrips waits for the round trips of a Dial from a host to an address. Each is a step for the
// limits of ctx. It returns false if ctx ended first.
func (n *Network) awaitDialTrips(ctx context.Context, from *Host, addr string) bool {
	for _, trip := range n.drawDialTrips(from, addr) {
		if !wait.Sleep(ctx, trip) {
			return false
		}
		wait.NextStep(ctx)
	}
	return true
}

// drawDialTrips returns the times of these round trips. A host that does not answer causes none, and
// a closed port one.
func (n *Network) drawDialTrips(from *Host, addr string) (trips []time.Duration) {
	ip, port, _ := net.SplitHostPort(addr) // Dial reports a malformed address
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.hosts[ip]
	if to == nil || !n.isOpen(from, to) || !n.isOpen(to, from) {
		return nil
	}
	for range n.routes[way{from, to}].DialTrips {
		trips = append(trips, n.drawWay(from, to)+n.drawWay(to, from))
		if to.listeners[port] == nil {
			break
		}
	}
	return trips
}
