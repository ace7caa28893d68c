package etcdchild

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	protobuf "google.golang.org/protobuf/proto"
)

// Metrics returns the node's metrics about the child, and the metrics that the child reports. The node
// serves both, so the child needs no metrics port, and the node's access control applies.
func (s *Supervisor) Metrics() []prometheus.Collector {
	working := prometheus.GaugeOpts{Name: "doozerd_etcd_working",
		Help: "1 if the doozer-etcd of this node serves without a problem, 0 if not."}
	restarts := prometheus.CounterOpts{Name: "doozerd_etcd_restarts_total",
		Help: "Times that this node's doozer-etcd has exited or failed to start."}

	return []prometheus.Collector{
		prometheus.NewGaugeFunc(working, func() float64 {
			if st := s.Status(); st.Serves && st.Problem == "" {
				return 1
			}
			return 0
		}),
		prometheus.NewCounterFunc(restarts, func() float64 { return float64(s.Status().Restarts) }),
		reportedMetrics{s},
	}
}

// reportedMetrics collects the metrics in the latest report.
type reportedMetrics struct{ *Supervisor }

// Describe implements prometheus.Collector. The metrics are not known before the child reports.
func (reportedMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c reportedMetrics) Collect(to chan<- prometheus.Metric) {
	c.mu.Lock()
	families := c.report.Metrics
	c.mu.Unlock()

	for _, encoded := range families {
		family := new(dto.MetricFamily)
		if protobuf.Unmarshal(encoded, family) != nil {
			continue
		}
		desc := prometheus.NewDesc(family.GetName(), family.GetHelp(), nil, nil)
		for _, m := range family.Metric {
			to <- reportedMetric{desc, m}
		}
	}
}

// reportedMetric is one time series that doozer-etcd has reported. The field value also holds its
// labels.
type reportedMetric struct {
	desc  *prometheus.Desc
	value *dto.Metric
}

// Desc implements prometheus.Metric.
func (m reportedMetric) Desc() *prometheus.Desc { return m.desc }

// Write implements prometheus.Metric.
func (m reportedMetric) Write(to *dto.Metric) error {
	protobuf.Merge(to, m.value)
	return nil
}
