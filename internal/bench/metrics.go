package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The series of Doozer's metrics that a drill reads.
const (
	clientsSeries   = "doozerd_clients"
	completedSeries = `doozerd_tls_handshakes_total{result="completed"}`
	failedSeries    = `doozerd_tls_handshakes_total{result="failed"}` // computed in vain
)

// readSeries returns the sum of some series at each node.
func (s *system) readSeries(ctx context.Context, series ...string) ([]float64, error) {
	values := make([]float64, len(s.procs))
	for node := range values {
		var page []byte
		err := untilDone(ctx, func(ctx context.Context) (err error) {
			page, err = s.cluster.Get(ctx, node, "/metrics")
			return err
		})
		for i := 0; i < len(series) && err == nil; i++ {
			var value float64
			value, err = findSeries(string(page), series[i])
			values[node] += value
		}
		if err != nil {
			return nil, fmt.Errorf("metrics of %s: %w", s.addrs[node], err)
		}
	}
	return values, nil
}

// findSeries returns a value from a page of metrics. A missing series is an error, because a zero
// would meet a goal.
func findSeries(page, series string) (float64, error) {
	for line := range strings.Lines(page) {
		if value, ok := strings.CutPrefix(line, series+" "); ok {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("there is no %s", series)
}

// findBusiest returns the node with the most clients.
func (s *system) findBusiest(ctx context.Context) (int, error) {
	clients, err := s.readSeries(ctx, clientsSeries)
	if err != nil {
		return 0, err
	}
	return slices.Index(clients, slices.Max(clients)), nil
}

// counters has the last value of a counter for each process. A restarted node begins at zero.
type counters map[*testcluster.Process]float64

// advance stores the present values, and returns the sum of their increases.
func (c counters) advance(procs []*testcluster.Process, values []float64) (increase float64) {
	for i, p := range procs {
		increase += values[i] - c[p]
		c[p] = values[i]
	}
	return increase
}
