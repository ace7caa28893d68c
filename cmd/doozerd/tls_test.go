package main

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// Errors of the TLS files are reported before a node begins, and by -check.
func TestWrongTLS(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	ca := securetest.New(t, "ca")
	good, other := ca.Node(t), ca.Sign(t, time.Hour, x509.ExtKeyUsageServerAuth, "10.0.0.1")
	old := ca.Sign(t, 14*time.Minute, x509.ExtKeyUsageServerAuth, "127.0.0.1") // it began an hour ago
	open := filepath.Join(testenv.PublicDir(t), "key")
	key, err := os.ReadFile(good.Key)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile(open, key, 0o644))
	for _, c := range []struct {
		args   []string
		status int
		says   string
	}{
		{[]string{"-tlscert", good.Cert}, 2, "-tlscert, -tlskey and -tlsca go together"},
		{[]string{"-tlsclients"}, 2, "-tlsclients needs -tlscert"},
		{
			[]string{"-tlsca", good.CA, "-tlscert", good.Cert, "-tlskey", other.Key},
			1,
			"private key does not match public key",
		},
		{[]string{"-tlsca", good.CA, "-tlscert", "none", "-tlskey", good.Key}, 1, "open none: "},
		{
			[]string{"-tlsca", good.CA, "-tlscert", other.Cert, "-tlskey", other.Key},
			1,
			"not 127.0.0.1: the certificate has to name the host at which others dial this node",
		},
		{
			[]string{"-tlsca", good.CA, "-tlscert", good.Cert, "-tlskey", open},
			1,
			open + " is open to all users of this machine (mode 0644): type chmod o= " + open,
		},
		{[]string{"-tlsca", old.CA, "-tlscert", old.Cert, "-tlskey", old.Key}, 0, "the certificate expires soon"},
	} {
		args := append([]string{"-check", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0"}, c.args...)
		status, out := exit(t, args...)
		assert.Equal(t, c.status, status, out)
		assert.T(t, strings.Contains(out, c.says), c.args, out)
	}
}

// TestCheckWhileRunning runs -check next to a node whose certificate does not name the host of -l.
func TestCheckWhileRunning(t *testing.T) {
	if runtime.GOOS != "linux" {
		testenv.SkipWithout(t, "Linux, which has health sockets")
	}
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	files := securetest.New(t, "ca").Sign(t, time.Hour, x509.ExtKeyUsageServerAuth, "10.0.0.1")
	args := []string{
		"-l", addr, "-advertise", "10.0.0.1:8046", "-w", "false", "-tlsca", files.CA, "-tlscert", files.Cert, "-tlskey",
		files.Key,
	}
	startNode(t, args...).addr()
	got, says := exit(t, append(args, "-check")...)
	assert.Equal(t, 0, got, says)
}

// A key that all users can read is accepted only in a container or in a private directory.
func TestOpenKey(t *testing.T) {
	files := securetest.New(t, "ca").Node(t)
	key, err := os.ReadFile(files.Key)
	assert.Equal(t, nil, err)
	files.Key = filepath.Join(testenv.PublicDir(t), "key")
	assert.Equal(t, nil, os.WriteFile(files.Key, key, 0o600))
	assert.Equal(t, nil, os.Chmod(files.Key, 0o644))
	t.Setenv("KUBERNETES_SERVICE_HOST", "10.96.0.1")
	status, out := exit(t, "-check", "-l", "127.0.0.1:0", "-w", "false",
		"-tlsca", files.CA, "-tlscert", files.Cert, "-tlskey", files.Key)
	assert.Equal(t, 0, status, out)

	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	assert.NotEqual(t, nil, secrets.CheckKeyFile(files.Key))
	assert.Equal(t, nil, secrets.CheckKeyFile("/run/secrets/node.key"))
	assert.Equal(t, nil, os.Chmod(filepath.Dir(files.Key), 0o750))
	assert.Equal(t, nil, secrets.CheckKeyFile(files.Key))
}

// TestCertificateOfOtherMachine checks a node that listens at all addresses. -a has the one at
// which others dial it.
func TestCertificateOfOtherMachine(t *testing.T) {
	ca := securetest.New(t, "ca")
	other := ca.Sign(t, time.Hour, x509.ExtKeyUsageServerAuth, "10.0.0.2")
	old := ca.Sign(t, 14*time.Minute, x509.ExtKeyUsageServerAuth, "127.0.0.1") // it began an hour ago
	for files, want := range map[secure.Files]string{
		old:   "the certificate expires soon",
		other: "not 127.0.0.1: the certificate has to name the host at which others dial this node",
	} {
		_, says := exit(t, "-check", "-l", ":8046", "-w", "false", "-a", "127.0.0.1:8046,127.0.0.2:8047",
			"-members", "2",
			"-tlsca", files.CA, "-tlscert", files.Cert, "-tlskey", files.Key)
		assert.T(t, strings.Contains(says, want), says)
	}
}

func TestNamesOfThePage(t *testing.T) {
	files := securetest.New(t, "ca").Sign(t, time.Hour, x509.ExtKeyUsageServerAuth,
		"127.0.0.1", "doozer.example.com", "*.nodes.example.com")
	page, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	startNode(t, "-l", "127.0.0.1:0", "-w", page, "-hosts", "a.example.org, B.example.org",
		"-tlsca", files.CA, "-tlscert", files.Cert, "-tlskey", files.Key).addr()
	authority, err := os.ReadFile(files.CA)
	assert.Equal(t, nil, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	browser := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer browser.CloseIdleConnections()

	for host, want := range map[string]int{
		"doozer.example.com": 200, "Doozer.example.com.:8080": 200, "x.nodes.example.com": 200, "b.example.org:80": 200,
		"example.com": 403, "x.doozer.example.com": 403, "c.example.org": 403, "a.example.org.example.net": 403,
	} {
		req, err := http.NewRequest("GET", "https://"+page+"/v1/cluster", nil)
		assert.Equal(t, nil, err)
		req.Host = host
		resp, err := browser.Do(req)
		assert.Equal(t, nil, err)
		resp.Body.Close()
		assert.Equal(t, want, resp.StatusCode, host)
	}

	for _, wrong := range []string{"https://a.example.org", "a.example.org:8080", "*.example.org", ","} {
		status, says := exit(t, "-check", "-hosts", wrong)
		assert.T(t, status == 2 && strings.Contains(says, "as in doozer.example.com"), wrong, says)
	}
}
