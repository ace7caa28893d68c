package e2e

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

const (
	monitoredRW      = "secret-for-writes-0123456789"
	monitoredRO      = "secret-for-reads-0123456789"
	monitoredMetrics = "secret-for-metrics-0123456789"
)

func monitoredSecrets() []string {
	return []string{"DOOZER_RWSECRET=" + monitoredRW, "DOOZER_ROSECRET=" + monitoredRO,
		"DOOZER_METRICS_SECRET=" + monitoredMetrics}
}

// monitored is a cluster of three nodes with journals, secrets and client certificates, and a
// Prometheus with the alerts of the manual.
type monitored struct {
	t            *testing.T
	dir          string
	addrs, pages []string
	procs        [3]*process
	nodeKeys     secure.Files
	clientKeys   secure.Files
	http         *http.Client
	prometheus   string
	serviceLine  atomic.Value // a string: the latest line of the first node for its service manager
}

// A cluster goes through each state. A real Prometheus raises the right alert, and all places show
// the same words.
func TestAlertsOfRealCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("journals and backups count as late only after a minute")
	}
	if _, err := exec.LookPath("prometheus"); err != nil {
		testenv.SkipWithout(t, "prometheus")
	}
	t.Parallel()
	m := newMonitored(t)

	m.start(0)
	m.expect("waits", "DoozerDown", "critical")
	m.start(1)
	m.start(2)
	serving(t, m.procs[0])
	backup := startProgram(t, "doozer-backup", m.clientEnv(monitoredRW), "backup",
		"run", "-a", m.addrs[0], "-d", filepath.Join(m.dir, "backup"), "-report", "/ctl/backup/a")
	m.expectWell()

	m.run("doozer put /ctl/quota/small 10000 && head -c 9300 /dev/zero | doozer set /small/file -1")
	m.expect("full", "DoozerNearlyFull", "warning")
	m.run("doozer del /small/file -1")
	m.expectDifferingTree()
	m.expectWell()

	backup.Kill()
	m.expectSlowDisks() // in the minute until the backup is late
	m.expect("backup", "DoozerAtRisk", "warning")
	m.run("doozer del /ctl/backup/a -1")

	writers := []int{m.stopJournal(0)}
	m.expect("journal-fails", "DoozerAtRisk", "warning")
	writers = append(writers, m.stopJournal(1), m.stopJournal(2))
	m.expect("not-durable", "DoozerDown", "critical")
	for _, pid := range writers {
		assert.Equal(t, nil, syscall.Kill(pid, syscall.SIGCONT))
	}

	m.procs[2].Kill()
	m.expect("silent", "DoozerNoMargin", "warning")
	m.expectSecondCluster(2)
	m.awaitAlert("DoozerNodeDown", true)
	m.expect("silent", "DoozerMemberSilent", "warning")
	m.procs[1].Kill()
	m.expect("no-majority", "DoozerDown", "critical")
	m.expect("no-majority", "DoozerNoQuorum", "critical")
	m.procs[0].logged(t, "cannot report what is on disk")
	pause(3 * time.Second) // in which the journal saves its status, and the node reads it
	out := m.statusOnTerminal(monitoredRO, "-long")
	assert.T(t, strings.Contains(out, "the journal of "+m.addrs[0]), out)
	assert.T(t, !strings.Contains(out, "not written") && !strings.Contains(out, "is failing"), out)

	m.procs[0].Kill()
	unreachable := health.Assess(health.Facts{})[0]
	m.await("no node answers", func() error { return m.findAlert("DoozerDown", "critical", unreachable, unreachable.Steps()) })
	out = m.statusOnTerminal(monitoredRO)
	assert.T(t, strings.HasPrefix(out, unreachable.String()+"\nsteps: "+unreachable.Steps()+"\n"), out)

	m.start(0) // after a power cut, one node is back
	found := m.expect("waits", "DoozerDown", "critical")
	m.expect("waits", "DoozerNodeWaits", "warning")
	_, reason, _ := strings.Cut(found.Why, " waits for ")
	for _, secret := range []string{"", "a-wrong-secret-0123456789"} {
		out := m.statusOnTerminal(secret) + m.get("/readyz?verbose", secret) + m.get("/metrics", secret)
		assert.T(t, !strings.Contains(out, reason), out)
	}
}

func newMonitored(t *testing.T) *monitored {
	t.Helper()
	ca := securetest.New(t, "ca")
	m := &monitored{t: t, dir: t.TempDir(), nodeKeys: ca.Node(t), clientKeys: ca.Client(t)}
	for range m.procs {
		m.addrs, m.pages = append(m.addrs, m.freeAddr()), append(m.pages, m.freeAddr())
	}
	m.serviceLine.Store("")

	pair, err := secure.ReadPair(m.clientKeys.Cert, m.clientKeys.Key)
	assert.Equal(t, nil, err)
	roots, err := secure.ReadAuthorities(m.clientKeys.CA)
	assert.Equal(t, nil, err)
	m.http = &http.Client{Timeout: patience, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
	}}
	t.Cleanup(m.http.CloseIdleConnections)
	m.startPrometheus()
	return m
}

func (m *monitored) freeAddr() string {
	addr, err := testcluster.FreeAddr()
	assert.Equal(m.t, nil, err)
	return addr
}

// startPrometheus starts one whose alerts fire after a second.
func (m *monitored) startPrometheus() {
	rules, err := os.ReadFile("../../../doc/prometheus/alerts.yml")
	assert.Equal(m.t, nil, err)
	rules = regexp.MustCompile(`(?m)^( +for:) \w+$`).ReplaceAll(rules, []byte("$1 1s"))
	assert.Equal(m.t, nil, os.WriteFile(filepath.Join(m.dir, "alerts.yml"), rules, 0o600))

	config := filepath.Join(m.dir, "prometheus.yml")
	assert.Equal(m.t, nil, os.WriteFile(config, fmt.Appendf(nil, `
global: {scrape_interval: 2s, evaluation_interval: 1s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: doozer
    scheme: https
    tls_config: {ca_file: %q, cert_file: %q, key_file: %q}
    basic_auth: {username: prometheus, password: %q}
    static_configs: [{targets: [%q, %q, %q]}]
`, m.clientKeys.CA, m.clientKeys.Cert, m.clientKeys.Key, monitoredMetrics, m.pages[0], m.pages[1], m.pages[2]), 0o600))

	m.prometheus = m.freeAddr()
	startProgram(m.t, "prometheus", nil, "Prometheus", "--config.file", config,
		"--web.listen-address", m.prometheus, "--storage.tsdb.path", filepath.Join(m.dir, "samples"))
}

// start starts a node. Its service manager is the test, if it is the first one.
func (m *monitored) start(i int) {
	env := monitoredSecrets()
	if i == 0 {
		env = append(env, "NOTIFY_SOCKET="+m.listenAsServiceManager())
	}
	m.procs[i] = startProgram(m.t, "doozerd", env, string(rune('A'+i)), append(tlsFlags(m.nodeKeys), "-tlsclients",
		"-l", m.addrs[i], "-w", m.pages[i], "-a", strings.Join(m.addrs, ","), "-members", "3", "-fill", "1s",
		"-recover", m.journal(i))...)
}

func (m *monitored) journal(i int) string { return filepath.Join(m.dir, fmt.Sprint(i)) }

// stopJournal stops the program that writes a journal, as a disk that hangs does.
func (m *monitored) stopJournal(i int) (pid int) {
	pid = journalWriter(m.t, m.journal(i))
	writer, err := os.FindProcess(pid)
	assert.Equal(m.t, nil, err)
	assert.Equal(m.t, nil, writer.Signal(syscall.SIGSTOP))
	m.t.Cleanup(func() { _ = writer.Kill() }) // it may have ended
	return pid
}

func (m *monitored) listenAsServiceManager() (socket string) {
	socket = "@doozer-test/" + m.freeAddr()
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	assert.Equal(m.t, nil, err)
	m.t.Cleanup(func() { l.Close() })
	go func() {
		for message := make([]byte, 8<<10); ; {
			n, err := l.Read(message)
			if err != nil {
				return
			}
			if line, ok := strings.CutPrefix(string(message[:n]), "STATUS="); ok {
				m.serviceLine.Store(line)
			}
		}
	}()
	return socket
}

func (m *monitored) clientEnv(secret string) []string {
	return append(m.clientKeys.Environ(), "DOOZER_RWSECRET="+secret, "DOOZER_URI="+m.addrs[0], "NO_COLOR=1")
}

// run runs a command line as an administrator.
func (m *monitored) run(line string) {
	m.t.Helper()
	_, errs, status := runs(m.t, m.clientEnv(monitoredRW), "", "sh", "-c", line)
	assert.Equal(m.t, 0, status, errs)
}

// statusOnTerminal returns what a person sees after "doozer status", with wrapped lines joined.
func (m *monitored) statusOnTerminal(secret string, flags ...string) string {
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	assert.Equal(m.t, nil, err)
	defer person.Close()
	assert.Equal(m.t, nil, unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	assert.Equal(m.t, nil, err)
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	assert.Equal(m.t, nil, err)

	cmd := exec.CommandContext(timed(m.t), "doozer", append([]string{"status"}, flags...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), m.clientEnv(secret)...), tty, tty
	assert.Equal(m.t, nil, cmd.Start())
	tty.Close()
	out, _ := io.ReadAll(person) // ends with an error when the terminal has no process
	_ = cmd.Wait()               // it fails while the cluster is down
	return strings.NewReplacer("\r\n  ", " ", "\r\n", "\n").Replace(string(out))
}

// get returns the first node's answer to a request, or the error.
func (m *monitored) get(path, secret string) string {
	r, err := http.NewRequest("GET", "https://"+m.pages[0]+path, nil)
	assert.Equal(m.t, nil, err)
	if secret != "" {
		r.SetBasicAuth("", secret)
	}
	resp, err := m.http.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // the caller finds a part wrong
	return string(body)
}

// await waits for conditions that take more than a minute.
func (m *monitored) await(what string, try func() error) {
	m.t.Helper()
	poll.Limit(90*time.Second+patience).UntilNil(m.t, what, func() error {
		err := try()
		if err != nil {
			pause(200 * time.Millisecond) // alerts change only once a second
		}
		return err
	})
}

// findEverywhere returns the first node's finding with a cause, if it passes a check and all places
// show its words. The check comes first, since to ask all places starts a program.
func (m *monitored) findEverywhere(cause string, check func(health.Finding) error) (found health.Finding, err error) {
	var answer struct{ Findings []health.Finding }
	text := m.get("/v1/health", monitoredRO)  // the source of the page's banner
	_ = json.Unmarshal([]byte(text), &answer) // an error has no findings
	i := slices.IndexFunc(answer.Findings, func(f health.Finding) bool { return f.Cause.Name == cause })
	if i < 0 {
		return found, fmt.Errorf("/v1/health has %s", text)
	}

	found = answer.Findings[i]
	if err := check(found); err != nil {
		return found, err
	}
	for place, text := range map[string]string{
		"/readyz?verbose":     m.get("/readyz?verbose", monitoredRO),
		"the service manager": m.serviceLine.Load().(string),
		"doozer status":       m.statusOnTerminal(monitoredRO),
	} {
		if !strings.Contains(text, found.String()) ||
			place == "doozer status" && !strings.HasPrefix(text, answer.Findings[0].String()+"\n") {
			return found, fmt.Errorf("%s has %q, want %q", place, text, found)
		}
	}
	metrics := m.get("/metrics", monitoredRO)
	if !strings.Contains(metrics, fmt.Sprintf("why=%q", found.Why)) {
		return found, fmt.Errorf("/metrics lacks %q", found.Why)
	}
	return found, nil
}

// expect waits until all places show a finding, and an alert fires with its words.
func (m *monitored) expect(cause, alert, severity string) (found health.Finding) {
	m.t.Helper()
	fires := func(found health.Finding) error {
		// The JSON of a finding lacks its section.
		label := regexp.MustCompile(`cause="` + cause + `".*section="(.+?)"`).FindStringSubmatch(m.get("/metrics", monitoredRO))
		if label == nil {
			return fmt.Errorf("/metrics has no section for %s", cause)
		}
		return m.findAlert(alert, severity, found, "doozer help doc/"+label[1])
	}
	m.await(cause, func() (err error) {
		found, err = m.findEverywhere(cause, fires)
		return err
	})
	m.t.Logf("%s: %s", alert, found)
	return found
}

// expectWell waits until all places say that the cluster and its backup are well, and no alert
// contradicts them.
func (m *monitored) expectWell() {
	m.t.Helper()
	isWell := func(found health.Finding) error {
		if !strings.Contains(found.Why, "the backup is up to date") {
			return fmt.Errorf("the finding is %s", found)
		}
		alerts, err := m.firingAlerts()
		for _, a := range alerts {
			if a.Labels["severity"] == "critical" || strings.HasPrefix(a.Annotations["summary"], "at risk") {
				return fmt.Errorf("%v fires", a)
			}
		}
		return err
	}
	m.await("well", func() error {
		_, err := m.findEverywhere("none", isWell)
		return err
	})
}

// alert is an alert as Prometheus reports it.
type alert struct {
	State               string
	Labels, Annotations map[string]string
}

func (m *monitored) firingAlerts() ([]alert, error) {
	resp, err := m.http.Get("http://" + m.prometheus + "/api/v1/alerts")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct{ Data struct{ Alerts []alert } }
	err = json.NewDecoder(resp.Body).Decode(&answer)
	return slices.DeleteFunc(answer.Data.Alerts, func(a alert) bool { return a.State != "firing" }), err
}

// findAlert returns an error unless an alert fires with the words and the steps of a finding.
func (m *monitored) findAlert(name, severity string, found health.Finding, steps string) error {
	alerts, err := m.firingAlerts()
	for _, a := range alerts {
		if a.Labels["alertname"] == name && a.Labels["severity"] == severity &&
			a.Annotations["summary"]+". "+a.Annotations["cure"]+"." == found.String() &&
			a.Annotations["steps"] == steps {
			return nil
		}
	}
	return fmt.Errorf("no alert %s says %q and %q: %v, %v", name, found, steps, alerts, err)
}
