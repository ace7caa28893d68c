package main

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/test/kit/platform"
)

// settingsFile writes one, and returns its path.
func settingsFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "doozerd.conf")
	assert.Equal(t, nil, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644))
	return path
}

// The command line counts most, then the environment, then the file; also for flags that may be
// repeated.
func TestSettings(t *testing.T) {
	t.Setenv("DOOZERD_CONFIG",
		settingsFile(t, "a = x:1", "a = y:1", "fill = 30ms", "hist = 5", "c = file", "loglevel = warn"))
	t.Setenv("DOOZERD_FILL", "40ms")
	t.Setenv("DOOZERD_C", "environment")
	opt, err := parseSettings([]string{"-c", "line"}, io.Discard)
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"x:1", "y:1"}, opt.peer.Attach)
	assert.Equal(t, 40*time.Millisecond, opt.peer.Fill)
	assert.Equal(t, 5, opt.peer.History)
	assert.Equal(t, "line", opt.peer.Cluster)
	assert.Equal(t, "WARN", opt.level.String())
	t.Setenv("DOOZERD_A", "z:1, z:2")
	opt, err = parseSettings(nil, io.Discard)
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"z:1", "z:2"}, opt.peer.Attach)
}

// The error of a setting names the place where it was given.
func TestWrongSettings(t *testing.T) {
	file := settingsFile(t, "c = a/b")
	for _, c := range []struct{ variable, value, args, says string }{
		{"DOOZERD_FILL", "soon", "", "DOOZERD_FILL: "},
		{"DOOZERD_DATA_DIR", "", "", "DOOZERD_DATA_DIR is empty"},
		{"DOOZERD_PEERS", "", "-members 3", "DOOZERD_PEERS is empty"},
		{"DOOZERD_A", " ", "", "DOOZERD_A is empty"},
		{"DOOZERD_MEMBERS", "", "", "DOOZERD_MEMBERS is empty"},
		{"DOOZERD_CLUSTER_NAME", "", "", "DOOZERD_CLUSTER_NAME is empty"},
		{"DOOZER_BOOT_URI", "", "", "DOOZER_BOOT_URI is empty"},
		{"DOOZERD_RWSECRET", "a", "", "DOOZERD_RWSECRET: there is no such setting: is it DOOZER_RWSECRET?"},
		{"DOOZERD_TLSCERT", "", "", "DOOZERD_TLSCERT is empty"},
		{"DOOZERD_HIST", "0", "", "DOOZERD_HIST: "},
		{"DOOZERD_HISTBYTE", "1", "", "DOOZERD_HISTBYTE: there is no such setting: is it DOOZERD_HISTBYTES?"},
		{"DOOZERD_LOGLEVEL", "loud", "", "DOOZERD_LOGLEVEL: "},
		{"DOOZERD_LOGFORMAT", "xml", "", "DOOZERD_LOGFORMAT: "},
		{"DOOZERD_TIMEOUT", "5", "-fill 2", "DOOZERD_TIMEOUT: timeout: 5s is less than ten times fill"},
		{"DOOZERD_CONFIG", file, "", file + ":1: the cluster's name: "},
		{"DOOZERD_CONFIG", "/nowhere", "", "the settings file: open /nowhere: "},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			status, out := exit(t, strings.Fields(c.args)...)
			assert.Equal(t, 2, status)
			assertOneLine(t, c.variable, out)
			assert.T(t, strings.HasPrefix(out, "doozerd: "+c.says), out)
		})
	}
}

// An empty variable is harmless if its setting has a value elsewhere, or only turns a feature off. So
// are the variables of links to a Service or container with the name doozerd.
func TestHarmlessVariables(t *testing.T) {
	empty := strings.Fields("DOOZERD_PEERS= DOOZERD_MEMBERS= DOOZERD_DATA_DIR= DOOZERD_ETCD= DOOZER_BOOT_URI=")
	for _, pair := range append(platform.Union().Variables, empty...) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
	file := settingsFile(t, "members = 1", "data-dir = "+t.TempDir())
	_, err := parseSettings([]string{"-config", file, "-peers", "127.0.0.1:8046"}, io.Discard)
	assert.Equal(t, nil, err)
}

// The variables of a Service named doozerd-cluster begin like the variable of a setting.
func TestServiceHidesNoSetting(t *testing.T) {
	t.Setenv("DOOZERD_CLUSTER_PORT", "tcp://127.0.0.9:8046")
	t.Setenv("DOOZERD_CLUSTER_NAME", "shop")
	opt, err := parseSettings(nil, io.Discard)
	assert.Equal(t, nil, err)
	assert.T(t, opt.given["cluster-name"])
}

// -check reports errors, and begins no node. A port in use is an error, unless a doozerd has it:
// then the check comes before a restart.
func TestCheck(t *testing.T) {
	addr := startNode(t).addr()
	for _, c := range []struct {
		args   string
		status int
	}{
		{"-l 127.0.0.1:0 -w 127.0.0.1:0", 0},
		{"-l " + addr, 0},
		{"-l " + addr + " -restore /nowhere", 1},
		{"-l 127.0.0.1:0 -w " + addr, 1},
		{"-l 192.0.2.1:8046 -w false", 1},
		{"-l 127.0.0.1:0 -hist 0", 2},
	} {
		status, out := exit(t, append(strings.Fields(c.args), "-check")...)
		assert.Equal(t, c.status, status, c.args, out)
	}
}

// TestEmptyLines has a settings file as a template writes it if its variables are empty.
func TestEmptyLines(t *testing.T) {
	check := func(lines string) (int, string) {
		return exit(t, "-check", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0", "-config", settingsFile(t, lines))
	}
	status, out := check("c =\nb =\nadvertise =\ndns-zone = ''\ndns =")
	assert.Equal(t, 0, status, out)
	assert.Equal(t, 3, strings.Count(out, "ignoring a setting without a value"), out)
	assert.T(t, regexp.MustCompile(`setting=dns at=\S*doozerd.conf:5`).MatchString(out), out)
	for _, line := range []string{"members =", "restore =", "a =", "config =", "data-dir =", "recover =", "tlsca =", "dns-user ="} {
		status, out = check(line)
		assert.Equal(t, 2, status, line, out)
	}
}

// SIGHUP has the settings read again: the level of the log counts at once, and the log names what
// does not.
func TestReadAgain(t *testing.T) {
	// The trait alone applies nothing, and hides that the node needs a restart.
	for _, name := range settings.NodeNames(settings.Reloads) {
		if name != "loglevel" {
			t.Errorf("-%s has the trait Reloads: apply it in reloadSettings in settings.go, and test that here", name)
		}
	}

	file := settingsFile(t, "pulse = 1")
	again := func(line string) {
		assert.Equal(t, nil, os.WriteFile(file, []byte(line), 0o644))
		self, err := os.FindProcess(os.Getpid())
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, self.Signal(syscall.SIGHUP))
	}

	n := startNode(t, "-config", file)
	n.addr()
	again("pulse = 2\nhist = 7\nloglevel = warn")
	n.awaitLog(`settings="?\[hist pulse\]`)
	assert.T(t, !strings.Contains(n.log.String(), "reloaded the settings"), n.log)
	again("pulse = 1\nloglevel = loud")
	n.awaitLog(`level=ERROR .*doozerd.conf:2`)
	again("pulse = 1\nloglevel = debug")
	n.awaitLog(`reloaded the settings" loglevel=DEBUG`)
}

// In JSON each line is an object, the last one too.
func TestLogInJSON(t *testing.T) {
	addr := startNode(t).addr()
	_, out := exit(t, "-logformat", "json", "-l", addr, "-w", "false")
	for line := range strings.Lines(out) {
		var entry struct{ Level, Why string }
		assert.Equal(t, nil, json.Unmarshal([]byte(line), &entry))
		assert.Equal(t, "ERROR", entry.Level)
		assert.T(t, strings.Contains(entry.Why, "in use"), entry.Why)
	}
	assert.NotEqual(t, "", out)
}
