package roll

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// matchingSurvey returns the members a and b and the backup z, which run with their file.
func matchingSurvey() (survey, Config) {
	s := survey{nodes: nodesOf("am bm")}
	for _, n := range s.nodes {
		n.Says.Version, n.Says.Recovery.Mode = "v1", proto.ModeDurable
		s.reports = append(s.reports, report{machine: machine{host: hostOf(n.Addr), role: member}, installed: "v1"})
	}
	s.reports = append(s.reports, report{machine: machine{host: "z", role: backup}, installed: "v1"})
	return s, Config{Path: "f", Peers: []string{"a:8046", "b:8046"}, Members: 2}
}

func TestPlanAndLastLineNameLastingDifferences(t *testing.T) {
	for want, change := range map[string]func(survey, *Config){
		"v1 at a, b and v0 at z":          func(s survey, _ *Config) { s.reports[2].installed = "v0" },
		"v1 at a, z and v0 at b":          func(s survey, _ *Config) { s.nodes[1].Says.Version = "v0" },
		"v2 at a and v1 at b, z":          func(s survey, _ *Config) { s.reports[0].installed, s.reports[0].due = "v2", restart },
		"v0 at b (doozer-etcd)":           func(s survey, _ *Config) { s.nodes[1].Says.Etcd = &proto.EtcdStatus{Version: "v0"} },
		"put /ctl/recovery/durable true":  func(s survey, _ *Config) { s.nodes[0].Says.Recovery.Mode = proto.ModeFast },
		"put /ctl/recovery/durable false": func(_ survey, c *Config) { c.FastWrites = true },
		"doozer members add":              func(_ survey, c *Config) { c.Members = 3 },
		"doozer members remove":           func(_ survey, c *Config) { c.Members = 1 },
		"peers lacks b:8046":              func(_ survey, c *Config) { c.Peers = c.Peers[:1] },
	} {
		s, cfg := matchingSurvey()
		assert.Equal(t, "Done: all machines run with f.", s.describeResult(cfg))
		change(s, &cfg)
		require.Contains(t, s.describeResult(cfg), want)
		_, lasting, _ := strings.Cut(strings.Join(s.describePlan(cfg), "\n"), "A roll cannot change this:")
		require.Contains(t, lasting, want)
	}
}

func TestLastLineNamesMissedBackups(t *testing.T) {
	for _, c := range []struct {
		reporting, join string // the latter is that of the host z
		missed          string
		isCertain       bool
	}{
		{"z", "", "", false},
		{"Z", "", "", false},
		{"y", "It reports to /ctl/backup/y.", "", false},
		{"y", "It does not report.", "y:", true},
		{"y z", "", "y:", true},
		{"x y", "It reports to /ctl/backup/w.", "x, nor y:", true},
		{"y", "", "y, unless that is at z:", false},
		{"x y", "", "x, nor y, unless that is at z:", true},
	} {
		s, cfg := matchingSurvey()
		s.nodes[0].Says.Recovery.Backups = nodesOf("am", strings.Fields(c.reporting)...)[0].Says.Recovery.Backups
		s.reports[2].joinResult = parseJoin(c.join)
		want := "Done: all machines"
		if c.missed != "" {
			want = "Done, but the roll does not visit the backup " + c.missed
		}
		require.Contains(t, s.describeResult(cfg), want)
		assert.Equal(t, c.isCertain, s.differsCertainly(cfg), c)
	}
}

func TestUnknownStateIsNotDone(t *testing.T) {
	s, cfg := matchingSurvey()
	s.nodes[0].Says, s.reports[2].err = nil, ErrUnreachable
	assert.Equal(t, "Done, but no node answers at a; the check fails at z.", s.describeResult(cfg))

	s, cfg = matchingSurvey()
	s.down = ErrUnreachable
	assert.Equal(t, `Done, but "doozer status" fails.`, s.describeResult(cfg))
}

func TestWayBack(t *testing.T) {
	for _, c := range []struct{ said, installed, want string }{
		{"- timeout: 30 (was not set)\n", "v1", "To go back, undo your edit of f, "},
		{"Changed since it started: timeout. ", "v1", "To go back, undo your edit of f, "},
		{"Changed since it started: /usr/bin/doozerd. ", "v2", "To go back, install the packages of v1, "},
		{"- DOOZER_RWSECRET: replaced\n", "v1", ""},
	} {
		s, _ := matchingSurvey()
		s.reports[0].joinResult, s.reports[0].installed = parseJoin(c.said+"A restart is needed.\n"), c.installed
		got, _, _ := strings.Cut(s.describeWayBack("f"), "and repeat")
		assert.Equal(t, c.want, got)
	}
}

func TestRemovals(t *testing.T) {
	for text, want := range map[string]bool{
		"dns: removed (was :53)": true, "hosts: a (was a, b)": true, "DOOZER_METRICS_SECRET: removed": true,
		"dns: :54 (was :53)": false, "hosts: b, a (was a)": false, "hosts: a (was not set)": false,
		"peers: a (was a, b)": false, "DOOZER_RWSECRET_OLD: removed": false,
	} {
		assert.Equal(t, want, parseChange(text).removes, text)
	}
}
