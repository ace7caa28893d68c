// Package client is the Go client of Doozer, a highly available, consistent store for small,
// important data.
//
//	c, err := client.Open("127.0.0.1:8046")
//	rev, err := c.Set(ctx, "/message", client.Missing, []byte("hello"))
//	value, rev, err := c.Get(ctx, "/message")
//
// A [Client] is safe for concurrent use, and one is enough for a program. Its requests share one
// connection to one node. It finds the other nodes by itself, and moves to another one when its
// node fails.
//
// # One way for each job
//
//   - Connect in production, with TLS and a user: [OpenEnv]
//   - Start while the cluster is down: [Client.WithCopy], [Client.RegisterInBackground]
//   - Read, write and delete a file: [Client.Get], [Client.Set], [Client.Del]
//   - Read many files: [Client.Walk]
//   - Write many files, or only under a condition: [Client.Commit]
//   - Keep configuration up to date in a struct: [NewCheckedMirror] with [Decode]
//   - Keep a live copy of files: [Client.Mirror]
//   - Handle every change: [Client.Watch]
//   - Let one program at a time do some work: [Session.Lock], after [Client.NewSession]
//   - Run a leader: [Election.Run], after [Client.Election]
//   - Announce a server: [Client.Register]
//   - Find servers: [Client.Discover]
//   - Wait until something is ready: [Client.Barrier]
//   - Write a file that disappears with the program: [Session.Set]
//   - Write a file that expires: [Client.SetFor]
//   - Find out who changed a file: [Client.Log]
//
// Most programs can skip these:
//
//   - [Client.Wait], [Client.Checkin], [Client.SetEphemeral] and [Client.Entry] are single requests
//     of the protocol. Watch, NewSession, Session.Set and [Client.Getdir] do the whole job.
//   - [Client.Durable] matters only in a cluster that runs in fast mode, where a write is answered
//     before it is on disk.
//   - [Client.WatchPrevious], [Client.PastChanges], [Client.Search], [Client.ReadAll] and
//     [Client.OneFile] are for gateways and caches.
//   - [Client.Status], [Client.Clients], [Client.Rules], [Client.Self], [Client.Nop] and
//     [WithHolder] are for operators' tools.
//   - Config.Journal, [Client.ReportSaved], [Client.JournalWrongUpTo] and [Client.JournalDiscards]
//     are only for the program that writes a node's journal.
//
// # Revisions
//
// Each change to the store has a revision, and a file has the revision of its last change. A write
// states the revision that it expects: the one from Get to change a file only if no other client
// has (compare-and-set), [Missing] to create a file, or [Clobber] to write in any case. If the file
// was written or deleted after that revision, the error is [ErrRevMismatch]. Read again then, and
// repeat the change.
//
// Reads are linearizable: they see every write that was answered before they began. [At] reads an
// earlier revision, and [Local] the node's own copy, without a majority.
//
// # Unknown outcomes
//
// A write happens at most once. If its answer is lost or late, the client sends it again, and the
// cluster recognizes it by its id. The client does that until the context's deadline, or for 10 s
// without one. So the failure of a node fails no write.
//
// If that time or the context ends first, the error is [ErrOutcomeUnknown]: the write happened, did
// not happen, or will still happen. A lost answer also causes that error if the cluster has
// recovered meanwhile, has forgotten the id, or has a format below 4, and for a Pinned client or a
// Checkin at a positive revision. [Client.Settle] finds out for a compare-and-set, and
// [Client.SettleCommit] for a transaction:
//
//	newRev, err := c.Set(ctx, path, rev, value)
//	if errors.Is(err, client.ErrOutcomeUnknown) {
//		newRev, err = c.Settle(ctx, path, rev, value)
//	}
//
// # Failover
//
// The address of one node is enough. The client reads the addresses of all nodes from the cluster
// (/ctl/node/*/addr), follows changes of that list, and keeps the addresses that it was given. It
// refuses nodes of clusters with another name (/ctl/name). Config.Admit can refuse more.
//
// One address can also be that of a load balancer, or a name with several IP addresses. If the nodes'
// own addresses do not work, the client opens further connections to that one, until it reaches
// another node: eight in quick succession, and then with growing pauses.
//
// The client uses a near node, and a random one of those that are equally near. While its node is
// far, it looks for a nearer one at least every 30 s. It leaves a node that a majority of the members
// reports as unhealthy ("sick"), or that has too many clients, if a healthy one is about as near.
//
// A call is late after 0.15 s without an answer, or four times the recent latency. The client then
// repeats it at one more node, and moves there if that node answers first. Large values get more
// time, and so does a node with a hundred clients or more. Calls that wait for a change are never late.
// A large write, or a read of the journal, is not repeated while its node answers linearizable reads.
//
// When the connection closes, the client begins to connect to another node within 25 ms. If the node
// had many clients, they spread that over a longer time: 1 s for 1,000 clients with TLS, less without,
// and three times as long if the node is only silent. Config.MaxBackoff limits that pause. Only watches
// and Wait notice it, since any other call ends it. While no node answers, the client tries all of them
// in rounds, with growing, random pauses of up to Config.MaxBackoff. The clients of a large fleet add
// up to 3.5 s, so that they do not overload the nodes that return. A node that failed is tried last for
// the next 10 s.
//
// A node that stops without closing its connections counts as lost after three times
// Config.Keepalive: 3 s by default, and more for large values and very many clients (see [Config]).
// The node may only be busy, so the client returns to that connection if it answers before another
// node does. For the same reason the client waits up to 30 s for each answer of a handshake, and tries
// further nodes meanwhile. (The limit is 5 s in a Dial without Config.Patient, and starts lower at a
// load balancer.) The client also leaves a node that has lost quorum, within about 3 s. This is how
// calls and watches notice a failover:
//
//   - A read (Get, Stat, Rev, Walk, Getdir, Wait, Nop) takes longer. The client repeats it until it
//     is answered or its context ends.
//   - A write (Set, Del, Commit, SetEphemeral) takes longer too: see "Unknown outcomes".
//   - A watch continues where it was. Every change arrives once and in order. See [Client.Watch]
//     for the exceptions.
//
// Contexts limit all of this. Config.GiveUp limits calls without a deadline. [Open] waits for no node.
// [Dial] fails if no node answers. While its only address is silent, it tries until shortly before its
// deadline, or for 5 s without one. With Config.Patient it waits for the cluster instead. A client with
// Config.Pinned uses a single connection: when that ends, all calls and watches return [ErrLost].
//
// If several nodes refuse a request, their refusal is the answer, such as [ErrNoQuorum] or
// [ErrReadonly]. An overloaded cluster answers ErrReadonly too, so clients must not add load by
// changing nodes all the time. Refusals make a client leave a working node at most twice in a row.
// After that it stays for up to 1 s, and twice as long each further time, up to 30 s, until there was
// no refusal for 10 s. During that time the refusal of one node is the answer. Nothing was written, so
// the caller can decide when to write again.
//
// If all nodes of a cluster are down, another cluster may answer at their addresses, or at others
// in the list that the client was given. The client compares the ids of the clusters (/ctl/id), and
// prefers nodes of its own. When it moves, Config.Log receives a warning with both addresses,
// unless the cluster has only restarted with all its files.
// Operations that depend on the old cluster return [ErrOtherCluster]: reads and writes at one of
// its revisions, writes that began before a move to other addresses, and each Watch and Wait.
// Sessions are lost, unless the new cluster has recovered the files of the old one. A [Mirror], and
// everything built on it, continues with the files of the new cluster. With Config.OneCluster, all
// writes fail after the move.
//
// Watch and Wait continue in a cluster that has recovered from the journals, if no acknowledged
// write can be lost: see [Client.Watch].
//
// # Watches and mirrors
//
// A [Watch] returns every change, and ends with [ErrTooLate] if it cannot. Use it if each change
// matters, as in a log. For both a watch and a mirror, a path stands for itself and all files below it.
//
// A [Mirror] reads all files, then watches them, and starts again when it has to. It always shows a
// complete state of the store. Readers can miss states in between, but never the last one. Use it
// if only the current state matters. Discover, Follow, Services and Observe heal as a mirror does.
// [Client.WithCopy] keeps a copy in a file, so that a program can start while the cluster is
// down.
//
// A mirror tells the cluster when it rejects a change, and on request which revision the program runs: see
// [Client.Watchers] and Config.ManualConfirm.
//
// # Sessions, locks and elections
//
// A [Session] is renewed in the background. It ends with Close, or when the cluster cannot be
// reached for about one lease, the time for which a renewal lasts (6 s by default). The cluster then
// deletes its files. It ends for the program before it ends for the cluster, unless it is persistent:
// see Config.Persistent.
//
// A [Lock] belongs to a session. A holder can be delayed until after its lock has ended, so pass
// the lock's token to the protected resource, which can then refuse late requests. An [Election] is
// a lock whose holder is the leader. Waiting clients form a queue, and only the next one wakes up.
// A [Registration] has its own session, and replaces it when it is lost. A lock must not do that.
//
// All of these end with the client. Close sessions and registrations first. Otherwise the cluster
// keeps their files and locks until the lease ends. Only [Election.Run] resigns by itself.
//
// # Secrets, TLS and names
//
// The client presents its secret to each node before any call uses that node. The secret comes from the
// address (sk), Config.Secret or [Client.Access]. A request that needs another secret returns
// [ErrPermission] at once, because all nodes of a cluster have the same secrets. If the connection
// is lost and most nodes refuse the secret, calls and watches return [ErrPermission] as well, which
// then also matches [ErrUnreachable]. The client keeps trying, and Access can set another secret.
//
// The packages fmt and log/slog print a [Config] or a [URI] without its secrets. In an unexported field, that
// holds only for the secrets that a Config has loaded from the environment or a client file. The JSON of a
// URI keeps the secret, also as a part of a logged struct.
//
// A client file has the addresses, the CA and a secret. It can be replaced while the program runs,
// and a denied request is then repeated with the new secret: see Config.ClientFile. The same holds for
// the file of a variable such as DOOZER_USER_FILE. If the user is removed and created again, the client
// logs in again. After a refused login it waits a second, in which denied requests fail at once.
//
// Config.TLS turns on TLS. An address can have only the name of a cluster ("doozer:?cn=shop"): the
// client then asks a name service for its nodes (see Config.Boot). [DialEnv] and [Config.FromEnv]
// take all of this from the environment, as the command-line tools do. The package does not use the
// environment otherwise.
//
// # Contexts
//
// Each call ends with its context. The client then sends a CANCEL, and the node does not answer.
//
// A watch lasts as long as the context that it was opened with. A client, a mirror, a Discovery, a session,
// a lock and a registration outlive theirs, and last until Close or Unlock.
//
// The calls that release something still work when their context has ended, as after SIGTERM: Close of
// a session or a registration, Drain, Unlock, Resign, and the release of a barrier. They then try for
// 2 s. If that time has just run out for one call, the following ones get only 0.1 s, so a cluster that
// is down delays the exit only once. A deadline that is still ahead limits them as usual.
//
// # Warnings
//
// Some events need a person although no call fails, such as a refused registration, or a start with a
// saved copy. The client reports each of them once, to Config.Log or else to slog.Default().
//
// # Errors
//
// A node's refusal is an [*Error]. Compare errors with errors.Is:
//
//	if errors.Is(err, client.ErrRevMismatch) { ... }
//
// Errors of reads and writes:
//
//	ErrRevMismatch     the file has changed, a check failed, or a file exists that must not
//	ErrOutcomeUnknown  the write happened, did not happen, or will still happen: see Settle
//	ErrReadonly        nothing was written; write again later
//	ErrTooLate         the history does not go back that far: Walk, then Watch, or use a Mirror
//	ErrRightsChanged   the user of a watch may read other files than before; also matches ErrTooLate
//	ErrOtherCluster    the request or its revision belongs to the cluster that the client used before; also
//	                   matches ErrTooLate, or ErrRevMismatch for a write
//	ErrPermission      the request needs a secret, or another one
//	ErrWrongSecret     the node has refused the secret itself; also matches ErrPermission
//	ErrQuota           the write would exceed a quota; nothing was written
//	ErrNotDurable      the write was applied, but is not known to be on disk; also matches ErrOutcomeUnknown
//	ErrNoJournals      the cluster cannot make writes durable; nothing was written
//	*DecodeError       the content of a file does not fit the struct (errors.As)
//
// Errors of nodes and connections:
//
//	ErrUnreachable     no node answers
//	ErrNoQuorum        a majority of the members is missing, so the latest state is unknown
//	ErrFull            the nodes have their maximum of clients or watches
//	ErrOldNodes        the request needs a newer release than the nodes have; nothing was written
//	ErrLost            the connection of a Pinned client ended
//	ErrClosed          the client, mirror or registration was closed
//	ErrNoBoot          the address has only the name of a cluster, and there is no name service
//	ErrNoCluster       the name service does not know the cluster
//	ErrOtherJournal    the node does not recover the tree from Config.Journal
//
// Errors of sessions, locks and registrations:
//
//	ErrSessionLost     the session has ended, or may have; so have its locks and files
//	ErrSessionClosed   Close was called
//	ErrLocked          TryLock: another session has the lock
//	ErrStrayFile       TryLock: a file of no contender blocks the lock
//	ErrLockHeld        the write would take a lock from a program that may still run: see Holder
//	ErrLockLost        the file of the lock was deleted or overwritten
//	ErrUnlocked        Unlock was called
//	ErrTooManyLocks    the session has MaxLocks locks, elections and barriers
//	ErrHoldersDiffer   the lock or semaphore is in use with another number of holders
//	ErrReplaced        another program registered under the same id
//	ErrUnusable        no caller could connect to the registered address
package client

// Reading order, for changes to this package:
//
//   - client.go, open.go, config.go, errors.go: the client, its settings and its errors.
//   - uri.go, name_service.go, journal.go: addresses, and which nodes the client accepts.
//   - verbs.go, read_options.go, reason.go, holder.go: calls with one answer.
//   - txn*.go, settle.go: transactions, and writes with an unknown outcome.
//   - glob.go, old_nodes.go: what a path stands for, and transactions at nodes of release 1.11.0.
//   - walk.go, search.go, read_all.go, past.go, watch*.go, clients.go: listings, history, watches and statistics.
//   - file_list.go, view.go, *mirror*.go, saved_copies.go, load.go, decode.go, discovery*.go: local caches.
//   - session*.go: sessions and their renewal.
//   - lock*.go, election.go, barrier.go, service*.go: recipes, built on sessions.
//   - cleanup.go, mistakes.go: releases after the end of a context, and warnings for the caller.
//   - internal/conn: the connection, which carries calls and streams, and moves to another node after a failure.
