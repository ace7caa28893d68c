package web

import (
	"math"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/verbs"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server/tally"
	"github.com/ha/doozer/store"
)

// plainMetrics returns the metrics without labels. doc/prometheus/metrics.txt has the same list, for the tests of alerts and for readers.
func plainMetrics() []value {
	gauge := func(name, help string, of func(*reading) float64) value {
		return value{newDesc(name, help), prometheus.GaugeValue, func(r *reading, _ *tally.Counters) float64 { return of(r) }}
	}
	counter := func(name, help string, of func(*tally.Counters) int64) value {
		return value{newDesc(name, help), prometheus.CounterValue, func(_ *reading, c *tally.Counters) float64 { return float64(of(c)) }}
	}
	return []value{
		gauge("uptime_seconds", "Time since the node started serving.", func(r *reading) float64 { return r.up.Seconds() }),
		gauge("revision", "Revision of the latest change.", func(r *reading) float64 { return float64(r.Rev) }),
		gauge("applied_revision", "Revision up to which this node has applied the log.", func(r *reading) float64 { return float64(r.Applied) }),
		gauge("first_kept_revision", "Lowest revision that can still be read.", func(r *reading) float64 { return float64(r.FirstKept) }),
		gauge("lag_revisions", "Revisions that this node is behind the most advanced member.", func(r *reading) float64 { return float64(r.newestRev() - r.Applied) }),

		gauge("files", "Files in the tree.", func(r *reading) float64 { return float64(r.sizes.Files) }),
		gauge("stored_bytes", "Size of the tree: values, paths, and 150 bytes for each file and directory.", func(r *reading) float64 { return float64(r.sizes.Bytes) }),
		gauge("stored_max_bytes", "Limit on the size of the tree (-max-bytes); +Inf without a limit.", func(r *reading) float64 { return mostBytes(r.sizes.MaxBytes) }),
		gauge("history_changes", "Changes in the history.", func(r *reading) float64 { return float64(r.sizes.Changes) }),
		gauge("history_max_changes", "Limit on the changes in the history (-hist).", func(r *reading) float64 { return float64(r.sizes.MaxChanges) }),
		gauge("history_bytes", "Memory that the history takes in addition to the tree.", func(r *reading) float64 { return float64(r.sizes.HistoryBytes) }),
		gauge("history_max_bytes", "Limit on the memory of the history (-histbytes).", func(r *reading) float64 { return float64(r.sizes.MaxHistoryBytes) }),

		gauge("member", "1 if this node is a member.", func(r *reading) float64 { return boolMetric(r.Member) }),
		gauge("writable", "1 if this node proposes writes itself, 0 if it passes them on to a member.", func(r *reading) float64 { return boolMetric(r.Writable) }),
		gauge("nodes", "Registered nodes, including the members.", func(r *reading) float64 { return float64(r.nodes) }),
		gauge("slots", "Slots for members.", func(r *reading) float64 { return float64(r.slots) }),
		gauge("slots_free", "Slots without a member.", func(r *reading) float64 { return float64(r.free) }),
		gauge("members", "Members of the cluster.", func(r *reading) float64 { return float64(len(r.Members)) }),
		gauge("members_heard", "Members that this node hears, including itself.", func(r *reading) float64 { return float64(r.membersHeard()) }),
		gauge("quorum_members", "Members that make a majority.", func(r *reading) float64 { return float64(r.Quorum) }),
		gauge("lease_seconds", "Time for which this node can still read without asking other members; +Inf if it is the only one.", leaseSeconds),

		gauge("recovery_on", "1 if the cluster recovers its tree by itself after a majority of its members has lost it.", func(r *reading) float64 { return boolMetric(r.recoveryStatus().On) }),
		gauge("durable_revision", "Revision up to which a majority of the members' journals has the tree on disk; 0 while recovery is off.", func(r *reading) float64 { return float64(r.recoveryStatus().Durable) }),
		gauge("durable_behind_seconds", "Age of the oldest change that no majority of these journals has on disk; 0 if there is none.", func(r *reading) float64 { return float64(r.recoveryStatus().BehindMS) / 1000 }),
		gauge("recovered_timestamp_seconds", "Time of the latest recovery, in seconds since 1970; 0 if there was none.", recoveredAt),

		gauge("clients", "Client connections.", func(r *reading) float64 { return float64(r.Clients) }),
		gauge("clients_max", "Limit on client connections (-max-clients).", func(r *reading) float64 { return float64(r.MaxClients) }),
		gauge("client_watches", "Watches of clients, and their other requests that can wait without limit.", func(r *reading) float64 { return float64(r.Streams) }),
		gauge("client_watches_max", "Limit on the watches of clients (-max-watches).", func(r *reading) float64 { return float64(r.MaxStreams) }),
		gauge("sessions", "Sessions in the cluster.", func(r *reading) float64 { return float64(r.Sessions) }),
		gauge("watches", "Open watches, including those of the web page and the node itself.", func(r *reading) float64 { return float64(r.sizes.Watches) }),
		gauge("writes_waiting", "Writes waiting to be proposed.", func(r *reading) float64 { return float64(r.Waiting) }),
		gauge("writes_proposed", "Writes that this node has proposed and the members have not decided.", func(r *reading) float64 { return float64(r.Proposed) }),

		counter("wrong_secrets_total", "Wrong secrets from clients, including HTTP passwords, and from nodes. HTTP requests without the certificate that clients need count, too.", func(c *tally.Counters) int64 { return c.WrongSecrets.Load() }),
		counter("old_secrets_total", "Old secrets from clients while a secret is replaced: these clients need the new one.", func(c *tally.Counters) int64 { return c.OldSecrets.Load() }),
		counter("watch_events_total", "Changes sent to clients' watches.", func(c *tally.Counters) int64 { return c.Events.Load() }),
		counter("snapshots_sent_total", "Copies of the whole tree sent to other nodes.", func(c *tally.Counters) int64 { return c.Snapshots.Load() }),
		counter("messages_dropped_total", "Messages to other nodes dropped because the connection was too slow.", func(c *tally.Counters) int64 { return c.Dropped.Load() }),
	}
}

// histogramMetrics returns the histograms.
func histogramMetrics() []timing {
	return []timing{
		{newDesc("write_duration_seconds", "Time from the arrival of a write at this node to its answer, also over HTTP, including the node's own writes; 0 with a single member."),
			func(c *tally.Counters) *tally.Histogram { return &c.Writes }},
		{newDesc("read_duration_seconds", "Time from the arrival of a linearizable read to its answer, also over HTTP, measured for one in eight batches of reads."),
			func(c *tally.Counters) *tally.Histogram { return &c.Reads }},
	}
}

func boolMetric(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func mostBytes(bound int64) float64 {
	if bound == store.NoBound {
		return math.Inf(1)
	}
	return float64(bound)
}

func leaseSeconds(r *reading) float64 {
	if r.LeaseMS < 0 {
		return math.Inf(1)
	}
	return float64(r.LeaseMS) / 1000
}

// labelledMetrics returns the metrics with labels. Which series exist does not depend on the counts, so that Prometheus
// sees the first error as an increase.
func labelledMetrics() []row {
	return []row{
		{newDesc("build_info", "Always 1; the label has the program's version.", "version"), prometheus.GaugeValue,
			func(_ *Server, r *reading, yield func(float64, ...string)) { yield(1, r.Version) }},
		{newDesc("node_info", "Always 1; the labels identify the node.", "cluster", "id", "addr"), prometheus.GaugeValue,
			func(_ *Server, r *reading, yield func(float64, ...string)) { yield(1, r.Cluster, r.ID, r.Addr) }},
		{newDesc("cluster_info", "Always 1; the label has the id of the cluster, which changes when a new cluster replaces it.", "id"), prometheus.GaugeValue,
			func(s *Server, _ *reading, yield func(float64, ...string)) {
				id, _ := s.cfg.Store.View().Get(ctl.ID)
				yield(1, labelText(id))
			}},
		{newDesc("certificate_expires_seconds", "Time at which the node's certificate expires, in seconds since 1970; +Inf without TLS."), prometheus.GaugeValue,
			func(s *Server, _ *reading, yield func(float64, ...string)) {
				if s.cfg.Keys == nil {
					yield(math.Inf(1))
				} else {
					yield(float64(s.cfg.Keys.Expires().Unix()))
				}
			}},
		{newDesc("requests_total", "Requests from clients, by verb; without HTTP requests.", "verb"), prometheus.CounterValue, eachVerb},
		{newDesc("request_errors_total", "Requests from clients that failed, by error: a name of the protocol, no quorum, outcome unknown, over quota or node full.", "error"), prometheus.CounterValue, eachError},
		{newDesc("connections_ended_total", endsHelp, "why"), prometheus.CounterValue, eachEnd},
		ofPage("page_connections", "HTTP connections.", func(s *Server) int {
			n, _ := s.conns.connCount()
			return n
		}),
		ofPage("page_connections_max", "Limit on HTTP connections.", func(s *Server) int { return s.conns.most }),
		ofPage("page_streams", "Open web pages and watches over HTTP.", func(s *Server) int { return len(s.slots) }),
		ofPage("page_streams_max", "Limit on open web pages and watches over HTTP.", func(s *Server) int { return cap(s.slots) }),
		{newDesc("received_bytes_total", "Bytes received from clients and from other nodes.", "from"), prometheus.CounterValue,
			func(s *Server, _ *reading, yield func(float64, ...string)) {
				yield(float64(s.cfg.Counts.Clients.Received.Load()), "clients")
				yield(float64(s.cfg.Counts.Nodes.Received.Load()), "nodes")
			}},
		{newDesc("sent_bytes_total", "Bytes sent to clients and to other nodes.", "to"), prometheus.CounterValue,
			func(s *Server, _ *reading, yield func(float64, ...string)) {
				yield(float64(s.cfg.Counts.Clients.Sent.Load()), "clients")
				yield(float64(s.cfg.Counts.Nodes.Sent.Load()), "nodes")
			}},
		eachQuota("quota_used_bytes", "Size of everything below a directory with a quota.", func(q store.Quota) float64 { return float64(q.Used) }),
		eachQuota("quota_max_bytes", "Quota of the directory; +Inf if its file does not hold a size.", func(q store.Quota) float64 { return mostBytes(q.Max) }),
		{newDesc("journal_behind_seconds", "Age of the oldest change that a member's journal does not have on disk; 0 if there is none.", "id", "addr"), prometheus.GaugeValue, eachJournal},
		eachMember("member_lag_revisions", "Revisions that a member is behind the most advanced one, by its latest report.",
			func(r *reading, m *proto.MemberStatus) float64 { return float64(r.newestRev() - m.Applied) }),
		eachMember("member_silent_seconds", "Time since this node last heard a member, or since it started if it never did.",
			func(r *reading, m *proto.MemberStatus) float64 {
				if m.HeardMS < 0 {
					return r.up.Seconds()
				}
				return float64(m.HeardMS) / 1000
			}),
		eachMember("member_suspect", "1 for a member that this node treats as failed: silent, unable to hear others, or far behind.",
			func(_ *reading, m *proto.MemberStatus) float64 { return boolMetric(m.Suspect) }),
		eachMember("member_slow", "1 for a member that answers later than its distance explains. Writes do not wait for it, but its own clients do.",
			func(_ *reading, m *proto.MemberStatus) float64 { return boolMetric(m.Slow) }),
		eachMember("member_answer_seconds", "Time that a member usually takes to answer this node; 0 for the node itself, and at a follower, which does not measure it.",
			func(_ *reading, m *proto.MemberStatus) float64 { return float64(m.AnswerUS) / 1e6 }),
	}
}

// ofPage returns a metric of the web server itself.
func ofPage(name, help string, of func(*Server) int) row {
	return row{newDesc(name, help), prometheus.GaugeValue, func(s *Server, _ *reading, yield func(float64, ...string)) { yield(float64(of(s))) }}
}

func eachVerb(s *Server, _ *reading, yield func(float64, ...string)) {
	for verb, info := range verbs.Protocol().All() {
		if info.Does != verbs.Peers {
			yield(float64(s.cfg.Counts.Requests[verb].Load()), verb.String())
		}
	}
}

func eachError(s *Server, _ *reading, yield func(float64, ...string)) {
	for code, name := range proto.Response_Err_name {
		yield(float64(s.cfg.Counts.Errors[code].Load()), name)
	}
	yield(float64(s.cfg.Counts.NoQuorum.Load()), "no quorum")
	yield(float64(s.cfg.Counts.Unknown.Load()), "outcome unknown")
	yield(float64(s.cfg.Counts.Full.Load()), "over quota")
	yield(float64(s.cfg.Counts.Crowded.Load()), "node full")
}

// eachQuota returns a metric with one series for each directory that has a quota.
func eachQuota(name, help string, of func(store.Quota) float64) row {
	return row{newDesc(name, help, "dir"), prometheus.GaugeValue, func(s *Server, _ *reading, yield func(float64, ...string)) {
		for _, q := range s.cfg.Store.Quotas() {
			yield(of(q), q.Dir)
		}
	}}
}

// endsHelp explains the reasons that eachEnd yields.
const endsHelp = "Connections that this node closed because of a limit or a fault of the client, by reason. " +
	"full: too many clients. crowded: it made room for other new connections or large requests. " +
	"slow: a request took too long. unread: the client did not read. malformed: no request, or too long. " +
	"tls: the handshake failed. page crowded: too many HTTP connections."

func eachEnd(s *Server, _ *reading, yield func(float64, ...string)) {
	ended := &s.cfg.Counts.Ended
	yield(float64(ended.Full.Load()), "full")
	yield(float64(ended.Crowded.Load()), "crowded")
	yield(float64(ended.Slow.Load()), "slow")
	yield(float64(ended.Unread.Load()), "unread")
	yield(float64(ended.Malformed.Load()), "malformed")
	_, closed := s.conns.connCount()
	yield(float64(closed), "page crowded")
	refused := int64(0)
	if s.cfg.Keys != nil {
		refused = s.cfg.Keys.Refused()
	}
	yield(float64(refused), "tls")
}

// eachMember returns a metric with one series for each member, labelled with its id and address.
func eachMember(name, help string, of func(*reading, *proto.MemberStatus) float64) row {
	return row{newDesc(name, help, "id", "addr"), prometheus.GaugeValue, func(s *Server, r *reading, yield func(float64, ...string)) {
		v := s.cfg.Store.View()
		for i := range r.Members {
			m := &r.Members[i]
			addr, _ := v.Get(ctl.NodeFile(m.ID, ctl.Addr))
			yield(of(r, m), m.ID, labelText(addr))
		}
	}}
}

// labelText makes a label of a value from the tree. Such a value can be any bytes, but a label must be short text.
func labelText(value []byte) string {
	return strings.ToValidUTF8(string(value[:min(len(value), 100)]), "\uFFFD")
}
