package main

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/cmd/internal/logqueue"
)

// droppedLinesMetric returns the counter of the lines that the node's log has lost.
func droppedLinesMetric(queue *logqueue.Queue) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "doozerd_log_dropped_lines_total",
		Help: "Log lines dropped because the log was blocked or could not be written.",
	}, func() float64 { return float64(queue.Dropped()) })
}
