package writer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/ownhosts"
)

// A name of another site's DNS that leads to the tool's port gets neither metrics nor the status.
//
// Promise: backup-metrics-show-no-files
func TestMetricsHosts(t *testing.T) {
	h := ownhosts.New("backup.example").Guard(metricsHandler(newState("", "")))
	for path, says := range map[string]string{
		"/metrics": "doozer_backup_durable_revision",
		"/status":  `"durable_rev"`,
	} {
		for host, status := range map[string]int{
			"127.0.0.1:8090": http.StatusOK, "localhost:8090": http.StatusOK, "backup.example:8090": http.StatusOK,
			"": http.StatusOK, "evil.example:8090": http.StatusForbidden,
		} {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			r.Host = host
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			assert.Equal(t, status, w.Code, host)
			assert.Equal(t, status == http.StatusOK, strings.Contains(w.Body.String(), says), host)
		}
	}
}

// doc/prometheus/metrics.txt has all metrics, with their help texts.
func TestMetricsAreDocumented(t *testing.T) {
	s := newState("", "")
	s.m.addJournal("ID", s)
	families, err := s.m.registry.Gather()
	assert.Equal(t, nil, err)
	var want []string
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), namespace) {
			continue
		}
		labels := ""
		if l := f.GetMetric()[0].GetLabel(); len(l) > 0 {
			labels = "{" + l[0].GetName() + "}"
		}
		want = append(want, fmt.Sprintf("%s%s %s %s", f.GetName(), labels, strings.ToLower(f.GetType().String()),
			f.GetHelp()))
	}

	list, err := os.ReadFile("../../../doc/prometheus/metrics.txt")
	assert.Equal(t, nil, err)
	got := regexp.MustCompile("(?m)^doozer_backup_.*$").FindAllString(string(list), -1)
	slices.Sort(want)
	slices.Sort(got)
	assert.T(t, slices.Equal(want, got),
		"doc/prometheus/metrics.txt has to have these lines:\n"+strings.Join(want, "\n"))
}
