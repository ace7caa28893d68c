// Package keyspace keeps etcd's keys in a directory of a Doozer cluster, and serves them with the
// services KV, Watch and Lease: see [Shared.NewServices]. It knows no ports, logins or flags.
//
// # Keys
//
// Each key is one file in the directory of -dir. The name comes from etcdkey.Encode, so names have the
// order of the keys, and a range of keys is a range of names. Other programs must not write there.
//
// # Revisions
//
// The revision of a key, of a transaction and of an answer is that of Doozer. These revisions rise in
// the same way as etcd's, but by more than one: the cluster uses some itself. So programs can compare
// revisions, read at them and watch from them, but not predict the next one, or count changes by them.
//
// An answer to a read has the revision of the latest change of a key. That can be a deletion, which
// nodes without its history do not see in the keys. So the cluster keeps the revision of the latest
// deletion in a file, the deletion mark: see Store.MarkDeletions. The gateways also keep a summary of
// which keys were deleted: see deletionSummary.
//
// # What a file holds
//
// A file has the value of its key, so "doozer get" shows that as it is. The cluster knows which revision
// created the file, and how often it was written. The lease ID is in the note, a piece of metadata, of
// the file's latest change: see leaseNote.
//
// # Transactions
//
// A transaction of etcd is one transaction of Doozer, and one revision. It has the comparisons and the
// changes of the branch for success. If a comparison fails, the other branch follows, with the opposite
// of that comparison. See proposal and Store.Execute. The answers to reads come from the state before
// that revision: see evaluation. A call makes its reads together, in one round trip: see read_ahead.go.
//
// # Memory
//
// A response is built in a function that can be repeated, because a read that finds no memory drops its keys
// and waits for its turn: see package reads.
//
// # Watches
//
// A single watch on the cluster, the feed, serves the watches of all clients of one user, and buffers
// the latest changes. A client's watch is live if the feed queues each new change for it, and behind
// while it catches up: see watch. The goroutine that receives the requests of a stream never sends: see
// watch_requests.go. Locks and elections share no stream: see [WatchServer.Follow].
//
// # Leases
//
// An etcd lease is a Doozer session with its own TTL, and its keys are ephemeral files. So the members
// of the cluster expire leases, even while no gateway runs. Each leased key has a link: a file below
// ctl.Links that names the session. A revoke first seals the lease against new keys, and then deletes
// its keys at one revision: see lease_seal.go.
//
// # Compaction
//
// A node keeps a limited history, and reads and watches of earlier revisions fail as if etcd had
// compacted these. A watch continues if the keys show what it has missed: see watch_older.go. A Compact
// also writes its revision to a file next to the keys, and all gateways refuse earlier revisions from
// then on. Watches that have begun continue.
package keyspace
