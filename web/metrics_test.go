package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// told is a node that returns a status or an error. If both are nil, it does not answer in time.
type told struct {
	*apitest.Node
	status *proto.Status
	err    error
}

// node gives n the other methods of a node.
func (n told) node() told {
	n.Node = new(apitest.Node)
	return n
}

func (n told) Status(ctx context.Context) (*proto.Status, error) {
	if n.status == nil && n.err == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.status, n.err
}

// threeMembers is the status of a node that hears one of the two others.
func threeMembers() *proto.Status {
	return &proto.Status{
		ID:        "A",
		Cluster:   "prod",
		Addr:      "10.0.0.1:8046",
		Version:   "v1",
		Member:    true,
		Writable:  true,
		Rev:       90,
		Applied:   95,
		FirstKept: 7,
		LeaseMS:   1500,
		Quorum:    2,
		Sessions:  4,
		Clients:   5,
		Waiting:   6,
		Proposed:  8,
		Members: []proto.MemberStatus{
			{ID: "A", Applied: 95, Links: 2},
			{ID: "B", Applied: 100, HeardMS: 250, Links: 2, Slow: true},
			{ID: "C", Applied: 20, HeardMS: -1, Suspect: true},
		},
		Recovery: &proto.RecoveryStatus{
			On:       true,
			Durable:  80,
			BehindMS: 2500,
			Journals: []proto.JournalStatus{{ID: "J", Addr: "10.0.0.1:8046", Rev: 80, BehindMS: 2500}},
			Last:     &proto.Recovered{At: time.Unix(1_800_000_000, 0)},
		},
	}
}

// scrape reads /metrics.
func scrape(t *testing.T, url string) map[string]*dto.MetricFamily {
	t.Helper()
	resp := get(t, url+"/metrics")
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	assert.Equal(t, nil, err)
	return families
}

// series returns the values of a family, keyed by the values of their labels.
func series(f *dto.MetricFamily) map[string]float64 {
	all := make(map[string]float64)
	for _, m := range f.GetMetric() {
		var labels []string
		for _, l := range m.GetLabel() {
			labels = append(labels, l.GetValue())
		}
		all[strings.Join(labels, " ")] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
	}
	return all
}

func TestMetrics(t *testing.T) {
	w := newWriter(t, store.Config{MaxBytes: 5000})
	w.setQuota("/ctl/quota/x", "1kB")
	w.set("/x/y", "12345")
	w.set("/ctl/node/A/addr", "10.0.0.1:8046")
	w.set("/ctl/node/B/addr", "10.0.0.2\xff")
	w.set("/ctl/cal/0", "A")
	w.set("/ctl/cal/1", "")
	var counts tally.Counters
	counts.Requests[proto.Request_SET].Add(3)
	counts.Errors[proto.Response_READONLY].Add(2)
	counts.NoQuorum.Add(1)
	counts.Nodes.Sent.Add(9)
	counts.Writes.Add(15*time.Microsecond, 3)
	counts.Writes.Add(time.Hour, 1)
	_, url := start(t, Config{Store: w.Store, Node: told{status: threeMembers()}.node(), Counts: &counts})
	got := scrape(t, url)
	for name, want := range map[string]map[string]float64{
		"build_info":           {"v1": 1},
		"node_info":            {"10.0.0.1:8046 prod A": 1},
		"applied_revision":     {"": 95},
		"lag_revisions":        {"": 5},
		"files":                {"": 6},
		"stored_max_bytes":     {"": 5000},
		"quota_used_bytes":     {"/x": 159},
		"quota_max_bytes":      {"/x": 1000},
		"history_max_changes":  {"": 360_000},
		"nodes":                {"": 2},
		"slots":                {"": 2},
		"slots_free":           {"": 1},
		"members":              {"": 3},
		"members_heard":        {"": 2},
		"lease_seconds":        {"": 1.5},
		"writes_waiting":       {"": 6},
		"member_lag_revisions": {"10.0.0.1:8046 A": 5, "10.0.0.2\uFFFD B": 0, " C": 80},
		"member_suspect":       {"10.0.0.1:8046 A": 0, "10.0.0.2\uFFFD B": 0, " C": 1},
		"member_slow":          {"10.0.0.1:8046 A": 0, "10.0.0.2\uFFFD B": 1, " C": 0},
		"sent_bytes_total":     {"clients": 0, "nodes": 9},

		"recovery_on":                 {"": 1},
		"durable_revision":            {"": 80},
		"durable_behind_seconds":      {"": 2.5},
		"journal_behind_seconds":      {"10.0.0.1:8046 J": 2.5},
		"recovered_timestamp_seconds": {"": 1_800_000_000},
	} {
		assert.Equal(t, want, series(got["doozerd_"+name]), name)
	}
	assert.Equal(t, 3.0, series(got["doozerd_requests_total"])["SET"])
	errs := series(got["doozerd_request_errors_total"])
	assert.Equal(t, []float64{2, 1, 0}, []float64{errs["READONLY"], errs["no quorum"], errs["REV_MISMATCH"]})
	writes := got["doozerd_write_duration_seconds"].GetMetric()[0].GetHistogram()
	assert.Equal(t, uint64(4), writes.GetSampleCount())
	assert.Equal(t, 0.00002, writes.GetBucket()[1].GetUpperBound())
	assert.Equal(t, uint64(3), writes.GetBucket()[1].GetCumulativeCount())
	assert.T(t, got["go_goroutines"] != nil && got["process_start_time_seconds"] != nil)

	var families []*dto.MetricFamily
	for name, f := range got {
		if strings.HasPrefix(name, "doozerd_") {
			families = append(families, f)
		}
	}
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, len(problems), problems)
}

// A node that is alone may read without a time limit. A node that reports no status has no metrics.
func TestMetricsOfOthers(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: told{status: &proto.Status{LeaseMS: -1}}.node()})
	text := body(t, get(t, url+"/metrics"))
	assert.T(t, strings.Contains(text, "\ndoozerd_lease_seconds +Inf\n") &&
		strings.Contains(text, "\ndoozerd_recovery_on 0\n"), text)
	_, url = start(t, Config{Store: w.Store, Node: told{err: errors.New("it has ended")}.node()})
	resp := get(t, url+"/metrics")
	assert.Equal(t, http.StatusInternalServerError, resp.StatusCode)
	assert.T(t, strings.Contains(body(t, resp), "it has ended"))
}

// If reads require a secret, metrics require it, too.
func TestMetricsTakeASecret(t *testing.T) {
	w := newWriter(t, store.Config{})
	secrets, err := access.FromEnv(func(name string) string {
		return map[string]string{"DOOZER_ROSECRET": "read-me", "DOOZER_RWSECRET": "write-me"}[name]
	})
	assert.Equal(t, nil, err)
	_, url := start(t, Config{Store: w.Store, Node: told{status: threeMembers()}.node(), Secrets: secrets})
	for _, path := range []string{"/metrics", "/v1/stats", "/readyz?verbose"} {
		assert.Equal(t, http.StatusUnauthorized, get(t, url+path).StatusCode, path)
		with := strings.Replace(url, "http://", "http://prometheus:read-me@", 1)
		assert.Equal(t, http.StatusOK, get(t, with+path).StatusCode, path)
	}

	for _, path := range []string{"/livez", "/readyz"} {
		resp := get(t, url+path)
		assert.Equal(t, http.StatusOK, resp.StatusCode, path)
		assert.Equal(t, "ok\n", body(t, resp), path)
	}
}

// doc/prometheus/metrics.txt has all metrics, with their help texts.
func TestMetricsAreDocumented(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.setQuota("/ctl/quota/x", "1kB")
	w.set("/services/web/a", "10.0.0.1:80")
	_, url := start(t, Config{Store: w.Store, Node: told{status: threeMembers()}.node()})
	var want []string
	for name, f := range scrape(t, url) {
		if strings.HasPrefix(name, "doozerd_") {
			want = append(want, fmt.Sprintf("%s%s %s %s", name, labelsOf(f), strings.ToLower(f.GetType().String()),
				f.GetHelp()))
		}
	}

	list, err := os.ReadFile("../doc/prometheus/metrics.txt")
	assert.Equal(t, nil, err)
	got := regexp.MustCompile("(?m)^doozerd_.*$").FindAllString(string(list), -1)
	got = slices.DeleteFunc(got, func(line string) bool { // their own packages check these
		return strings.HasPrefix(line, "doozerd_dns_") || strings.HasPrefix(line, "doozerd_own_journal_") ||
			strings.HasPrefix(line, "doozerd_etcd_") || strings.HasPrefix(line, "doozerd_log_")
	})
	slices.Sort(want)
	slices.Sort(got)
	assert.T(t, slices.Equal(want, got),
		"doc/prometheus/metrics.txt has to have these lines:\n"+strings.Join(want, "\n"))
}

// labelsOf returns the names of a metric's labels, as in {verb}.
func labelsOf(f *dto.MetricFamily) string {
	var names []string
	for _, l := range f.GetMetric()[0].GetLabel() {
		names = append(names, l.GetName())
	}
	if len(names) == 0 {
		return ""
	}
	return "{" + strings.Join(names, ", ") + "}"
}
