package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/proto"
)

// journalMetrics returns the metrics of the journal next to this node.
func journalMetrics(state func() *proto.OwnJournal) []prometheus.Collector {
	gauge := func(name, help string, of func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "doozerd_own_journal", Name: name, Help: help},
			of)
	}
	return []prometheus.Collector{
		gauge("working", "1 if this node's journal is written without an error, 0 if not.", func() float64 {
			if state().Problem == "" {
				return 1
			}
			return 0
		}),
		gauge("revision", "The revision up to which this node's journal has everything on disk.",
			func() float64 { return float64(state().Rev) }),
		gauge("free_bytes", "Free space on the disk of this node's data directory.", func() float64 {
			return float64(state().Free)
		}),
		gauge("verified_timestamp_seconds", "When this node's journal was last verified; 0: not since its start.",
			func() float64 { return float64(max(0, state().Verified.Unix())) }),
		gauge("damaged_parts", "Damaged parts of the history in this node's journal, as of the last verification.",
			func() float64 { return float64(state().Damaged) }),
		gauge("oldest_revision", "Oldest revision that can be restored from this node's journal.",
			func() float64 { return float64(state().Oldest) }),
		gauge("oldest_timestamp_seconds", "Oldest time that can be restored from this node's journal; 0: unknown.",
			func() float64 { return float64(max(0, state().OldestTime.Unix())) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "doozerd_own_journal_repairs_total",
			Help: "Snapshots requested because the newest tree in this node's journal was damaged.",
		}, func() float64 { return float64(state().Repairs) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "doozerd_own_journal_log_dropped_lines_total",
			Help: "Log lines that the writer of this node's journal has dropped.",
		}, func() float64 { return float64(state().DroppedLogLines) }),
		prometheus.CollectorFunc(func(to chan<- prometheus.Metric) {
			desc := prometheus.NewDesc("doozerd_own_journal_sync_duration_seconds",
				"Time that this node's journal takes to write and fsync a batch; absent while it reports none.", nil, nil)
			if syncs := state().Syncs; syncs.N() > 0 { // zeros after an unreadable status would look like a reset
				to <- prometheus.MustNewConstHistogram(desc, syncs.N(), syncs.Seconds, syncs.Cumulative())
			}
		}),
	}
}
