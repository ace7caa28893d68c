// Package api says what a request means, whether it arrives over TCP or over HTTP. Package server
// decodes the requests of TCP, and package web those of HTTP. Both ask this package for each decision
// that has to be the same. A node accepts a limited number of connections and requests, and each takes a
// slot. A connection is pending while the node may close it to make room for another.
//
// # Where a rule is
//
//	what does a node do for its ports?             node.go: Node
//	how is a write proposed and answered?          write.go: Write
//	is a file deleted since a write's revision?    compare_and_set.go
//	does a lock's holder get time to stop?         holders.go
//	what does a watch cover, and when does it end? watch_open.go: OpenWatch
//	who follows a path, and who may see that?      watchers.go, and package followers
//	which fields does an instance have?            instance_fields.go
//	is an instance listed, or drained?             instances.go, drains.go
//	may another client or watch begin?             limits.go: Limits
//	how much memory may a user's clients take?     limits_memory.go: Ledger
//	when may an expensive read run?                limits_turns.go: Turn
//	may a watch cross a recovery?                  watch_start.go: Watch
//	what are an error's code, detail and status?   errors.go: the table problems
//	which steps begin, renew and use a session?    sessions.go
//	which state does a local read show?            durable.go: LocalView
//	how long does a write wait for the disks?      durable.go: BeginDiskWait
//	does a node's status show a read lease?        status.go
//	how many files may the node and web UI open?   open_files.go
//	what access does a verb need?                  package verbs, below this one
//
// Some rules for both kinds of request have another place:
//
//   - Package internal/meta/origin says who made a change, and when. Nodes need that for their own changes,
//     and clients decode it.
//   - Package internal/rights says what a user may see and change.
//   - Package internal/api/durable knows which revision is on disk, and which writes need that.
//   - The gates in peer/gates.go refuse or park a write before the members agree on it.
//
// # Decisions, not waiting
//
// This package decides, and its callers wait. The server answers by callbacks, and allocates nothing for
// the decisions about an ordinary read or write. Package web blocks the goroutine of the request. So the
// functions here start no goroutine, read and write no connection, and block only if they take a context.
//
// # Imports
//
// This package imports neither server, web nor peer. So the parts of a node can return its errors
// without depending on a protocol.
package api
