package dnsserver

import (
	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts the answers.
type metrics struct {
	answers            *prometheus.CounterVec // by response code
	truncated, limited prometheus.Counter
}

const namespace = "doozerd_dns"

func newMetrics() *metrics {
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: namespace, Name: name, Help: help}
	}
	m := &metrics{
		answers: prometheus.NewCounterVec(counter("answers_total", "Answers to DNS queries, by response code."),
			[]string{"rcode"}),
		truncated: prometheus.NewCounter(counter("truncated_total",
			"Answers that were too large for UDP. The clients ask again by TCP.")),
		limited: prometheus.NewCounter(counter("limited_total",
			"UDP queries that were rate-limited, and answered without records.")),
	}

	for _, code := range []int{
		dns.RcodeSuccess, dns.RcodeNameError, dns.RcodeRefused, dns.RcodeServerFailure, dns.RcodeFormatError,
		dns.RcodeNotImplemented, dns.RcodeBadVers,
	} {
		m.answers.WithLabelValues(rcodeName(code)) // so that Prometheus sees the first answer as an increase
	}
	return m
}

// countAnswer counts an answer. limited means that the client has exceeded its rate limit.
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

// Metrics returns the metrics of the server, which doc/prometheus/metrics.txt lists.
func (s *Server) Metrics() []prometheus.Collector {
	gauge := func(name, help string, of func(sums) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: namespace, Name: name, Help: help},
			func() float64 { return float64(of(s.zone.Load().currentSums())) })
	}
	return []prometheus.Collector{
		s.metrics.answers, s.metrics.truncated, s.metrics.limited,
		gauge("instances", "Instances of services that DNS has records for.", func(n sums) int { return n.instances }),
		gauge("instances_ignored",
			"Instances without records, because their value has no usable address. The log names them.",
			func(n sums) int { return n.ignored }),
	}
}
