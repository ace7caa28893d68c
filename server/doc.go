// Package server serves the client protocol of doc/proto.md. It accepts connections, decodes requests,
// answers reads from the store, and hands writes to the node, which agrees on them with the other
// members. Clients of 2011 and of 2012 use the same port: the form of a request shows which one it is.
//
// What a request means over both TCP and HTTP is in package internal/api: the rules of a write, errors,
// the steps of sessions, the limits on watches, and when an answer waits for the disks.
//
// The journal writer is the process that saves the node's changes to disk. It receives them as a client
// of this server (journal_feed.go).
//
// # Goroutines
//
// A poller reads many connections (conn.go). Where polling is not possible, each connection has a
// goroutine that reads it. The reader takes all requests that have arrived, starts all their writes with
// one call of Node.Propose and all their linearizable reads with one call of Node.Read, and waits for
// neither.
//
// Responses are queued by different goroutines:
//
//   - the reader itself, for requests that need no wait, such as SELF, and the node's loop, for writes
//     and quick reads (Complete, ReadReady); the loop never blocks
//   - a few workers per connection, for long reads (read_long.go). Expensive reads first wait for their
//     turn (read_turns.go).
//   - the server's workers (stream_workers.go), for streams: a watch (watch.go), or a read of a future or
//     old revision (past.go). A watch that waits for a change, or for the disks, has no goroutine.
//
// # Limits
//
// The server stops reading a connection while too many of its requests are outstanding (MaxOutstanding),
// while its unanswered writes are too large (MaxWriting), or while the client leaves too many responses
// unread. In the last case streams pause as well, and watches that fall behind the store's history end
// with TOO_LATE. Streams may last without limit, but their limit per connection is below
// MaxOutstanding, so a connection does not stay unread because of them. The server reserves no memory
// for a request before its bytes have arrived. Config.Congested can lower the limit for writes: see
// isFullLocked.
//
// api.Limits decides whether another stream may begin. It counts those of TCP and HTTP together.
// It also charges each connection's memory to its user, and refuses, throttles or disconnects the heaviest
// user first (memory.go).
//
// # Admission
//
// Every connection begins as a pending one. It becomes a client with its first request, or with the
// right secret if reads need one, or it proves to be a node. Only clients count towards the limit
// (admission.go).
//
// # Ends of connections
//
// A client that has closed its sending half still gets its responses. Then the connection ends
// (conn_end.go).
//
// # Access
//
// Before a request is served, the server checks that the connection's access.Level is high enough for
// the verb (verbs.go). Only the reader uses the level, so an ACCESS affects exactly the requests that
// follow it. The level of a named user follows that user's current rules.
//
// What the client may do with single files depends on its rights.Login. Reads and watches are answered
// from what package visible shows (read.go, watch.go), by the rules at the time of the answer. The node
// checks writes: see api.Proposal.Guarded. Writes that another node forwards are not checked again: that
// node has proved its identity, and has checked its client.
//
// Refusals go to the audit log (refusals.go).
//
// # Sessions
//
// Sessions are files, and the server turns CHECKIN and ESET into transactions (session.go). So consensus
// needs to know nothing about sessions.
//
// # Old clients
//
// Clients of the Doozer of 2011 and of 2012 work on the same port. Where they differ, the form of the
// request decides (listForm in read.go):
//
//   - GETDIR and WALK with an offset and no limit are of 2012, and return one entry, or RANGE outside
//     the list. Others are of 2011, and return a stream: an offset below 0 counts as 0, and past the end
//     the stream is empty.
//   - Clients of 2011 check that a complete answer has the flags 3, and those of 2012 that WAIT and WALK
//     return exactly 4 or 8.
//   - Error 3 was REDIRECT in 2011, and is READONLY since 2012.
//   - CHECKIN, WATCH and CANCEL are of 2011, and WAIT, SELF and ACCESS of 2012.
//
// # Cancelled requests
//
// Every response is queued under the connection's mutex, after a look at its request in the table
// (requests.go). A cancelled request has lost its tag and gets no further responses, but stays in the
// table until it has been served. So clients cannot exceed the limits by cancelling requests.
package server
