package tally

import (
	"sync/atomic"

	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// The sizes of the arrays of counters: the numbers of all verbs and error codes are below these.
const (
	Verbs = verbs.Limit
	Codes = 128
)

// Ended counts the connections that the server ended, by reason. Each connection counts once.
type Ended struct {
	Full      atomic.Int64 // the node had its maximum number of clients
	Crowded   atomic.Int64 // a pending connection, or an incomplete large request, had to make room
	Slow      atomic.Int64 // the first request, or the rest of a request, took too long
	Unread    atomic.Int64 // the client did not read its responses
	Malformed atomic.Int64 // the input was not a valid request, or was too long
}

// Counters holds the counters of a node. They begin at 0 when the node starts, and never decrease.
// Any goroutine may use them.
type Counters struct {
	Requests [Verbs]atomic.Int64 // requests of clients, by verb
	Events   atomic.Int64        // changes sent to clients' watches

	// Errors counts the requests that ended with an error, by its code. Three errors with the code OTHER
	// have counters of their own, since they show the state of the cluster: no quorum confirmed a read,
	// the outcome of a write is unknown, and a write exceeds a quota. Refusals by a full node count in
	// Crowded instead.
	Errors                  [Codes]atomic.Int64
	NoQuorum, Unknown, Full atomic.Int64
	Crowded                 atomic.Int64 // requests that were refused because of the limits of clients and streams

	// WrongSecrets counts the wrong secrets that clients, also over HTTP, and nodes have presented. HTTP
	// requests without a required certificate count, too.
	WrongSecrets atomic.Int64
	// OldSecrets counts how often clients, also over HTTP, have presented the old secret during a
	// rotation.
	OldSecrets atomic.Int64

	Ended Ended

	TCP, HTTP load.Table // the load at each port, by client
	Waiting   load.Waiting

	Clients, Nodes proto.Traffic // bytes of the connections with clients, and with other nodes
	Snapshots      atomic.Int64  // snapshots sent to nodes that attached
	Dropped        atomic.Int64  // messages to other nodes that the network did not accept

	// Writes has the duration of the writes of this node and its clients, from the iteration of the
	// node's loop that took a write to its answer. That includes the wait for the disks.
	Writes Histogram

	// Reads has the duration of linearizable reads, measured for one in eight batches.
	Reads Histogram
}
