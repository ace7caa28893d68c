package dnsserver

import (
	"sync/atomic"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts the answers, and describes the current zone.
type metrics struct {
	answers            *prometheus.CounterVec // by response code
	truncated, limited prometheus.Counter
	instances, ignored prometheus.GaugeFunc
}

const namespace = "doozerd_dns"

func newMetrics(current *atomic.Pointer[zone]) *metrics {
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help}
	}
	gauge := func(name, help string, of func(*zone) int) prometheus.GaugeFunc {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help},
			func() float64 {
				if z := current.Load(); z != nil {
					return float64(of(z))
				}
				return 0
			})
	}

	m := &metrics{
		answers: prometheus.NewCounterVec(counter("answers_total", "Answers to DNS queries, by response code."),
			[]string{"rcode"}),
		truncated: prometheus.NewCounter(counter("truncated_total",
			"Answers that were too large for UDP. The clients ask again by TCP.")),
		limited: prometheus.NewCounter(counter("limited_total",
			"Answers without records, because the client had too many by UDP within a second.")),
		instances: gauge("instances", "Instances of services that DNS has records for.", func(z *zone) int {
			instances, _ := z.sums()
			return instances
		}),
		ignored: gauge("instances_ignored",
			"Instances without records, because their value has no usable address. The log names them.",
			func(z *zone) int {
				_, ignored := z.sums()
				return ignored
			}),
	}

	for _, code := range []int{
		dns.RcodeSuccess, dns.RcodeNameError, dns.RcodeRefused, dns.RcodeServerFailure, dns.RcodeFormatError,
		dns.RcodeNotImplemented, dns.RcodeBadVers,
	} {
		m.answers.WithLabelValues(rcodeName(code)) // so that Prometheus sees the first answer as an increase
	}
	return m
}

// countAnswer counts an answer. limited means that the client has had too many.
func (m *metrics) countAnswer(r reply, limited bool) {
	if r.wire == nil {
		return
	}
	m.answers.WithLabelValues(rcodeName(r.rcode)).Inc()
	if limited {
		m.limited.Inc()
	} else if r.truncated {
		m.truncated.Inc()
	}
}

func rcodeName(code int) string {
	if code == dns.RcodeBadVers {
		return "BADVERS" // package dns calls it BADSIG, which has the same number
	}
	return dns.RcodeToString[code]
}

// Metrics returns the metrics of the server, which doc/services.md lists.
func (s *Server) Metrics() []prometheus.Collector {
	m := s.metrics
	return []prometheus.Collector{m.answers, m.truncated, m.limited, m.instances, m.ignored}
}
