package client

import "time"

// The times that the client's documentation promises. They are written out here, so that a change
// of the table in package reconnect fails the tests.
const (
	maxSilent  = 3 // periods of Keepalive
	checkEvery = 5 // the same
	freeMoves  = 2
	slowest    = 256 << 10

	answerTimeout    = 5 * time.Second
	lateAfter        = 150 * time.Millisecond
	resendFor        = 10 * time.Second
	attemptLimit     = 30 * time.Second
	drainLimit       = 10 * time.Second
	dialStagger      = 250 * time.Millisecond
	firstJitter      = 25 * time.Millisecond
	firstBackoff     = 50 * time.Millisecond
	leaveSpread      = 100 * time.Millisecond
	maxSpread        = 6 * time.Second
	avoidFor         = 10 * time.Second
	moveTimeout      = 2 * time.Second
	vainPause        = time.Second
	maxPause         = 30 * time.Second
	calmAfter        = 10 * time.Second
	nearMargin       = 6 * time.Millisecond
	minProbeInterval = time.Second
	maxProbeInterval = 30 * time.Second
)

func renewAfter(lease time.Duration) time.Duration { return lease / 3 }
func lostAfter(lease time.Duration) time.Duration  { return lease * 4 / 5 }

// Further values of package conn that tests depend on, written out for the same reason.
const (
	maxQueue      = 1024
	maxQueueBytes = 1 << 20
	maxWaiting    = 1 << 20
	minUserSecret = 20
	findPeriod    = 30 * time.Second
	addrGlob      = "/ctl/node/*/addr"
)
