package writer

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ha/doozer/internal/journaling/status"
)

// metrics has what /metrics reports, in the format of Prometheus.
type metrics struct {
	registry  *prometheus.Registry
	records   prometheus.Counter
	bytes     prometheus.Counter
	gaps      prometheus.Counter
	snapshots prometheus.Counter
	repairs   prometheus.Counter
}

const namespace = "doozer_backup"

func newMetrics(s *state) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
	}
	m := &metrics{
		registry: prometheus.NewRegistry(),
		records:  counter("records_total", "Revisions written to the journal."),
		bytes:    counter("written_bytes_total", "Bytes written to the journal's segments."),
		gaps: counter("gaps_total",
			"Times that changes were missing, so that a snapshot was fetched from the cluster."),
		snapshots: counter("snapshots_total", "Snapshots saved."),
		repairs:   counter("repairs_total", "Snapshots requested because the newest tree was damaged."),
	}
	commits := prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
		desc := prometheus.NewDesc(namespace+"_commit_duration_seconds", "Time to make a batch durable.", nil, nil)
		syncs := s.get(time.Now()).Syncs
		to <- prometheus.MustNewConstHistogram(desc, syncs.N(), syncs.Seconds, syncs.Cumulative())
	})
	droppedLines := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: namespace, Name: "log_dropped_lines_total",
		Help: "Log lines dropped because the log was blocked or could not be written.",
	}, func() float64 { return float64(s.get(time.Now()).DroppedLogLines) })

	m.registry.MustRegister(m.records, m.bytes, m.gaps, m.snapshots, m.repairs, commits, droppedLines,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	for i, g := range gaugesOf(status.Journal{}) {
		m.addGauge(g.name, g.help, nil, func() float64 { return gaugesOf(s.get(time.Now()))[i].value })
	}
	for _, what := range status.Components() {
		m.addGauge("failing", "1 while this part of the backup is failing.", prometheus.Labels{"source": string(what)},
			func() float64 { return s.failingGauge(what) })
	}
	return m
}

// gauge is a metric with its present value.
type gauge struct {
	name, help string
	value      float64
}

// gaugesOf returns the metrics that show a status.
func gaugesOf(h status.Journal) []gauge {
	return []gauge{
		{"durable_revision", "Revision up to which everything is on disk.", float64(h.Durable)},
		{"cluster_revision", "Latest known revision of the cluster.", float64(h.ClusterRev)},
		{"lag_revisions", "Revisions that the disk is behind the cluster.", float64(h.LagRevs)},
		{"lag_seconds", "Time for which the disk has been behind the cluster.", h.LagSeconds},
		{"snapshot_revision", "The newest snapshot's revision.", float64(h.Snapshot)},
		{"snapshot_timestamp_seconds", "Time at which the newest snapshot's revision was received; 0: no snapshot.",
			unixSeconds(h.SnapshotTime)},
		{"journal_gaps", "Recorded gaps in the journal, where changes are missing.", float64(h.JournalGaps)},
		{"verified_timestamp_seconds", "When all files were last verified; 0: not since the start.",
			unixSeconds(h.Verified)},
		{"damaged_parts", "Damaged parts of the history, as of the last verification.", float64(h.Damaged)},
		{"oldest_revision", "Oldest revision that can be restored.", float64(h.Oldest)},
		{"oldest_timestamp_seconds", "Oldest time that can be restored; 0: unknown.",
			unixSeconds(h.OldestTime)},
	}
}

func (m *metrics) addGauge(name, help string, labels prometheus.Labels, value func() float64) {
	opts := prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help, ConstLabels: labels}
	m.registry.MustRegister(prometheus.NewGaugeFunc(opts, value))
}

// addJournal adds the metrics of a journal from which a node recovers.
func (m *metrics) addJournal(id string, s *state) {
	m.addGauge("journal_info", "The id of the journal from which a node recovers.", prometheus.Labels{"journal": id},
		func() float64 { return 1 })
	m.addGauge("reported_revision", "Revision that this journal has reported to the cluster as durable.", nil,
		func() float64 { return float64(s.get(time.Now()).Reported) })
}

// unixSeconds returns a time in seconds since 1970, or 0 for an unknown time.
func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}

// metricsHandler answers /metrics, and /status with the status as JSON.
func metricsHandler(s *state) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.m.registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		now := s.get(time.Now())
		_ = now.WriteJSON(w) // An error means that the HTTP client is gone.
	})
	return mux
}
