package web

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/verbs"
	"github.com/ha/doozer/store"
)

// This file lists the metrics. doc/prometheus/metrics.txt has the same list, for the tests of alerts and
// for readers. A counter's series exists even while it is 0, so that Prometheus sees the first error as
// an increase. Add a new counter to internal/api/tally first.

// nodeMetrics sends the metrics of the node and its clients.
func (s *Server) nodeMetrics(to metrics, st *proto.Status) {
	id, _ := s.cfg.Store.View().Get(ctl.ID)
	expires := math.Inf(1)
	if s.cfg.Keys != nil {
		expires = float64(s.cfg.Keys.Expires().Unix())
	}
	gauge(to, "build_info", "Always 1; the label has the program's version.", 1, "version", st.Version)
	gauge(to, "node_info", "Always 1; the labels identify the node.",
		1, "cluster", st.Cluster, "id", st.ID, "addr", st.Addr)
	gauge(to, "cluster_info",
		"Always 1; the label has the id of the cluster, which changes when a new cluster replaces it.",
		1, "id", labelText(id))
	gauge(to, "uptime_seconds", "Time since the node started serving.", time.Since(s.began).Seconds())
	gauge(to, "certificate_expires_seconds",
		"Time at which the node's certificate expires, in seconds since 1970; +Inf without TLS.", expires)

	gauge(to, "clients", "Client connections: those over TCP, and those over HTTP whose request waits.", st.Clients)
	gauge(to, "clients_max", "Limit on client connections (-max-clients).", st.MaxClients)
	gauge(to, "client_watches", "Watches of clients, and their other requests that can wait without limit.", st.Streams)
	gauge(to, "client_watches_max", "Limit on the watches of clients (-max-watches).", st.MaxStreams)
	gauge(to, "mirrors_rejecting", "Mirrors at this node whose check rejects their files.", followers.CountRejecting(st.Rejections))
	gauge(to, "client_memory_bytes", "Memory of clients' connections, watches and open requests.", s.limits.Ledger.Used())
	gauge(to, "client_memory_max_bytes", "Limit on the memory of clients.", s.limits.Most().Memory)
	gauge(to, "client_reads_waiting", "Expensive reads that wait for their turn.", s.limits.Ledger.WaitingReads())
	counter(to, "clients_refused_total",
		"Clients, watches and requests that the node has refused because it was full, over TCP and HTTP.", st.Refused)
	gauge(to, "sessions", "Sessions in the cluster.", st.Sessions)
	gauge(to, "writes_waiting", "Writes waiting to be proposed.", st.Waiting)
	gauge(to, "writes_proposed", "Writes that this node has proposed and the members have not decided.", st.Proposed)

	used := s.limits.Usage()
	gauge(to, "page_connections", "HTTP connections.", s.conns.count())
	gauge(to, "page_connections_max", "Limit on HTTP connections while there are no TCP clients.", used.MaxHTTPConns)
	gauge(to, "page_streams", "Open streams of the web UI, and watches over HTTP.", used.HTTPStreams)
	gauge(to, "page_streams_max",
		"Limit on streams of the web UI and watches over HTTP while there are no TCP clients.",
		used.MaxHTTPStreams)
}

// storeMetrics sends the metrics of the tree and its history.
func (s *Server) storeMetrics(to metrics, st *proto.Status) {
	gauge(to, "revision", "Revision of the latest change.", st.Rev)
	gauge(to, "applied_revision", "Revision up to which this node has applied the log.", st.Applied)
	gauge(to, "first_kept_revision", "Lowest revision that can still be read.", st.FirstKept)
	gauge(to, "compared_revision", "Revision at which this node last compared its tree with others; 0 before that.",
		st.Trees.Compared)
	gauge(to, "lag_revisions", "Revisions that this node is behind the most advanced member.",
		health.NewestRev(st)-st.Applied)
	gauge(to, "lag_seconds", "Time for which this node has lacked a change that another one has applied.",
		secondsOr(st.LagMS, 0))

	sizes := s.cfg.Store.Sizes()
	gauge(to, "files", "Files in the tree.", sizes.Files)
	gauge(to, "stored_bytes", "Size of the tree: values, paths, and 150 bytes for each file and directory.",
		sizes.Bytes)
	gauge(to, "stored_max_bytes", "Limit on the size of the tree (-max-bytes, or the disks); +Inf without a limit.",
		limitGauge(s.cfg.Store.Limit()))
	gauge(to, "history_changes", "Changes in the history.", sizes.Changes)
	gauge(to, "history_max_changes", "Limit on the changes in the history (-hist).", sizes.MaxChanges)
	gauge(to, "history_bytes", "Memory that the history takes in addition to the tree.", sizes.HistoryBytes)
	gauge(to, "history_max_bytes", "Limit on the memory of the history (-histbytes).", sizes.MaxHistoryBytes)
	gauge(to, "watches", "Open watches, including those of the web UI and the node itself.", sizes.Watches)

	for _, q := range s.cfg.Store.Quotas() {
		gauge(to, "quota_used_bytes", "Size of everything below a directory with a quota.", q.Used, "dir", q.Dir)
		gauge(to, "quota_max_bytes", "Quota of the directory; +Inf if its file does not hold a size.",
			limitGauge(q.Max), "dir", q.Dir)
	}
}

// memberMetrics sends the metrics of the cluster's members. It counts up to maxNodes nodes and
// slots.
func (s *Server) memberMetrics(to metrics, st *proto.Status) {
	v := s.cfg.Store.View()
	slots, free := listEntries(v, ctl.Slots), 0
	for _, slot := range slots {
		if id, _ := v.Get(ctl.SlotFile(slot)); ctl.IsFree(id) {
			free++
		}
	}
	gauge(to, "nodes", "Registered nodes, including the members.", len(listEntries(v, ctl.Nodes)))
	gauge(to, "slots", "Slots for members.", len(slots))
	gauge(to, "slots_free", "Slots without a member.", free)

	gauge(to, "member", "1 if this node is a voting member.", boolMetric(st.Member))
	gauge(to, "writable", "1 if this node proposes writes itself, 0 if it forwards them to a member.",
		boolMetric(st.Writable))
	gauge(to, "members", "Members of the cluster.", len(st.Members))
	gauge(to, "members_heard", "Members that are reachable from this node, including itself.", health.Responsive(st))
	gauge(to, "quorum_members", "Members needed for a quorum.", st.Quorum)
	gauge(to, "lease_seconds",
		"Time left on this node's read lease; +Inf if it is the only member.",
		secondsOr(st.LeaseMS, math.Inf(1)))

	for _, m := range st.Members {
		addr, _ := v.Get(ctl.NodeFile(m.ID, ctl.Addr))
		full, _ := v.Get(ctl.NodeFile(m.ID, ctl.FullAddr))
		labels := []string{"id", m.ID, "addr", labelText([]byte(ctl.WholeAddr(string(addr), string(full))))}
		gauge(to, "member_lag_revisions",
			"Revisions that a member is behind the most advanced one, by its latest report.",
			health.NewestRev(st)-m.Applied, labels...)
		gauge(to, "member_lag_seconds",
			"Time for which a member has lacked a change that this node has applied, by its latest report.",
			secondsOr(m.LagMS, 0), labels...)
		gauge(to, "member_silent_seconds",
			"Time since this node's last message from a member, or since its start if there was none.",
			secondsOr(m.HeardMS, time.Since(s.began).Seconds()), labels...)
		gauge(to, "member_suspect",
			"1 for a member that this node treats as failed: unreachable, partitioned, or far behind.",
			boolMetric(m.Suspect), labels...)
		gauge(to, "member_slow",
			"1 for a member that a quorum finds repeatedly late. Writes do not wait for it, but its own clients do.",
			boolMetric(m.Slow), labels...)
		gauge(to, "member_answer_seconds",
			"Typical round-trip time from this node to a member; 0 for the node itself, and at a follower, which "+
				"does not measure it.",
			float64(m.AnswerUS)/1e6, labels...)
	}
}

// maxCountedServices bounds the series of serviceMetrics. Beyond it, the services that are last by
// name have none.
const maxCountedServices = 1000

// serviceMetrics sends the number of instances in each state. Monitors get the names of services,
// because an alert has to say which one is down, but nothing about a single instance. Files nested
// deeper than service/instance are ignored: their directories can be instances, as in web/10.0.0.1/80,
// or a large tree of other files.
func serviceMetrics(to metrics, v store.View) {
	counts := make(map[string]map[services.State]int)
	for _, r := range services.ReadRecords(v, services.DefaultDir+"/*", services.DefaultDir+"/*/*") {
		s := r.Status()
		name := labelText([]byte(s.Service)) // long names can share a label
		if counts[name] == nil {
			counts[name] = make(map[services.State]int)
		}
		counts[name][s.State]++
	}

	names := slices.Sorted(maps.Keys(counts))
	counted := names[:min(len(names), maxCountedServices)]
	gauge(to, "services_omitted", "Services that doozerd_service_instances leaves out, beyond the first 1,000 by name.",
		len(names)-len(counted))
	for _, name := range counted {
		for _, state := range services.States() {
			gauge(to, "service_instances",
				"Instances of a service in /services, by the state that doozer services shows. "+
					"A service without files has no series.",
				counts[name][state], "service", name, "state", string(state))
		}
	}
}

// recoveryMetrics sends the metrics of the journals.
func recoveryMetrics(to metrics, r *proto.RecoveryStatus) {
	var recoveredAt int64
	if r.Last != nil {
		recoveredAt = r.Last.At.Unix()
	}

	gauge(to, "recovery_on",
		"1 if the cluster is persistent: it recovers from its journals after a majority of its members has crashed.",
		boolMetric(r.On))
	gauge(to, "durable_revision",
		"Revision up to which a quorum of the members' journals has the tree on disk; 0 without journals.",
		r.Durable)
	gauge(to, "durable_behind_seconds",
		"Age of the oldest change that a quorum of the journals does not have on disk; 0 if there is none.",
		float64(r.BehindMS)/1000)
	gauge(to, "recovered_timestamp_seconds",
		"Time of the latest recovery, in seconds since 1970; 0 if there was none.", recoveredAt)
	for _, j := range r.Journals {
		gauge(to, "journal_behind_seconds",
			"Age of the oldest change that a member's journal does not have on disk; 0 if there is none.",
			float64(j.BehindMS)/1000, "id", labelText([]byte(j.ID)), "addr", labelText([]byte(j.Addr)))
	}
}

// countedMetrics sends the node's counters.
func (s *Server) countedMetrics(to metrics, c *tally.Counters) {
	counter(to, "wrong_secrets_total",
		"Wrong secrets from clients, including HTTP passwords, and from nodes. HTTP requests without the certificate that clients need count, too.",
		c.WrongSecrets.Load())
	counter(to, "old_secrets_total",
		"Logins with an old secret during a rotation: these clients need the new one.", c.OldSecrets.Load())
	counter(to, "watch_events_total", "Changes sent to clients' watches.", c.Events.Load())
	counter(to, "snapshots_sent_total", "Snapshots of the whole tree sent to other nodes.", c.Snapshots.Load())
	counter(to, "messages_dropped_total", "Messages to other nodes dropped because the connection was too slow.",
		c.Dropped.Load())
	histogram(to, "write_duration_seconds",
		"Write latency at this node, over TCP and HTTP, including the wait for the disks and the node's own writes.",
		c.Writes.Load())
	histogram(to, "read_duration_seconds",
		"Latency of linearizable reads, over TCP and HTTP, sampled for one in eight batches.",
		c.Reads.Load())

	for verb, info := range verbs.Protocol().All() {
		if info.Does != verbs.Peers {
			counter(to, "requests_total", "Requests from clients, by verb; without HTTP requests.",
				c.Requests[verb].Load(), "verb", verb.String())
		}
	}

	failed := map[string]int64{
		"no quorum":       c.NoQuorum.Load(),
		"outcome unknown": c.Unknown.Load(),
		"over quota":      c.Full.Load(),
		"node full":       c.Crowded.Load(),
	}
	for code, name := range proto.Response_Err_name {
		failed[name] = c.Errors[code].Load()
	}
	for name, n := range failed {
		counter(to, "request_errors_total",
			"Requests from clients that failed, by error: a name of the protocol, no quorum, outcome unknown, over quota or node full.",
			n, "error", name)
	}

	s.connectionMetrics(to, c)
	for with, traffic := range map[string]*proto.Traffic{"clients": &c.Clients, "nodes": &c.Nodes} {
		counter(to, "received_bytes_total", "Bytes received from clients and from other nodes; without HTTP.",
			traffic.Received.Load(), "from", with)
		counter(to, "sent_bytes_total", "Bytes sent to clients and to other nodes; without HTTP.",
			traffic.Sent.Load(), "to", with)
	}

	for _, r := range load.Group(append(c.Waiting.Rows(), load.Row{}), load.ByUser) {
		gauge(to, "user_writes_waiting",
			"Writes of clients waiting to be proposed, by user; a name appears only while its writes wait.",
			r.Waiting, "user", r.User)
	}

	http := c.HTTP.Totals()
	counter(to, "http_requests_total", "Requests over HTTP, including health checks and scrapes.", http.Requests)
	counter(to, "http_received_bytes_total", "Bytes in the bodies of HTTP requests.", http.Received)
	counter(to, "http_sent_bytes_total", "Bytes in the bodies of HTTP responses, including watches.", http.Sent)
	for port, n := range map[string]int64{load.TCP: c.TCP.Totals().Refusals, load.HTTP: http.Refusals} {
		counter(to, "refusals_total",
			"Failed logins, and requests denied by permissions, quotas or limits.", n, "port", port)
	}
}

// connectionMetrics sends the counts of TLS handshakes, and of the connections that the node has ended.
func (s *Server) connectionMetrics(to metrics, c *tally.Counters) {
	ended := map[string]int64{
		"full":      c.Ended.Full.Load(),
		"crowded":   c.Ended.Crowded.Load(),
		"slow":      c.Ended.Slow.Load(),
		"unread":    c.Ended.Unread.Load(),
		"malformed": c.Ended.Malformed.Load(),
		"tls":       0,
	}
	ended["page crowded"] = s.conns.evicted.Load()
	var handshakes secure.HandshakeCounts
	if s.cfg.Keys != nil {
		ended["tls"], handshakes = s.cfg.Keys.Refused(), s.cfg.Keys.Handshakes()
	}
	counter(to, "tls_handshakes_total", handshakesHelp, handshakes.Completed, "result", "completed")
	counter(to, "tls_handshakes_total", handshakesHelp, handshakes.Failed, "result", "failed")
	counter(to, "tls_handshakes_total", handshakesHelp, handshakes.Skipped, "result", "skipped")
	for why, n := range ended {
		counter(to, "connections_ended_total", endsHelp, n, "why", why)
	}
}

// handshakesHelp explains the results of handshakes.
const handshakesHelp = "TLS handshakes that clients and nodes began at both ports, by result: " +
	"completed, failed (computed in vain), or skipped (the connection ended before its turn)."

// endsHelp explains the reasons for which connections are ended.
const endsHelp = "Connections that this node closed because of a limit or a fault of the client, by reason. " +
	"full: too many clients. crowded: it made room for other new connections or large requests. " +
	"slow: a request took too long. unread: the client did not read. malformed: no request, or too long. " +
	"tls: the handshake failed. page crowded: too many HTTP connections."
