package dnsserver

import (
	"hash/maphash"
	"net/netip"
	"time"
)

const (
	// clientRate is how many answers with records a client gets by UDP in a second. After that its
	// answers are truncated, and it continues by TCP. That limits the traffic which an attacker can
	// direct at a victim by forging the source address.
	clientRate = 1000

	countedClients = 4096
)

// rateLimit counts the answers to each client. Clients share counters if there are many, so its
// size is fixed. It must be used by one goroutine.
type rateLimit struct {
	seed   maphash.Seed
	counts [countedClients]struct {
		second int64
		n      int
	}
}

func newRateLimit() *rateLimit { return &rateLimit{seed: maphash.MakeSeed()} }

// allow counts an answer towards the client's rate limit, and reports whether the answer is within the
// limit, and so may have records. Loopback clients have no limit, because no other machine can use their
// address.
func (l *rateLimit) allow(client netip.Addr, now time.Time) bool {
	client = client.Unmap()
	if client.IsLoopback() {
		return true
	}
	if client.Is6() { // count by /64 network, since one host can own all of it
		network, _ := client.Prefix(64)
		client = network.Addr()
	}

	c := &l.counts[maphash.Comparable(l.seed, client)%countedClients]
	if second := now.Unix(); c.second != second {
		c.second, c.n = second, 0
	}
	c.n++
	return c.n <= clientRate
}
