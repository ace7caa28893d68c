package memnet

import (
	"math/rand/v2"
	"time"
)

// Route describes a long line from one host to another. Dial does not wait for it.
type Route struct {
	Way    time.Duration // what each packet takes
	Jitter time.Duration // a packet takes up to so much longer
	Loss   float64       // the share of the packets that TCP has to send again
}

// resendAfter is how much longer than a round trip TCP waits before it sends a packet again. It is
// the value of Linux. Later packets of the connection wait for that one.
const resendAfter = 200 * time.Millisecond

// SetRoute sets the route from one host to another. The other direction stays as it is.
func (n *Network) SetRoute(from, to *Host, r Route) {
	n.change(func() { n.routes[way{from, to}] = r })
}

// drawWay returns how long a packet takes on its route. The caller holds the mutex.
func (n *Network) drawWay(from, to *Host) time.Duration {
	r := n.routes[way{from, to}]
	d := r.Way
	if r.Jitter > 0 {
		d += rand.N(r.Jitter)
	}
	if r.Loss > 0 && rand.Float64() < r.Loss {
		d += r.Way + n.routes[way{to, from}].Way + resendAfter
	}
	return d
}
