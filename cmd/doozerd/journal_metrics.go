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
		gauge("free_bytes", "Free space on the disk of this node's journal.", func() float64 {
			return float64(state().Free)
		}),
	}
}
