package main

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// metrics has what /metrics reports, in the format of Prometheus.
type metrics struct {
	registry  *prometheus.Registry
	records   prometheus.Counter
	bytes     prometheus.Counter
	gaps      prometheus.Counter
	snapshots prometheus.Counter
	commits   prometheus.Histogram
}

const namespace = "doozer_backup"

func newMetrics(s *state) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help})
	}
	m := &metrics{
		registry:  prometheus.NewRegistry(),
		records:   counter("records_total", "Revisions written to the journal."),
		bytes:     counter("written_bytes_total", "Bytes written to the journal's segments."),
		gaps:      counter("gaps_total", "Times that changes were missing, and a snapshot taken of the cluster."),
		snapshots: counter("snapshots_total", "Snapshots saved."),
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Name: "commit_duration_seconds",
			Help: "Time to make a batch durable.", Buckets: prometheus.ExponentialBuckets(0.0002, 2, 16)}),
	}

	m.registry.MustRegister(m.records, m.bytes, m.gaps, m.snapshots, m.commits,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	gauge := func(name, help string, of func(health) float64) {
		opts := prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help}
		m.registry.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return of(s.get(time.Now())) }))
	}

	gauge("durable_revision", "Up to this revision all is on disk.", func(n health) float64 {
		return float64(n.Durable)
	})
	gauge("cluster_revision", "The cluster's revision, a moment ago.", func(n health) float64 {
		return float64(n.ClusterRev)
	})
	gauge("lag_revisions", "By how many revisions the disk is behind the cluster.", func(n health) float64 {
		return float64(n.LagRevs)
	})
	gauge("lag_seconds", "For how long the disk has been behind the cluster.", func(n health) float64 {
		return n.LagSeconds
	})
	gauge("snapshot_revision", "The newest snapshot's revision.", func(n health) float64 { return float64(n.Snapshot) })
	gauge("snapshot_timestamp_seconds",
		"When the newest snapshot's revision was heard of; 0: there is none.", func(n health) float64 {
			return unixSeconds(n.SnapshotTime)
		})

	gauge("journal_gaps", "How often the journal says that changes are missing.", func(n health) float64 {
		return float64(n.JournalGaps)
	})
	for _, what := range allComponents() {
		opts := prometheus.GaugeOpts{Namespace: namespace, Name: "failing", Help: "1 while that does not work.",
			ConstLabels: prometheus.Labels{"source": string(what)}}
		m.registry.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return s.failingGauge(what) }))
	}
	return m
}

// addJournal adds the metrics of a journal from which a node recovers.
func (m *metrics) addJournal(id string, s *state) {
	m.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace:   namespace,
			Name:        "journal_info",
			Help:        "The id of the journal from which a node recovers.",
			ConstLabels: prometheus.Labels{"journal": id},
		}, func() float64 { return 1 }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Namespace: namespace,
			Name:      "reported_revision",
			Help:      "The cluster knows that all is on disk here up to this revision.",
		},
			func() float64 { return float64(s.get(time.Now()).Reported) }))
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
		_ = writeJSON(w, s.get(time.Now())) // the reader is gone
	})
	return mux
}
