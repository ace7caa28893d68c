// Package peer runs a node. Run starts a cluster or joins one, serves clients and other nodes on one
// address, keeps the membership up to date, and shuts down gracefully. Begin with peer.go, then read
// node.go and loop.go.
//
// # The life of a node
//
//   - Start. Package bootstrap returns the tree with which a node begins: that of its journal with the
//     changes that it has missed, that of another node, or that of a new cluster. A cluster that several
//     nodes found together begins when they have agreed on a first change (recovery.go).
//   - Join. A node links to all members, registers under /ctl/node, and takes a free slot in /ctl/cal
//     when there is one (package membership). Until then it is a follower: it forwards writes, and asks
//     the members before it reads.
//   - Upkeep. Each node writes a pulse, a heartbeat with the revision that it has applied. The members
//     remove nodes that have ended (package membership). They end sessions that were not renewed, and
//     delete their files (package sessions). All this uses ordinary writes. The nodes also compare their
//     trees (trees.go).
//   - Stop. A node gives up its slot (package membership), and asks its clients to move to other nodes
//     (move_clients.go). With journals, it normally keeps the slot (retire.go). Its phases are in
//     lifecycle.go.
//
// A node gives up its cluster when the cluster cannot continue, or when an operator decides so. Run then
// starts the next node, with a new id, in the same process.
//
// The packages in peer/internal do not import this package. Each says in a small interface or a function
// what it needs of the node.
//
// # The loop
//
// The loop (loop.go) owns the consensus machine, and is the only writer of the store. One turn takes all
// work that arrived since the last one (inbox.go), passes it to the machine, applies the entries that
// were learned, answers clients (answers.go), and writes to the other nodes (links.go). It never blocks.
// A turn runs in the goroutine of a poller that has read all input, in a goroutine that brought work, or
// in the loop's own (executor.go). So a batch grows with the load, and a single request does not wait
// for others.
//
// Consensus answers in the order of the log, for all clients. So it gets only as many writes as keep the
// members busy, and the others wait in a fair queue (package admission). All reads of a turn share one
// read point: the log index, or seqn, up to which the node has to apply before it answers them
// (reads.go). A read lease can spare a read this wait: see unapplied_files.go.
//
// Snapshots, connection attempts and each kind of upkeep have goroutines of their own. They use the loop
// as clients do (requests.go), or by a function that it calls during a turn (inbox.call).
//
// # Links
//
// Two nodes share one link. Both may dial, and both keep the same one of two connections (links.go). A
// link begins with a PEER request and a hello in each direction (package handshake). If there is a
// secret, both sides first prove that they know it, and accept nothing else before. A node is refused if
// it belongs to another cluster, has another consensus window, or has no secret or no protocol version
// in common with this node.
//
// Next to the messages of consensus, a link carries news: the revision that the sender's journal has
// saved, its clock, and its number of clients.
//
// A link never blocks the loop. Messages that do not fit into its queue are dropped, as on any network,
// and consensus sends them again. Forwarded writes are limited to the size of the queue, because only
// repeatable ones are sent again, when their member fails (consensus/forward.go). Frames are split
// (package wire), so that a heartbeat does not wait behind a large value. Silent links are closed, and
// lost ones are dialed again, less and less often.
//
// # Snapshots
//
// A node that is behind copies the tree of another one over a separate connection, while both loops
// continue (snapshots.go, package snapshot). So does a node that hears no majority, if a known address
// leads to a node of its cluster that is ahead, and no link brings the missing entries.
//
// A node that starts with a journal names the journal's cluster and revision in its request. If the
// sender's history has that state, the snapshot has only the changes since then, and a digest of the
// tree that they must give. The state of consensus and the entries follow as after a copy.
//
// # Limits
//
// Each queue has a constant next to it: writes that wait and that are in consensus (package admission),
// frames that were read (inbox.go), output to a node and the number of nodes (links.go), messages in a
// frame (package wire), snapshots (package snapshot), connections (port.go), and log lines that other
// programs can cause (handshake.LimitedLog).
package peer
