package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/ownhosts"
)

const metricsPrefix = "doozer_etcd"

// metrics counts the calls of etcd's clients. gRPC could do that by a stats.Handler, for which it
// copies the headers of each call.
type metrics struct {
	registry  *prometheus.Registry
	calls     *prometheus.CounterVec
	durations *prometheus.HistogramVec
	conns     prometheus.Gauge
}

func newMetrics() *metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)

	add := promauto.With(registry)
	return &metrics{
		registry: registry,
		calls: add.NewCounterVec(prometheus.CounterOpts{Namespace: metricsPrefix, Name: "calls_total",
			Help: "Calls that have ended, by method and code of gRPC."}, []string{"method", "code"}),
		durations: add.NewHistogramVec(prometheus.HistogramOpts{Namespace: metricsPrefix, Name: "call_duration_seconds",
			Help: "Time to answer a call, without streams.", Buckets: prometheus.ExponentialBuckets(0.0001, 2, 18)},
			[]string{"method"}),
		conns: add.NewGauge(
			prometheus.GaugeOpts{
				Namespace: metricsPrefix,
				Name:      "connections",
				Help:      "Connections of clients by gRPC.",
			},
		),
	}
}

func (m *metrics) addGauge(name, help string, value func() float64) {
	promauto.With(m.registry).
		NewGaugeFunc(prometheus.GaugeOpts{Namespace: metricsPrefix, Name: name, Help: help}, value)
}

// addMetrics adds what the server can tell at any time.
func (s *server) addMetrics() {
	s.metrics.addGauge(
		"leases",
		"Leases of all clients of the cluster; -1 if the cluster does not answer.",
		func() float64 {
			return askCluster(s.countLeases)
		},
	)

	s.metrics.addGauge(
		"cluster_revision",
		"The revision of the cluster; -1 if the cluster does not answer.",
		func() float64 {
			return askCluster(func(ctx context.Context) (int64, error) { return s.rev(ctx) })
		},
	)

	s.metrics.addGauge(
		"users",
		"Users with a connection to the cluster.",
		func() float64 { return float64(s.logins.count()) },
	)

	s.metrics.addGauge("watches", "Watches of clients.", func() float64 { return float64(s.memory.watches()) })
	s.metrics.addGauge(
		"watch_cache_bytes",
		"Memory for the latest changes, which are kept for watches.",
		func() float64 { return float64(s.memory.used()) },
	)
}

func (s *server) countLeases(ctx context.Context) (int64, error) {
	c, err := s.client()
	if err != nil {
		return 0, err
	}
	sessions := ctl.Sessions + "/" + keyDir(s.opt.dir).sessionPrefix() + "*"
	page, err := c.Search(ctx, client.Search{Glob: sessions, NoFiles: true, Count: true}, client.Local())
	if err != nil {
		return 0, err
	}
	return int64(page.Count), nil
}

// askCluster returns a number from the cluster, or -1.
func askCluster(ask func(context.Context) (int64, error)) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), healthWithin/2)
	defer cancel()
	n, err := ask(ctx)
	if err != nil {
		return -1
	}
	return float64(n)
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}

// serveMetrics serves /metrics and the health at an address of their own until ctx ends. Without an
// address it does nothing.
func (s *server) serveMetrics(ctx context.Context) error {
	addr := s.opt.metrics
	if addr == "" {
		return nil
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.metrics.handler())
	s.addHealth(mux)
	serve, err := ownhosts.ListenForMetrics(addr, mux, s.log)
	if err != nil {
		return fmt.Errorf("-metrics: %w", err)
	}
	go serve(ctx)
	return nil
}

// healthWithin is how long a check of the cluster may take.
const healthWithin = 5 * time.Second

// healthCheck is one of the checks that etcd has at /readyz and /livez.
type healthCheck struct {
	name string
	run  func(context.Context) error
}

// addHealth answers questions for the health as etcd does. There is one exception: /livez also
// answers "ok" if the cluster does not answer, because it is for failures that a restart of this
// program repairs.
func (s *server) addHealth(mux *http.ServeMux) {
	read := func(opts ...client.ReadOption) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := s.rev(ctx, opts...)
			return err
		}
	}

	always := func(context.Context) error { return nil }
	local, majority := healthCheck{"serializable_read", read(client.Local())}, healthCheck{"linearizable_read", read()}
	addChecks(mux, "/livez", false, local)
	addChecks(
		mux,
		"/readyz",
		true,
		local,
		majority,
		healthCheck{"data_corruption", always},
		healthCheck{"non_learner", always},
	)
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), healthWithin)
		defer cancel()
		check := majority
		if r.URL.Query().Get("serializable") == "true" { // one node is enough
			check = local
		}
		code, answer := http.StatusOK, healthAnswer{Health: "true"}
		if err := check.run(ctx); err != nil {
			code, answer = http.StatusServiceUnavailable, healthAnswer{"false", cli.OneLine(err)}
		}
		writeJSON(w, code, answer)
	})
}

// addChecks answers the result of all checks at a path, and that of each one below it. If they need
// not succeed, the answer at the path is always "ok", and only shows them if the client asks for
// details.
func addChecks(mux *http.ServeMux, path string, must bool, checks ...healthCheck) {
	mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		shown := checks
		if !must && !r.URL.Query().Has("verbose") {
			shown = nil
		}
		answerChecks(w, r, must, shown)
	})
	for _, check := range checks {
		mux.HandleFunc("GET "+path+"/"+check.name, func(w http.ResponseWriter, r *http.Request) {
			answerChecks(w, r, true, []healthCheck{check})
		})
	}
}

// answerChecks runs those checks that a request does not exclude, and answers "ok". If one fails
// that must succeed, it answers the results.
func answerChecks(w http.ResponseWriter, r *http.Request, must bool, checks []healthCheck) {
	ctx, cancel := context.WithTimeout(r.Context(), healthWithin)
	defer cancel()
	query, results, failed := r.URL.Query(), "", false
	for _, check := range checks {
		if slices.Contains(query["exclude"], check.name) {
			continue
		}
		if err := check.run(ctx); err != nil {
			results += fmt.Sprintf("[-]%s failed: %s\n", check.name, cli.OneLine(err))
			failed = must
		} else {
			results += fmt.Sprintf("[+]%s ok\n", check.name)
		}
	}
	if failed {
		http.Error(w, results, http.StatusServiceUnavailable)
		return
	}

	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if !query.Has("verbose") {
		results = ""
	}

	_, _ = io.WriteString(w, results+"ok\n") // the client is gone
}

// healthAnswer is the answer at /health.
type healthAnswer struct {
	Health string `json:"health"` // "true" or "false"
	Reason string `json:"reason"`
}
