// Package web serves the requests of clients over HTTP, and the web UI, which comments call the page.
// The page shows the tree with the revision and value of every file, kept up to date by a stream of
// server-sent events. doc/http.md is the manual for scripts.
//
// What a request means over both TCP and HTTP is in package internal/api: errors, the steps of sessions,
// the limits on clients and watches, and when an answer waits for the disks.
//
// # What it serves
//
//	GET /             the page
//	GET /static/...   its modules, style and icon, from the binary
//	GET /events       the stream
//	/v1/...           what static/openapi.json describes
//	GET /metrics      metrics for Prometheus; doc/prometheus/metrics.txt lists them
//	GET /livez        is the process alive? And /readyz: do reads and writes work?
//	GET /debug/pprof/ profiles, with Config.Profile and for this machine only
//
// Reading order: web.go (the server's life), routes.go, request.go, access.go (hosts, certificates and
// secrets) and errors.go. For the page: sse.go (the common part of all streams), page_stream.go (its
// contents and pace) and page_events.go (how they are encoded). The page begins at static/main.js.
// static/tree.js is its tree, independent of the document, and static/list.js shows the rows of it that
// are in sight.
//
// For /v1: query.go (parameters), view.go (the state of the store that they select), read.go,
// changes.go, write.go, txn.go and watch.go. watches.go and shared_stream.go send many watches together.
// A watch is cheap because of detached_stream.go, encoded_changes.go and disk_waits.go. For the limits:
// conn_limit.go, admission.go and slow_readers.go, and for expensive reads turns.go, footprint.go and
// large_answer.go. The page also uses search.go, export.go, check_edit.go, undo_plan.go, transfer_plan.go
// and deletion_plan.go.
//
// # The stream
//
// Events arrive in this order, with JSON as data:
//
//	hello  {name, id, addr, user, rev, since}: the cluster, the node, its address, the user if there is one, the revision now, and the earliest
//	       time in the history if that has one; also restricted, for a user with rules, and reader, for the read-only
//	       secret; once, at the start
//	reset  what follows, up to the next rev, is the whole tree
//	files  [{path, rev, text | hex, len, cut, time, by} | {path, del}, ...], deletions first. The
//	       file of a service, or of its failed check, also has its address, and checked
//	rev    N: all files events up to here make up the tree at revision N
//	beat   nothing happened for a while, but the stream is alive
//
// A rev event carries an id: the revision, and a token for this server and the client's permissions. A
// browser that reconnects with this id (header Last-Event-ID, or the parameter "last") continues after
// that revision, without a gap. If the history no longer reaches back so far, or the id is from another
// server or other permissions, the browser gets a reset and the whole tree instead.
//
// Values are sent as text, or as hex if they are not text, and cut to their first 200 bytes. len is the
// size of the whole value in bytes. False and 0 are left out.
//
// Changes are coalesced: a file that changed many times since the last batch is sent once, in its
// current state. After a batch the stream pauses, for 50 ms, or up to 500 ms if the batch was large. So
// a storm of writes costs a browser at most about 20,000 lines a second, or about 35,000 with full
// batches (maxBatch). A stream has no queue. It is a cursor into the store's history, one batch, and
// one buffer. If it falls behind the history, it starts again with a reset. The whole tree comes in parts
// of 1 MiB, each of which takes a turn among the user's expensive reads.
//
// # The cluster
//
// /v1/cluster reports the state of the cluster, as this node sees it. It also answers without a quorum.
// cluster.go reads the nodes' files in the tree. cluster_health.go, which is pure, combines them with
// this node's own view of the members. Package health provides the verdict. This node may hear nothing
// from a node that is not a member. Such a node counts as alive while it writes its pulse (heartbeat),
// and this node's pulses measure the time.
//
// # What is protected, and what is not
//
// If reads require a secret (Config.Secrets), all of this requires one, as the password of HTTP basic
// authentication, with any user name. A user's own name and secret work too, within that user's rules.
// The metrics secret allows only /metrics, /v1/health and /readyz. Without a secret a client gets only
// status 401, and the short answers of /livez and /readyz. If reads require no secret, every client
// that can reach the address can read the whole store. Below /v1 each request, also a write, needs the
// access level of its verb in the protocol. A wrong secret is refused, as with ACCESS, except for those
// short answers.
//
// A reader's browser is protected against other sites that it visits:
//
//   - A site whose DNS name is made to point here (DNS rebinding) gets 403: the Host header has to be an
//     IP address, localhost, this machine's host name, or one of Config.Hosts, also with a private
//     domain behind it. The names in the node's certificate are allowed too. A site that is allowed as a
//     host is trusted completely.
//   - Scripts of other origins cannot read anything, because there are no CORS headers. The streams, the
//     values and all of /v1 also refuse a request (403) if the browser says that another origin sent it.
//     So no other origin can write, or use up the streams. Links to the page work.
//   - Values are never markup: the page sets text only, and its Content-Security-Policy allows no inline
//     script or style, no other origin, no frame around it, and (trusted types) no string as markup.
//     Single values are sent as application/octet-stream, and browsers may not guess another type.
//
// The traffic is not protected if it is plain HTTP, that is, without Config.Keys. That includes the
// secret.
package web
