package main

import (
	"time"

	"github.com/ha/doozer/client"
)

// timeouts has the short times after which doozer stops waiting, or says that it waits. Users
// cannot change them. They are variables so that tests do not depend on a quick machine.
type timeouts struct {
	closing    time.Duration // to release something in the cluster. If that fails, it expires
	completion time.Duration // how long a person who pressed the key waits for the cluster
	node       time.Duration // for a node, or the cluster, to answer status, members and deldir -f
	keepalive  time.Duration // see client.Config.Keepalive

	// silence is for how long a node that takes writes may hear nothing of a majority. When all is
	// well it hears all others many times in a second.
	silence time.Duration

	// The times until doozer prints a note.
	away   time.Duration // the cluster is out of reach. Usually another node is found sooner
	quorum time.Duration // there is no quorum
	future time.Duration // the revision of -r is still to come. A node that lags behind has it sooner
	hook   time.Duration // a hook still runs

	// quorumLimit is the time until a verb that does not wait for a quorum gives up: about as long
	// as a read takes. quorum <= quorumLimit.
	quorumLimit time.Duration
}

func defaultTimeouts() timeouts {
	return timeouts{
		closing:     2 * time.Second,
		completion:  500 * time.Millisecond,
		node:        2 * time.Second,
		keepalive:   client.DefaultKeepalive,
		silence:     time.Second,
		away:        2 * time.Second,
		quorum:      time.Second,
		future:      time.Second,
		hook:        10 * time.Second,
		quorumLimit: 6 * time.Second,
	}
}
