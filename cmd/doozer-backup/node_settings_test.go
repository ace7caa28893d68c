package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/secure"
)

func TestNodeSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "doozerd.conf")
	for _, c := range []struct {
		name, text, environ string
		given               map[string]bool
		want                runConfig
	}{
		{
			"the usual ones",
			"data-dir = /j\nlisten = :8050\nmembers = 3\na = b:1, c:1",
			"",
			nil,
			runConfig{dir: "/j", target: target{addr: "127.0.0.1:8050"}},
		},
		{
			"none but recover",
			"# l = :1\nrecover = \"/j\"\n",
			"",
			nil,
			runConfig{dir: "/j", target: target{addr: "127.0.0.1:8046"}},
		},
		{"of one address, with TLS", "l = 10.0.0.1:8046\nrecover=/j\ntlsca = ca\ntlscert = c\ntlskey = k", "", nil,
			runConfig{dir: "/j", target: target{addr: "10.0.0.1:8046", tls: secure.Files{CA: "ca"}}}},
		{
			"clients need a certificate",
			"l = [::]:8046\nrecover=/j\ntlsca = ca\ntlscert = c\ntlskey = k\ntlsclients = true",
			"",
			nil,
			runConfig{
				dir:    "/j",
				target: target{addr: "127.0.0.1:8046", tls: secure.Files{CA: "ca", Cert: "c", Key: "k"}},
			},
		},
		{
			"the environment counts more than the file",
			"recover = /j",
			"/k",
			nil,
			runConfig{dir: "/k", target: target{addr: "127.0.0.1:8046"}},
		},
		{"flags count most", "recover = /j\nl = :1", "", map[string]bool{"a": true, "d": true}, runConfig{}},
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(c.text), 0o600))
		t.Setenv("DOOZERD_RECOVER", c.environ)
		var cfg runConfig
		recovers, err := cfg.followNodeOf(path, c.given)
		assert.Equal(t, nil, err, c.name)
		assert.T(t, recovers && cfg.member, c.name)
		assert.Equal(t, c.want.dir, cfg.dir, c.name)
		assert.Equal(t, c.want.target, cfg.target, c.name)
	}
}

// Next to a node that does not recover, the tool has nothing to do. Wrong settings are an error.
func TestNodeWithoutRecovery(t *testing.T) {
	path := filepath.Join(t.TempDir(), "doozerd.conf")
	for text, want := range map[string]string{
		"# recover = /j\nl = :8046":          "does not set data-dir, so its node needs no journal\n",
		"recover = /j\nl = 8046":             "invalid listen address in the node's settings: address 8046: missing port in address\n",
		"recover = /j\nl = :1\ntlsclients=x": `doozerd.conf: -tlsclients: "x" is neither true nor false` + "\n",
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
		var out, errs bytes.Buffer
		status := run(t.Context(), []string{"run", "-node", path}, nil, &out, &errs)
		assert.T(t, strings.HasSuffix(errs.String(), want), errs.String())
		assert.Equal(t, strings.Contains(want, "does not set"), status == 0, text)
	}
	var errs bytes.Buffer
	assert.T(t, run(t.Context(), []string{"run", "-node", path + "x"}, nil, &errs, &errs) != 0)
	assert.T(t, strings.Contains(errs.String(), "the settings file: open "), errs.String())
}

// With the node's logformat, warnings and the final error are JSON too.
func TestJournalServiceLogsJSON(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "doozerd.conf")
	assert.Equal(t, nil, os.WriteFile(path, []byte("logformat = json\nlisten = 127.0.0.1:1\ndata-dir = "+dir+"/data"), 0o600))
	var errs bytes.Buffer
	status := run(t.Context(), []string{"run", "-node", path, "-keep-size", "5", "-listen", "127.0.0.1:99999"}, nil, &errs, &errs)
	assert.Equal(t, exitIO, status)
	assert.T(t, strings.Contains(errs.String(), `"WARN"`) && strings.Contains(errs.String(), `"ERROR"`), errs.String())
	for line := range bytes.Lines(errs.Bytes()) {
		assert.T(t, json.Valid(line), string(line))
	}
}
