// Package prometheus tests the alert rules and the dashboard of the manual.
package prometheus

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

const docs = "../../../../doc/"

// metrics returns the metrics in metrics.txt, each with its labels. The tests of the programs
// compare the list with the metrics that they serve.
func metrics(t *testing.T) map[string]string {
	known := map[string]string{"up": "", "process_resident_memory_bytes": "", "process_cpu_seconds_total": ""}
	for _, line := range regexp.MustCompile(`(?m)^(doozer(?:d|_etcd|_backup)_\w+)(\{.*?\})? (\w+)`).FindAllStringSubmatch(read(t, docs+"prometheus/metrics.txt"), -1) {
		name := line[1]
		if line[3] == "histogram" {
			name += "_bucket"
		}
		known[name] = line[2]
	}
	if len(known) < 20 {
		t.Fatal("the list has few metrics:", known)
	}
	return known
}

func read(t *testing.T, path string) string {
	testenv.TrackFile(t, path)
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// check parses an expression, and looks up its metrics and their labels.
func check(t *testing.T, known map[string]string, expr string) {
	t.Helper()
	parsed, err := parser.NewParser(parser.Options{}).ParseExpr(expr)
	if err != nil {
		t.Errorf("%s: %v", expr, err)
		return
	}

	for _, selector := range parser.ExtractSelectors(parsed) {
		var name string
		for _, m := range selector {
			if m.Name == model.MetricNameLabel {
				name = m.Value
			}
		}

		has, ok := known[name]
		if !ok {
			t.Errorf("%s: there is no metric %q", expr, name)
		}

		for _, m := range selector {
			switch m.Name {
			case model.MetricNameLabel, "job", "instance":
			default:
				if !strings.Contains(has, m.Name) {
					t.Errorf("%s: %s has no label %q", expr, name, m.Name)
				}
			}
		}
	}
}

func TestAlerts(t *testing.T) {
	var rules struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr         string
				For                 model.Duration
				Labels, Annotations map[string]string
			}
		}
	}

	in := yaml.NewDecoder(strings.NewReader(read(t, docs+"prometheus/alerts.yml")))
	in.KnownFields(true)
	if err := in.Decode(&rules); err != nil {
		t.Fatal(err)
	}

	known, manual := metrics(t), read(t, docs+"operations.md")
	for _, group := range rules.Groups {
		for _, rule := range group.Rules {
			check(t, known, rule.Expr)
			if rule.Labels["severity"] == "" || rule.Annotations["summary"] == "" || rule.Annotations["cure"] == "" {
				t.Errorf("%s has no severity, no summary or no cure", rule.Alert)
			}
			section, isCommand := strings.CutPrefix(rule.Annotations["steps"], "doozer help ")
			if !isCommand || rule.Annotations["runbook_url"] != "file:///usr/share/doc/doozer/"+section {
				t.Errorf("%s: steps and runbook_url do not lead to the same section of the manual", rule.Alert)
			}
			if rule.Labels["severity"] == "critical" && !strings.Contains(manual, "`"+rule.Alert+"`") {
				t.Errorf("operations.md does not list the critical alert %s", rule.Alert)
			}
		}
	}
}

func TestDashboard(t *testing.T) {
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
		Templating struct{ List []struct{ Query string } }
	}

	if err := json.Unmarshal([]byte(read(t, docs+"grafana/doozer.json")), &board); err != nil {
		t.Fatal(err)
	}
	known := metrics(t)
	fill := strings.NewReplacer("$__rate_interval", "1m")
	for _, panel := range board.Panels {
		if len(panel.Targets) == 0 {
			t.Errorf("%q shows nothing", panel.Title)
		}
		for _, target := range panel.Targets {
			check(t, known, fill.Replace(target.Expr))
		}
	}

	for _, v := range board.Templating.List {
		if selector, ok := strings.CutPrefix(v.Query, "label_values("); ok {
			check(t, known, selector[:strings.LastIndex(selector, ",")])
		}
	}
}

func TestAlertsFire(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("needs promtool, of the package prometheus")
	}
	for _, cases := range []string{"alerts_test.yml", "alerts_services_test.yml"} {
		read(t, cases) // so that go test runs again after a change
		if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", cases).CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	}
}
