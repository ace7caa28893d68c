package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// tlsFlags returns the TLS flags, which are the same for all programs.
func tlsFlags(f secure.Files) []string {
	return []string{"-tlsca", f.CA, "-tlscert", f.Cert, "-tlskey", f.Key}
}

// Three nodes and all programs use certificates of one authority, and clients need one, too. One
// certificate is replaced while they run, and the connections stay open. Then its node dies.
func TestSecurePrograms(t *testing.T) {
	t.Parallel()
	ca := securetest.New(t, "ca")
	own, files := ca.Client(t), ca.Node(t)
	begin := func(name string, files secure.Files, args ...string) *node {
		patient := []string{"-tlsclients", "-fill", "1s"} // a busy machine does not make them close a silent link
		return startServing(t, "doozerd", nil, name, append(append(tlsFlags(files), patient...), args...)...)
	}
	first := begin("A", files, "-w", "127.0.0.1:0")
	c, err := client.Config{TLS: own}.Dial(timed(t), first.addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	for i, name := range []string{"B", "C"} {
		set(t, c, fmt.Sprintf("/ctl/cal/%d", i+1), client.Missing, "")
		begin(name, ca.Node(t), "-a", first.addr)
	}
	poll.UntilNil(t, "all are members", func() error {
		out, _, _ := runs(t, own.Environ(), "", "doozer", "-a", first.addr, "find", "/ctl/node/*/writable")
		if strings.Count(out, "writable") != 3 {
			return errors.New(out)
		}
		return nil
	})
	useTools(t, own, first)

	before := serial(t, own, first)
	ca.Replace(t, files, time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1")
	first.logged(t, "loaded a new certificate")
	assert.NotEqual(t, before, serial(t, own, first))
	assert.Equal(t, first.addr, c.Addr())
	assert.T(t, !strings.Contains(first.Stderr.String(), "link lost"))

	first.Kill()
	poll.UntilNil(t, "the client goes on", func() error {
		_, err := c.Set(timed(t), "/on", client.Clobber, nil)
		return err
	})
	assert.NotEqual(t, first.addr, c.Addr())
}

// useTools lets the programs connect to a node that requires client certificates. The certificate
// is given in each possible way, and once not at all.
func useTools(t *testing.T, own secure.Files, n *node) {
	t.Helper()
	uri := "doozer:?ca=" + n.addr + "&tlsca=" + own.CA + "&tlscert=" + own.Cert + "&tlskey=" + own.Key
	snap := filepath.Join(t.TempDir(), "tree.snap")
	for _, line := range [][]string{
		append([]string{"doozer", "-a", n.addr, "rev"}, tlsFlags(own)...),
		{"doozer", "-a", uri, "rev"},
		append([]string{"doozer-backup", "snapshot", "-force", "-o", snap, "-a", n.addr}, tlsFlags(own)...),
		{"doozer-backup", "snapshot", "-force", "-o", snap, "-a", uri, "-local"},
	} {
		_, errs, status := runs(t, nil, "", line[0], line[1:]...)
		assert.Equal(t, 0, status, line, errs)
	}

	_, errs, status := runs(t, nil, "", "doozer", "-a", n.addr, "-tlsca", own.CA, "rev")
	assert.Equal(t, 127, status)
	assert.T(t, oneLine(errs, "doozer: ") &&
		strings.Contains(errs, "clients need a certificate here: none was shown"), errs)
}

// serial returns the serial number of the certificate that a node's page uses. It also checks that
// visitors of the page need a certificate, and health checks do not.
func serial(t *testing.T, own secure.Files, n *node) string {
	t.Helper()
	pem, err := os.ReadFile(own.CA)
	assert.Equal(t, nil, err)
	cert, err := tls.LoadX509KeyPair(own.Cert, own.Key)
	assert.Equal(t, nil, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	ask := func(url string, certs ...tls.Certificate) (*http.Response, string) {
		page := &http.Client{
			Transport: &http.Transport{
				TLSClientConfig:   &tls.Config{RootCAs: roots, Certificates: certs},
				DisableKeepAlives: true,
			},
		}
		resp, err := page.Get(url)
		assert.Equal(t, nil, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		assert.Equal(t, nil, err)
		return resp, string(text)
	}

	for _, row := range []struct {
		url    string
		certs  []tls.Certificate
		status int
		text   string
	}{
		{n.web + "livez", nil, http.StatusOK, "ok"},
		{n.web, nil, http.StatusForbidden, "clients need a certificate here"},
		{
			strings.Replace(n.web, "https:", "http:", 1),
			nil,
			http.StatusBadRequest,
			"Client sent an HTTP request to an HTTPS server",
		},
	} {
		resp, text := ask(row.url, row.certs...)
		assert.Equal(t, row.status, resp.StatusCode, row.url)
		assert.T(t, strings.Contains(text, row.text), text)
	}

	resp, text := ask(n.web, cert)
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	assert.T(t, strings.Contains(text, "<title>Doozer"), text)
	return resp.TLS.PeerCertificates[0].SerialNumber.String()
}

// The commands of the manual work exactly as printed.
func TestTLSByHand(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "openssl")
	y := &typist{t: t, dir: t.TempDir(), ports: map[string]string{}}
	bin, err := exec.LookPath("doozerd")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Symlink(filepath.Dir(bin), filepath.Join(y.dir, "bin")))
	for _, line := range readPage(t, "by-hand.md").commands(t, "TLS") {
		y.lines = append(y.lines, y.moved(line))
		if strings.HasPrefix(line, "export DOOZER_TLSCA=") {
			y.lines = append(y.lines, clusterReads)
		}
	}
	y.lines = append(y.lines, "unset DOOZER_TLSCA DOOZER_TLSCERT DOOZER_TLSKEY",
		"./bin/doozer -tlscert client.pem -tlskey client.key -tlsca ca.pem get /message")
	shown := y.run()
	assert.T(t, strings.Contains(after(t, shown, "doozer get /message", 1), " 5\nhello"), shown)
	assert.T(t, strings.Contains(after(t, shown, "-tlscert client.pem", 1), " 5\nhello"), shown)
}
