// Package conn keeps a client connected to its cluster, and carries the client's requests. It finds the
// nodes, logs in, notices a dead, slow or sick node, and moves to another one. A write happens at most once,
// however often it is sent, and a stream neither loses nor repeats an answer.
//
// Package client builds requests and gives meaning to the answers. Package reconnect decides when to dial
// and when to move, and does no I/O. This package does the I/O between the two.
//
// # Use
//
// [Dial] and [Open] return a [Manager], which has one current [Conn] at a time.
//
// A request with one answer is a [Call]. Take it from [Manager.PooledCall], fill in its [Request], and pass
// it to [Manager.Do]. The caller's goroutine writes the request, and the connection's reader passes it the
// [Reply]. Further goroutines start only if the answer is late or lost.
//
// A request with many answers is a [Stream], from [Manager.NewStream] or [Manager.Replies]. Its [Cursor]
// builds the request, and builds it again after a lost connection or a full queue.
//
// A revision means something only in its own cluster. So a caller that keeps a revision also keeps the
// [Cluster] from [Manager.Cluster], and passes it with the request.
//
// A node's refusal is a *client.Error. This package cannot import that type: see [Refusals].
//
// # Terms
//
//   - The state machine is reconnect.Machine, which decides when and where the client connects.
//   - A link is an attempt to connect, and the connection that it becomes.
//   - The second connection leads to the other node at which late calls are repeated.
//   - A stamp is a token from a node that accompanies the id of a write: see writeID.
//   - A node's reconnect hint is the period over which its clients should spread their reconnects.
//
// # Files
//
// The client as a whole:
//
//	start.go          Config, Dial and Open
//	manager.go        Manager: the current connection, and the wait for the next one
//	links.go          the loop that runs the state machine of package reconnect
//	move.go           leaving a node that cannot serve a call
//	nodes.go          the addresses of the nodes, and the watch that updates them
//	name_service.go   finding the addresses by the cluster's name
//	client_file.go    following a client file that is replaced
//	old_nodes.go      requests that a node of release 1.11.0 cannot serve
//	cluster.go        the identity of a cluster, and which revisions are valid in it
//	errors.go         errors, and the link to client.Error
//	inspect.go        access for the tests of package client
//
// One connection:
//
//	conn.go           Conn: tags, open requests, the reader, draining
//	dial.go           TCP, TLS and the handshake
//	dial_errors.go    why a round of dials has failed
//	login.go          secrets
//	login_again.go    a new login after a denial, with the latest secret of a file
//	journal.go        the requests of a journal's writer
//	quorum.go         checks that the node reaches a majority
//	distance.go       the round-trip time to the node
//	late_calls.go     noticing that calls are late
//
// Requests:
//
//	request.go        Request and Reply
//	call.go           Call, and the choice of the next node after a failure
//	call_attempts.go  resending a call whose answer is late or lost
//	stamp.go          the ids by which a cluster recognizes a resent write
//	renewal.go        the requests that renew a session
//	stream.go         Stream, its queue, and dedicated connections for slow readers
//	watch_cursor.go   the position of a watch
//	progress.go       advancing the position of a quiet watch
//	report.go         when a mirror tells its node what the program runs
package conn
