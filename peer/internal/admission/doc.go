// Package admission decides when a node passes a write to consensus. Links, the log and the journals
// work in order for all clients, so a node can be fair only before that. The package has no clock and no
// goroutine. Times are nanoseconds of the caller's monotonic clock.
//
// A write is open from when it is proposed until consensus finishes it. The in-flight limit bounds the
// bytes of large open writes. In the queue, a flow holds the writes of one connection, and a share holds
// the flows of one user. A turn of the loop is one iteration of the node's event loop.
//
// # The path of a write
//
//  1. If consensus has enough work, the write waits in the queue (fair_queue.go). Users take turns
//     there, and then their connections. Large writes take turns by bytes (byte_turns.go).
//  2. It leaves the queue when consensus has few enough writes (writes.go). A large write also needs
//     room under the in-flight limit (inflight.go), and waits while the node pauses for a member that
//     has fallen behind (congestion.go).
//  3. It is checked against the limits on ranges and the quotas (quotas.go), and proposed. If too many
//     bytes are open under one of its limits, it first waits for that limit's window (windows.go).
//  4. Consensus finishes it, and [Clients] gets the result (write_ids.go). A large write counts as
//     in flight until it is on disk (large_writes.go).
//
// # What the loop has to call
//
//	Propose            in each turn, also without new writes
//	NoteApplied        for each entry of the log
//	Finish             for each write that consensus has finished
//	WakeWhenSaved      at the end of each turn
//	CanPropose         after that; if it is true, another turn has to follow
//	Probe              in each tick
//	Expire, NoteLinks  about ten times a second
//	End                after the last turn
package admission
