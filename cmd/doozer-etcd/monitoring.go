package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/ownhosts"
)

// metrics holds the gateway's Prometheus metrics. Calls are counted without a stats.Handler, which would
// make gRPC copy the headers of each call.
type metrics struct {
	http.Handler                     // serves /metrics
	own          prometheus.Gatherer // the gateway's own metrics, which need no request to the cluster
	calls        *prometheus.CounterVec
	durations    *prometheus.HistogramVec
	conns        prometheus.Gauge
}

// newMetrics registers the server's metrics, including those that are computed at each scrape.
func (s *server) newMetrics() *metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	own := prometheus.NewRegistry()
	add := promauto.With(prometheus.WrapRegistererWithPrefix("doozer_etcd_", own))

	gauge := func(name, help string, value func() int) {
		add.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	gauge("users", "Users with a connection to the cluster.", s.logins.count)
	gauge("watches", "Watches of clients.", s.memory.Watches)
	gauge("watch_cache_bytes", "Memory for the latest changes, which are kept for watches.", s.memory.Used)

	counter := func(name, help string, value func(load.Counts) int64) {
		add.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help},
			func() float64 { return float64(value(s.port.load.Totals())) })
	}
	counter("requests_total", "Calls of clients, and the messages in their streams.",
		func(c load.Counts) int64 { return c.Requests })
	counter("received_bytes_total", "Bytes received from clients.", func(c load.Counts) int64 { return c.Received })
	counter("sent_bytes_total", "Bytes sent to clients.", func(c load.Counts) int64 { return c.Sent })
	counter("refusals_total", "Failed logins, and requests denied by permissions, quotas or limits.",
		func(c load.Counts) int64 { return c.Refusals })
	add.NewCounterFunc(prometheus.CounterOpts{Name: "log_dropped_lines_total",
		Help: "Log lines dropped because the log was blocked or could not be written."},
		func() float64 { return float64(s.opt.logQueue.Dropped()) })

	ofCluster := func(name, help string, ask func(context.Context) (int64, error)) {
		opts := prometheus.GaugeOpts{Name: "doozer_etcd_" + name, Help: help + "; -1 if the cluster does not answer."}
		registry.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return s.askCluster(ask) }))
	}
	ofCluster("leases", "Leases of all clients of the cluster", s.countLeases)
	ofCluster("cluster_revision", "The revision of the cluster",
		func(ctx context.Context) (int64, error) { return s.rev(ctx) })

	return &metrics{
		Handler: promhttp.HandlerFor(prometheus.Gatherers{registry, own}, promhttp.HandlerOpts{}),
		own:     own,
		calls: add.NewCounterVec(prometheus.CounterOpts{Name: "calls_total",
			Help: "Completed calls, by gRPC method and code."}, []string{"method", "code"}),
		durations: add.NewHistogramVec(prometheus.HistogramOpts{Name: "call_duration_seconds",
			Help: "Latency of unary calls.", Buckets: prometheus.ExponentialBuckets(0.0001, 2, 18)},
			[]string{"method"}),
		conns: add.NewGauge(prometheus.GaugeOpts{Name: "connections", Help: "Connections of clients by gRPC."}),
	}
}

// encodeOwn returns the gateway's own metrics as protobuf messages, for the parent node to publish.
func (m *metrics) encodeOwn() (encoded [][]byte) {
	families, _ := m.own.Gather() // even after an error, Gather returns all valid metrics
	for _, f := range families {
		if b, err := proto.Marshal(f); err == nil {
			encoded = append(encoded, b)
		}
	}
	return encoded
}

func (s *server) countLeases(ctx context.Context) (int64, error) {
	c, err := s.client()
	if err != nil {
		return 0, err
	}
	sessions := ctl.Sessions + "/" + keyspace.Dir(s.opt.dir).SessionPrefix() + "*"
	page, err := c.Search(ctx, client.Search{Glob: sessions, NoFiles: true, Count: true}, client.Local())
	if err != nil {
		return 0, err
	}
	return int64(page.Count), nil
}

// askCluster calls ask with a timeout, to get the value of a gauge from the cluster. It returns -1 after
// an error.
func (s *server) askCluster(ask func(context.Context) (int64, error)) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), s.healthWithin()/2)
	defer cancel()
	n, err := ask(ctx)
	if err != nil {
		return -1
	}
	return float64(n)
}

// serveMetrics starts to serve /metrics and the health endpoints at the address of -metrics, until ctx
// ends. Without that flag it does nothing.
func (s *server) serveMetrics(ctx context.Context) error {
	if s.opt.metrics == "" {
		return nil
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", s.metrics)
	s.addHealth(mux)
	serve, err := ownhosts.ListenForMetrics(s.opt.metrics, mux, s.log)
	if err != nil {
		return fmt.Errorf("-metrics: %w", err)
	}
	go serve(ctx)
	return nil
}

// healthWithin returns how long a check of the cluster may take.
func (s *server) healthWithin() time.Duration { return cmp.Or(s.opt.healthWithin, 5*time.Second) }

// healthCheck is one of the checks at /readyz and /livez.
type healthCheck struct {
	name string
	run  func(context.Context) error
}

// addHealth registers etcd's health endpoints /health, /readyz and /livez. Unlike in etcd, /livez
// answers "ok" even if the cluster does not answer, because it is meant for failures that a restart of
// the gateway fixes.
func (s *server) addHealth(mux *http.ServeMux) {
	read := func(opts ...client.ReadOption) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := s.rev(ctx, opts...)
			return err
		}
	}

	always := func(context.Context) error { return nil }
	local, majority := healthCheck{"serializable_read", read(client.Local())}, healthCheck{"linearizable_read", read()}
	watches := healthCheck{"watch_delivery", s.serving.checkWatches}
	s.addChecks(mux, "/livez", 1, local, healthCheck{"deadlock", s.serving.checkDeadlock})
	s.addChecks(mux, "/readyz", 0, local, majority,
		healthCheck{"data_corruption", s.checkTree}, healthCheck{"non_learner", always}, watches)

	mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), s.healthWithin())
		defer cancel()
		check := majority
		if r.URL.Query().Get("serializable") == "true" { // an answer from one node suffices, without a quorum
			check = local
		}

		code, health, reason := http.StatusOK, "true", ""
		if err := cmp.Or(check.run(ctx), watches.run(ctx)); err != nil {
			code, health, reason = http.StatusServiceUnavailable, "false", cli.OneLine(err)
		}
		writeJSON(w, code, map[string]string{"health": health, "reason": reason})
	})
}

// checkTree returns an error if the data of the connected node differs from that of a quorum of the
// members. It ignores an unreachable node, which the other health checks report.
func (s *server) checkTree(ctx context.Context) error {
	c, err := s.client()
	if err != nil {
		return nil
	}
	if st, err := c.Status(ctx); err == nil && st.Trees.IsOdd(st.ID) {
		return errors.New("alarm activated: CORRUPT: the node's tree differs from the majority's; run doozer status")
	}
	return nil
}

// addChecks serves the combined result of checks at path, and each single check at path/NAME. optional is
// the number of leading checks that cannot fail the combined result, and run there only for ?verbose.
func (s *server) addChecks(mux *http.ServeMux, path string, optional int, checks ...healthCheck) {
	mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("verbose") {
			s.answerChecks(w, r, optional, checks)
		} else {
			s.answerChecks(w, r, 0, checks[optional:])
		}
	})
	for _, check := range checks {
		mux.HandleFunc("GET "+path+"/"+check.name, func(w http.ResponseWriter, r *http.Request) {
			s.answerChecks(w, r, 0, []healthCheck{check})
		})
	}
}

// answerChecks runs the checks that the request does not exclude, and answers "ok". If a check after the
// optional ones fails, it answers 503 with the results of all checks.
func (s *server) answerChecks(w http.ResponseWriter, r *http.Request, optional int, checks []healthCheck) {
	ctx, cancel := context.WithTimeout(r.Context(), s.healthWithin())
	defer cancel()
	query, results, failed := r.URL.Query(), "", false
	for i, check := range checks {
		if slices.Contains(query["exclude"], check.name) {
			continue
		}
		if err := check.run(ctx); err != nil {
			results += fmt.Sprintf("[-]%s failed: %s\n", check.name, cli.OneLine(err))
			failed = failed || i >= optional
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

	_, _ = io.WriteString(w, results+"ok\n") // fails only if the client has disconnected
}
