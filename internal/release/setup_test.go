//go:build linux

package release

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/stalls"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// hosts are machines with the package, by their addresses. Their network leads nowhere else.
type hosts struct {
	at    map[string]*booted
	meter *stalls.Meter
}

const (
	firstHost = "10.0.0.1"

	// The operator's account, on the first host.
	operator = "4711"
	home     = "/home/ann"
)

var nodeHosts = []string{firstHost, "10.0.0.2", "10.0.0.3"}

// bootHosts boots 10.0.0.1 and the following hosts. The first one has the bridge.
func bootHosts(t *testing.T, n int, debs []string) hosts {
	t.Helper()
	first := bootWith(t, debs)
	testenv.NeedsTool(t, "ip", "setpriv", "curl")
	first.mustRun("sh", "-ec", "ip link add lan type bridge; ip addr add 10.0.0.1/24 dev lan; ip link set lan up")
	first.mustRun("install", "-d", "-o", operator, "-g", operator, home)
	all := map[string]*booted{firstHost: first}
	for i := 2; i <= n; i++ {
		b, addr, link := bootWith(t, debs), fmt.Sprint("10.0.0.", i), fmt.Sprint("to", i)
		says(t, "nsenter", "--target", first.pid, "--net",
			"ip", "link", "add", link, "type", "veth", "peer", "name", "lan", "netns", b.pid)
		first.mustRun("ip", "link", "set", link, "master", "lan", "up")
		b.mustRun("sh", "-ec", "ip addr add "+addr+"/24 dev lan; ip link set lan up")
		all[addr] = b
	}
	return hosts{all, stalls.Measure(t)}
}

// try runs a line as the operator types it. The test does the work of ssh and sudo.
func (h hosts) try(line string) (string, error) {
	line = strings.ReplaceAll(line, "~", home)
	remote := regexp.MustCompile(`^ssh (\S+) sudo (.*?)(?: <(\S+))?$`).FindStringSubmatch(line)
	if remote != nil {
		cmd := h.at[remote[1]].command("sh", "-c", "umask 077; "+remote[2])
		if input := remote[3]; input != "" {
			cmd.Stdin = strings.NewReader(h.at[firstHost].mustRun("cat", home+"/"+input))
		}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	line, asRoot := strings.CutPrefix(line, "sudo ")
	if asRoot {
		return h.at[firstHost].run("env", "-C", home, "HOME=/root", "SUDO_UID="+operator, "sh", "-c", line)
	}
	return h.at[firstHost].run("setpriv", "--reuid", operator, "--regid", operator, "--clear-groups",
		"env", "-C", home, "HOME="+home, "sh", "-c", line)
}

// expect runs a line, which has to succeed or fail, and to print a text. It repeats only a client
// that has timed out in a stall of the machine.
func (h hosts) expect(succeeds bool, line, text string) {
	t := h.at[firstHost].t
	t.Helper()
	assert.Equal(t, nil, h.meter.Repeat(t, func() error {
		out, err := h.try(line)
		t.Logf("$ %s\n%s", line, out)
		if (err == nil) == succeeds && strings.Contains(out, text) {
			return nil
		}
		assert.T(t, err != nil && !strings.Contains(line, "doozerd "), line, err, out)
		return fmt.Errorf("%s: %w: %s", line, err, out)
	}))
}

// await repeats a line until it prints a text, for a state that the cluster reaches by itself.
func (h hosts) await(line, text string) {
	h.at[firstHost].t.Helper()
	h.at[firstHost].until(line+" prints "+text, func() bool {
		out, _ := h.try(line)
		return strings.Contains(out, text)
	})
}

// guideCommands returns the commands between two headings of the guide.
func guideCommands(t *testing.T, from, to string) (lines []string) {
	t.Helper()
	page, err := os.ReadFile("../../doc/production.md")
	assert.Equal(t, nil, err)
	_, text, _ := strings.Cut(string(page), "\n## "+from+"\n")
	text, _, _ = strings.Cut(text, "\n## "+to+"\n")
	for _, found := range regexp.MustCompile(`(?m)^    (?:\$ )?((?:doozerd?|sudo|ssh) .*)$`).FindAllStringSubmatch(text, -1) {
		lines = append(lines, found[1])
	}
	return lines
}

// checkSecondRun repeats lines of the guide. No process, file or user may change.
func (h hosts) checkSecondRun(t *testing.T, lines []string) {
	t.Helper()
	state := func() (all []string) {
		for _, addr := range nodeHosts {
			all = append(all, h.at[addr].show("MainPID"), h.at[addr].mustRun("sh", "-c", "sha256sum /etc/doozer/*"))
		}
		return append(all, h.at[firstHost].mustRun("sh", "-ec",
			"cd "+home+"; sha256sum prod.cluster web.client .doozer-client; doozer -t 60 walk '/ctl/user/*'"))
	}
	first := state()
	for _, line := range lines {
		h.expect(true, line, "")
	}
	assert.Equal(t, first, state())
}

// The guide leads from the installed package to a user's first write in at most 8 commands. The two
// lessons after the guide work on its cluster.
func TestSetupUnderSystemd(t *testing.T) {
	t.Parallel()
	h := bootHosts(t, 4, debsIn(t, *packages, "doozer"))
	h.at["10.0.0.2"].mustRun("ip", "addr", "add", "10.0.0.22/24", "dev", "lan")
	for _, addr := range nodeHosts {
		h.at[addr].mustRun("systemctl", "start", "systemd-journald") // for the audit log
	}
	lines := guideCommands(t, "Start", "The backup")
	assert.T(t, len(lines) <= 8, lines)
	for _, line := range lines {
		if line == "sudo doozer status" { // the nodes bootstrap the cluster
			h.await(line, "3 members, 3 of them answering")
		}
		h.expect(true, line, "")
	}
	h.checkSecondRun(t, lines)
	h.expect(true, "doozer get /web/greeting", "hello")
	h.expect(false, "doozer -client-file web.client put /other 1", "permission denied")
	h.expect(false, "sudo doozer -a 10.0.0.2 -tlsca /etc/doozer/ca.pem get /web/greeting", "permission denied")
	h.expect(false, "HOME=/ doozer status", "use sudo")
	h.expect(true, "stat -c '%a %G' /etc/doozer/ca.key /etc/doozer/secrets /etc/doozer/client",
		"640 doozer\n600 root\n600 root\n")
	h.expect(true, "sudo setpriv --reuid doozer --regid doozer --clear-groups doozerd -check -config /etc/doozer/doozerd.conf", "ok")

	// The sandbox lets a node see all addresses of its machine.
	h.expect(true, "curl -sS -w '%{http_code}' --cacert web.client https://10.0.0.22:8080/v1/files/web/greeting", "401")

	h.expect(true, "sudo . /etc/doozer/secrets; curl -sS -u :$DOOZER_METRICS_SECRET --cacert web.client "+
		"https://10.0.0.3:8080/metrics | grep certificate", "doozerd_certificate_expires_seconds")

	h.expect(false, "ssh 10.0.0.4 sudo doozerd join - <prod.cluster", "none of the addresses")
	h.expect(true, guideCommands(t, "The backup", "Automate the setup")[0], "has the tree on disk")
	assert.T(t, !strings.Contains(h.at["10.0.0.4"].mustRun("grep", "-r", "BEGIN", "/etc/doozer"), "KEY"))
	h.expect(true, "ssh 10.0.0.4 sudo doozer get /web/greeting", "hello")

	h.typeLesson(t, "security.md")
	h.typeLesson(t, "operations.md")
	h.checkBackupMetrics(t)

	node := h.at[firstHost].show("MainPID")
	h.expect(false, "doozerd join prod.cluster", "use sudo")
	h.expect(true, "sudo doozerd join prod.cluster", "nothing has changed")
	h.expect(true, "sudo echo loglevel = warn >>prod.cluster; doozerd join prod.cluster", "after a restart")
	assert.Equal(t, node+" UnitFileState=enabled", h.at[firstHost].show("MainPID,UnitFileState"))
	h.checkDailyChanges(t)

	for _, signal := range []string{"STOP", "KILL"} { // all nodes lose their memory together
		for _, addr := range nodeHosts {
			h.at[addr].mustRun("systemctl", "kill", "--kill-who=main", "--signal="+signal, "doozerd")
		}
	}
	h.await("doozer put /web/back 1 && echo exit=0", "exit=0")
	h.expect(true, "doozer get /web/greeting", "hello")
}
