package web

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/store"
)

// scrapeTimeout is how long the node may take to report its status. After that the answer is status
// 500 without metrics, because a part of them could be mistaken for all.
const scrapeTimeout = 2 * time.Second

// metricsHandler serves /metrics: the node's state at the time of the request, and its counters.
func (s *Server) metricsHandler() http.Handler { return newMetricsHandler(collector{s}, s.cfg.Metrics) }

// newMetricsHandler serves the metrics of a node, those of the process, and further ones.
func newMetricsHandler(node prometheus.Collector, further []prometheus.Collector) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(node, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(further...)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// collector reads a node's state and counters when Prometheus asks.
type collector struct{ *Server }

// Describe sends nothing: each metric brings its description.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends all metrics, or a single invalid one that carries the error.
func (c collector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(c.serving, scrapeTimeout)
	defer cancel()
	st, err := api.StatusAfterRead(ctx, c.cfg.Node)
	if err != nil {
		to <- prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
		return
	}

	if st.SessionUse != nil {
		st.SessionUse.User = "" // Metrics name no client.
	}
	for i := range st.Rejections {
		st.Rejections[i].Glob = "" // Clients choose their globs, and each new label would be a new series.
	}
	healthMetrics(to, health.Assess(health.ReadFacts(st, c.cfg.Store.View())))
	c.nodeMetrics(to, st)
	c.storeMetrics(to, st)
	c.memberMetrics(to, st)
	serviceMetrics(to, c.cfg.Store.View())
	recoveryMetrics(to, recoveryOf(st))
	c.countedMetrics(to, c.cfg.Counts)
}

// metrics receives the metrics of one scrape.
type metrics = chan<- prometheus.Metric

// gauge sends one series of a gauge. labels alternates between names and values.
func gauge[T int | int64 | float64](to metrics, name, help string, value T, labels ...string) {
	to <- prometheus.MustNewConstMetric(newDesc(name, help, labels), prometheus.GaugeValue, float64(value))
}

// counter sends a metric whose value never decreases.
func counter(to metrics, name, help string, value int64, labels ...string) {
	to <- prometheus.MustNewConstMetric(newDesc(name, help, labels), prometheus.CounterValue, float64(value))
}

// histogram sends times in the form of Prometheus, where each bucket includes all lower ones.
func histogram(to metrics, name, help string, times tally.Times) {
	buckets, below := make(map[float64]uint64), uint64(0)
	for i, bound := range tally.Bounds() {
		below += uint64(times.Counts[i])
		buckets[float64(bound.Microseconds())/1e6] = below // whole microseconds, so that the bound has few digits
	}
	to <- prometheus.MustNewConstHistogram(newDesc(name, help, nil), uint64(times.N()), times.Sum.Seconds(), buckets)
}

func newDesc(name, help string, labels []string) *prometheus.Desc {
	byName := prometheus.Labels{}
	for label := range slices.Chunk(labels, 2) {
		byName[label[0]] = label[1]
	}
	return prometheus.NewDesc("doozerd_"+name, help, nil, byName)
}

// secondsOr converts milliseconds to seconds. If ms is negative, it returns its second argument.
func secondsOr(ms int64, otherwise float64) float64 {
	if ms < 0 {
		return otherwise
	}
	return float64(ms) / 1000
}

func boolMetric(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func limitGauge(bound int64) float64 {
	if bound == store.NoBound {
		return math.Inf(1)
	}
	return float64(bound)
}

// labelText makes a label of a value from the tree. Such a value can be any bytes, but a label must
// be short text.
func labelText(value []byte) string {
	return strings.ToValidUTF8(string(value[:min(len(value), 100)]), "\uFFFD")
}
