package etcdchild

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/prometheus/client_golang/prometheus"
)

// doc/prometheus/metrics.txt has the metrics about the child, with their help texts.
func TestMetricsAreDocumented(t *testing.T) {
	r := prometheus.NewRegistry()
	r.MustRegister(new(Supervisor).Metrics()...)
	families, err := r.Gather()
	assert.Equal(t, nil, err)
	var want []string
	for _, f := range families {
		want = append(want, f.GetName()+" "+strings.ToLower(f.GetType().String())+" "+f.GetHelp())
	}

	list, err := os.ReadFile("../../../doc/prometheus/metrics.txt")
	assert.Equal(t, nil, err)
	assert.Equal(t, want, regexp.MustCompile(`(?m)^doozerd_etcd_.*$`).FindAllString(string(list), -1))
}
