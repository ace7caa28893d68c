package api

import "time"

// When a node fails, all its clients connect to the other nodes. If thousands do so at the same moment,
// their handshakes delay the renewals of all sessions there. A few clients should not wait at all. Only
// the node knows how many they are, so its responses have the time over which they should
// spread their reconnections. A Go client whose connection has already ended uses a third of that time.
// A node that stops sends its clients away in turns instead: see hand_over.go.
const (
	spreadPerHundred = 100 * time.Millisecond // so 1,000 clients move in a second
	tlsCost          = 3                      // a TLS connection costs as much as this many plain ones
	maxSpread        = 6 * time.Second        // the most that Go clients accept
)

// spreadFor returns the time over which the given number of clients spread their reconnections.
func spreadFor(clients int, hasTLS bool) time.Duration {
	spread := time.Duration(clients/100) * spreadPerHundred
	if hasTLS {
		spread *= tlsCost
	}
	return min(spread, maxSpread)
}

// Spread returns the time over which the present clients spread their moves to other nodes. It is 0
// for fewer than 100 connections. A stream over HTTP counts twice, since its program also moves the
// connection for its requests.
func (l *Limits) Spread(hasTLS bool) time.Duration {
	return spreadFor(l.Usage().Clients+l.HandOver.Count(), hasTLS)
}
