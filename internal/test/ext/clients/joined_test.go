package clients

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/stalls"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/text/variables"
	"github.com/ha/doozer/proto/secure"
)

// joinedCluster is a cluster that init and join have set up in a folder.
type joinedCluster struct {
	*testcluster.Cluster
	t       *testing.T
	dir     string
	meter   *stalls.Meter
	writers map[string]func(path string) string // by language: each returns "ok", or its error
}

// Clients in all languages need only their file. They work while the nodes renew short-lived
// certificates, and while the CA is replaced by the commands of the manual.
func TestJoinedCluster(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	usePython(t)
	script := webtest.BundleTypeScript(t, "tests/client_file.mjs") + "/client_file.mjs"
	j := startJoined(t)
	j.ask("doozer -client-file n1/client lock /first true")
	j.ask("doozer -client-file n1/client user add web write '/web/**' -save .doozer-client")
	j.ask("doozer lock /web/nested doozer put /web/shell 1")
	j.ask(`rm -f second
		doozer -client-file n1/client user add web -save second && echo WRONG
		doozer -client-file n1/client user add other -save .doozer-client && echo WRONG
		doozer -client-file n1/client user list other && echo WRONG
		test ! -e second
		doozerd join -backup -dir backup - <prod.cluster
		doozer-backup snapshot -client-file backup/client -o saved`)
	j.writers = map[string]func(string) string{
		"Go":         j.writeInGo,
		"Python":     j.startWriter("python3", absolute(t, clients+"/python/tests/client_file.py")),
		"TypeScript": j.startWriter("node", script),
	}

	for range 2 { // after the end of a certificate, only a renewed one works
		var end time.Time
		for i := range j.Machines {
			cert := j.awaitCertificate(i, ".doozer-client")
			if cert.NotAfter.After(end) {
				end = cert.NotAfter
			}
		}
		for time.Now().Before(end) {
			for range 6 { // Go is cheap enough to look for short gaps
				time.Sleep(time.Second / 2)
				j.expectWrite("Go", "", "ok")
			}
			j.expectWrites("", "ok")
		}
	}
	j.tryEditedFiles()
	j.replaceCA()
}

func startJoined(t *testing.T) *joinedCluster {
	j := &joinedCluster{t: t, dir: t.TempDir(), meter: stalls.Measure(t)}
	// A certificate always has more time left than a handshake may take, and links outlast a stall.
	j.Cluster = testcluster.ForTest(t, testcluster.Config{
		Dir: j.dir, Name: "prod", Spares: 1, Settings: []string{"tlslifetime = 14", "fill = 0.5"},
	})
	members := j.ask("doozer -client-file n3/client members")
	assert.T(t, !strings.Contains(members, j.Machines[3].Addr) && strings.Contains(members, j.Machines[2].Addr), members)
	return j
}

func (j *joinedCluster) joinAll() { assert.Equal(j.t, nil, j.Join(j.t.Context())) }

func (j *joinedCluster) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = j.dir, variables.Environ(os.Environ()).With("HOME="+j.dir, "DOOZER_URI=", "DOOZER_CLIENT_FILE=")
	return cmd
}

func (j *joinedCluster) shell(script string) string {
	j.t.Helper()
	out, err := j.command("sh", "-ec", script).CombinedOutput()
	assert.Equal(j.t, nil, err, script, string(out))
	return string(out)
}

// ask is like shell, for a script that needs the cluster and can be repeated. A script that
// prints WRONG fails at once.
func (j *joinedCluster) ask(script string) string {
	j.t.Helper()
	var out []byte
	err := j.meter.Repeat(j.t, func() (err error) {
		out, err = j.command("sh", "-ec", script).CombinedOutput()
		assert.T(j.t, !strings.Contains(string(out), "WRONG"), script, string(out))
		return err
	})
	assert.Equal(j.t, nil, err, script, string(out))
	return string(out)
}

// startWriter starts a program that answers each path of a client file with a line.
func (j *joinedCluster) startWriter(language, script string) func(path string) string {
	cmd := j.command(language, script)
	in, err := cmd.StdinPipe()
	assert.Equal(j.t, nil, err)
	out, err := cmd.StdoutPipe()
	assert.Equal(j.t, nil, err)
	cmd.Stderr = j.t.Output()
	assert.Equal(j.t, nil, cmd.Start())
	j.t.Cleanup(func() {
		in.Close()
		assert.Equal(j.t, nil, cmd.Wait(), language)
	})
	lines := bufio.NewScanner(out)
	return func(path string) string {
		fmt.Fprintln(in, path)
		lines.Scan()
		return lines.Text()
	}
}

func (j *joinedCluster) writeInGo(path string) string {
	if path == "" {
		path = ".doozer-client"
	}
	c, err := client.DialFile(j.t.Context(), filepath.Join(j.dir, path))
	if err == nil {
		defer c.Close()
		_, err = c.Set(j.t.Context(), "/web/go", -1, nil)
	}
	if err != nil {
		return err.Error()
	}
	return "ok"
}

func (j *joinedCluster) expectWrites(path, pattern string) {
	j.t.Helper()
	for language := range j.writers {
		j.expectWrite(language, path, pattern)
	}
}

func (j *joinedCluster) expectWrite(language, path, pattern string) {
	j.t.Helper()
	assert.Equal(j.t, nil, j.meter.Repeat(j.t, func() error {
		said := j.writers[language](path)
		err := unless(regexp.MustCompile("^"+pattern+"$").MatchString(said), "%s says %q, not %q", language, said, pattern)
		assert.T(j.t, err == nil || pattern == "ok", err) // the refusal of a file needs no node
		return err
	}))
}

// awaitCertificate returns the certificate of a node, as soon as a CA in a file has signed it.
func (j *joinedCluster) awaitCertificate(node int, ca string) *x509.Certificate {
	pool, err := secure.ReadAuthorities(filepath.Join(j.dir, ca))
	assert.Equal(j.t, nil, err)
	ctx, cancel := context.WithTimeout(j.t.Context(), time.Minute)
	defer cancel()
	for ; ; time.Sleep(250 * time.Millisecond) {
		conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: pool}}).DialContext(ctx, "tcp", j.Machines[node].Addr)
		if err == nil {
			conn.Close()
			return conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
		}
		assert.Equal(j.t, nil, ctx.Err(), err)
	}
}

// tryEditedFiles checks that all languages agree about files as people save and damage them.
func (j *joinedCluster) tryEditedFiles() {
	text := webtest.ReadFile(j.t, j.dir+"/.doozer-client")
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	for edited, says := range map[string]string{
		"\ufeff" + windows: "ok", "\xff\xfe" + strings.Join(strings.Split(windows, ""), "\x00") + "\x00": "ok",
		strings.ReplaceAll(text, "\n", " \n  ") + "later = 1": "ok",

		text[:strings.Index(text, "-----")]:          ".*is it complete.*",
		text[:len(text)-100]:                         ".*(damaged|complete).*",
		strings.Replace(text, "https:", "http:", 1):  ".*begin with https.*",
		strings.Replace(text, "secret", "secert", 1): `.*no line "secret".*`,
		text + text: ".*same name",

		strings.Replace(strings.ReplaceAll(text, "\n", "\n# "), "\n# ", "\n", 3): ".*complete.*", // the CA
	} {
		assert.Equal(j.t, nil, os.WriteFile(j.dir+"/edited", []byte(edited), 0o600))
		j.expectWrites("edited", says)
	}
	flat := strings.ReplaceAll(text, "\n", " ")
	j.expectWrites(flat, "[^=]*a path is needed[^=]*")
	assert.Equal(j.t, nil, os.WriteFile(j.dir+"/edited", []byte(flat), 0o600))
	for _, language := range []string{"Python", "TypeScript"} {
		j.expectWrite(language, "edited", ".*line breaks.*")
	}
	j.ask("cat .doozer-client | doozer -client-file /dev/stdin put /web/shell 2")
	public := testenv.PublicDir(j.t) + "/client"
	j.shell("cp .doozer-client " + public + "; chmod 644 " + public + "; ln -sf " + public + " shown")
	j.expectWrites("shown", ".*open to all users.*chmod o=.*defaultMode.*")
}

func (j *joinedCluster) replaceCA() {
	_, section, _ := strings.Cut(webtest.ReadFile(j.t, webtest.Repository+"/doc/recover.md"), "\n## A certificate expires\n")
	j.shell("cp prod.cluster old.cluster\n" + regexp.MustCompile(`(?m)(^       \S.*\n)+`).FindString(section) +
		"awk '/BEGIN CERT/ { n++ } n == 2' prod.cluster >new-ca.pem; cat new-ca.pem >>.doozer-client")
	j.joinAll()
	for i := range j.Machines {
		j.awaitCertificate(i, "new-ca.pem")
	}
	j.expectWrites("", "ok")
	j.shell("doozerd rotate -force -yes finish prod.cluster")
	j.joinAll()
	j.shell("cmp new-ca.pem n1/ca.pem; ! doozerd join old.cluster -dir n1")
}
