//go:build linux

package release

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var released = flag.String("released", "", "the folder with the packages of the latest release (make maintenance)")

// runOwnRoll runs an operator's script around "join -due", and checks on which hosts it
// restarts a service, as roll does. A function stands in for ssh and sudo, and runs hook after each
// command.
func (h hosts) runOwnRoll(restarts, hook string) {
	first := h.at[firstHost]
	t := first.t
	t.Helper()
	script := "on() { case $1 in\n"
	for addr, b := range h.at {
		script += fmt.Sprintf("%s) shift; %s \"$@\";;\n", addr, strings.Join(b.command().Args, " "))
	}
	script += `*) return 255;; esac; }
		ssh() { echo "$ ssh $* # $(date +%T)" >&2; to=$1; shift 2; on "$to" sh -c "$*" || return; ` + hook + "\n}\n"

	text, err := os.ReadFile("testdata/own-roll.txt")
	assert.Equal(t, nil, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script+string(text))
	cmd.Dir = first.path(home)
	out, err := cmd.CombinedOutput()
	t.Logf("$ ./roll\n%s", out)
	assert.Equal(t, nil, err)
	got := ""
	for _, found := range regexp.MustCompile(`(?m)^\$ ssh 10.0.0.(\d) .* restart `).FindAllSubmatch(out, -1) {
		got += string(found[1])
	}
	assert.Equal(t, restarts, got)
}

// probe is a hook that uses the cluster.
const probe = "on " + firstHost + " env -C " + home + " sh probe.sh >&2 </dev/null"

// "doozerd roll" takes a cluster of the latest release through an upgrade, bad settings, a lost disk
// and a rotation, and its clients lose nothing. Then all hosts return without their disks.
func TestMaintenanceUnderSystemd(t *testing.T) {
	if *released == "" {
		t.Skip("make maintenance")
	}
	testenv.NeedsTool(t, "etcdctl")
	h := bootHosts(t, 4, debsIn(t, *released, names...))
	h.startSSH(t)
	h.addGreeting("10.0.0.2")
	h.expect(true, "doozerd init prod 10.0.0.1 10.0.0.2 10.0.0.3 && echo etcd = :2379 >>prod.cluster", "")
	for _, addr := range nodeHosts {
		h.expect(true, "ssh "+addr+" sudo doozerd join - <prod.cluster", "")
	}
	h.expect(true, "ssh 10.0.0.4 sudo doozerd join -backup - <prod.cluster", "has the tree on disk")
	h.startClients(t)

	for _, change := range []func(*testing.T){
		h.upgrade, h.tryBadSettings, h.rotate, h.mistypeLimit, h.loseDisk, h.changeByScript, h.restartJournald,
	} {
		h.checkChange(t, change)
	}
	h.at[firstHost].mustRun("systemctl", "stop", "writer")
	h.powerDown(t)
	h.rebootWithoutDisks(t)
}

// checkChange makes a change, which has to leave the cluster well and its clients undisturbed.
func (h hosts) checkChange(t *testing.T, change func(*testing.T)) {
	begun := time.Now()
	defer func() {
		if t.Failed() {
			t.Log("what has happened:\n" + h.timeline(begun.Add(-10*time.Second))) // with the last renewals
		}
		t.Logf("the machine has stalled for %v", h.meter.LostSince(begun))
	}()
	change(t)
	h.roll(true, "", "-strict")
	h.expect(true, "sudo sh probe.sh", "")
	h.expect(true, "sudo doozer status -wait -t 3m", "yes")
	h.checkClients(t)
}

// timeline merges the logs of all hosts with the stalls of the machine. For a lost session, look at
// the seconds after its last line from "renewals". A stall there explains the loss. Otherwise the
// client or its node has failed if the other session was renewed meanwhile, and else the cluster.
func (h hosts) timeline(since time.Time) string {
	var lines []string
	for addr, b := range h.at {
		log, err := b.run("journalctl", "-q", "--utc", "--no-hostname", "-o", "short-iso-precise",
			"--since", fmt.Sprint("@", since.Unix()))
		if err != nil {
			log += fmt.Sprintln("journalctl:", err)
		}
		for line := range strings.Lines(log) {
			lines = append(lines, strings.Replace(line, " ", " "+addr+" ", 1))
		}
	}
	for end, length := range h.meter.ProcessorStalls(since) {
		stamp := end.UTC().Format("2006-01-02T15:04:05.000000-0700")
		lines = append(lines, fmt.Sprintf("%s STALL: the test has waited %v for a processor\n", stamp, length))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// powerDown follows the steps for planned work. A majority is enough to serve again.
func (h hosts) powerDown(t *testing.T) {
	h.expect(true, "sudo doozer put /planned kept", "")
	for line := range strings.Lines(printed.Block(t, "maintenance.md", "before-shutdown", "-wait", "-wait -t 3m")) {
		h.expect(true, line, "")
	}
	for _, addr := range nodeHosts {
		h.at[addr].mustRun("systemctl", "stop", "doozerd", "doozer-journal")
	}
	for _, addr := range nodeHosts[:2] {
		h.at[addr].mustRun("systemctl", "start", "--no-block", "doozerd")
	}
	h.await("sudo doozer get /planned", "kept")
	h.at[nodeHosts[2]].mustRun("systemctl", "start", "doozerd")
	h.expect(true, "sudo doozer status -wait -t 3m", "yes")
}

// The commands by which an operator keeps clients and monitors up to date.
const (
	refreshCAs     = "sudo doozer client-file refresh web.client && cp /etc/doozer/ca.pem new && mv new ca.pem"
	refreshMonitor = "sed -n 's/^DOOZER_METRICS_SECRET *= *//p' prod.cluster >metrics-secret"
)

// background runs a command in a service that is never restarted. Its output goes to <unit>.out,
// and its errors go to the log by datagrams, which outlast a stop of journald.
func (h hosts) background(unit, command string) {
	h.at[firstHost].mustRun("systemd-run", "--unit", unit, "--working-directory", home, "-p", "SyslogIdentifier="+unit,
		"bash", "-c", fmt.Sprintf("exec >%s.out 2> >(logger -u /run/systemd/journal/dev-log -t %[1]s) %s", unit, command))
}

// startClients starts a session and a watch of each API, as a restricted user.
func (h hosts) startClients(t *testing.T) {
	dir := h.at[firstHost].path(home)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../../internal/test/etcd", dir, "./holder"))
	says(t, "cp", "testdata/probe.sh", "testdata/writer.sh", dir)
	h.expect(true, "sudo doozer user add web write '/web/**' write '/etcd/.web.**' -save web.client", "")
	h.expect(true, refreshCAs+" && sed -n 's/^secret = //p' web.client >login && touch written", "")
	h.expect(true, refreshMonitor+" && echo https://"+strings.Join(nodeHosts, ":2379,https://")+":2379 >endpoints", "")
	h.await("sudo doozer status | grep -c 'port at .* serves'", "3")

	rev := strings.TrimSpace(h.at[firstHost].mustRun("doozer", "rev"))
	h.background("renewals", "doozer watch -o json '/ctl/sess/*' >&2")
	h.background("watch", "doozer -client-file web.client watch -r "+rev+" /web/n")
	h.background("lock", "doozer -client-file web.client lock /web/lock sh -c 'echo locked; sleep infinity'")
	h.background("holder", "./holder `cat endpoints login` ca.pem /web/n")
	h.background("writer", "sh writer.sh")
	h.await("cat lock.out holder.out", "locked\nwatching\n")
}

// checkClients checks that the sessions last, that each watch has seen each write once, and that
// the cluster has each write that it has acknowledged.
func (h hosts) checkClients(t *testing.T) {
	h.expect(true, "sudo journalctl -q -t watch -t lock -t holder -t writer", "")
	for _, unit := range []string{"watch", "lock", "holder", "writer"} {
		state := h.at[firstHost].showUnit(unit, "ActiveState,ExecMainStatus,ExecMainExitTimestamp")
		if !strings.Contains(state, "ActiveState=active") {
			t.Fatalf("%s has ended: %s", unit, state)
		}
	}
	for _, file := range []string{"watch.out", "holder.out"} {
		h.await("grep '^[0-9]' "+file+" | cmp - written && echo same", "same")
	}
	h.expect(true, "sort writer.out >acknowledged && test -s acknowledged && wc -l written acknowledged", "")
	h.expect(true, "doozer -client-file web.client ls /web/load | sort | comm -13 - acknowledged | sed 's/^/lost /' | "+
		"{ ! grep lost; }", "")
}

// install installs this release on some hosts.
func (h hosts) install(t *testing.T, addrs ...string) {
	for _, addr := range addrs {
		for _, deb := range debsIn(t, *packages, names...) {
			says(t, "cp", deb, h.at[addr].path("/packages"))
			h.at[addr].mustRun("dpkg", "--no-triggers", "-i", "/packages/"+filepath.Base(deb))
		}
	}
}

// previewChange asks hosts of both releases about a changed file.
func (h hosts) previewChange(t *testing.T) {
	h.expect(true, "cp prod.cluster good.cluster && sed -i /^etcd/d prod.cluster", "")
	said := h.roll(true, "", "-dry-run")
	require.Contains(t, said, "etcd: removed (was :2379), at 10.0.0.1, 10.0.0.2, 10.0.0.3\n")
	require.Contains(t, said, "at host4, 10.0.0.2, 10.0.0.3 and ")
	h.expect(false, "echo n | script -qec 'doozerd roll prod.cluster' /dev/null", "the confirmation was declined")
	h.expect(true, "cp good.cluster prod.cluster && sudo grep ^etcd /etc/doozer/doozerd.conf", ":2379")
}

// upgrade installs this release. The operator forgets one host, interrupts the roll, and then starts
// two at once.
func (h hosts) upgrade(t *testing.T) {
	h.install(t, firstHost)
	h.previewChange(t)
	h.install(t, "10.0.0.2", "10.0.0.4")
	h.startRoll("interrupted")
	h.await("grep -A9 -F [2/4] interrupted.out", "It is ready")
	h.at[firstHost].mustRun("systemctl", "kill", "--signal=INT", "interrupted")
	h.await("cat interrupted.out", "doozerd: roll:")
	h.expect(false, "sudo doozer status -wait -t 10", "different releases")

	h.startRoll("first")
	h.await("cat first.out", "Plan:")
	h.expect(true, "sudo doozer locks /ctl/roll", "ann@host1")
	require.Contains(t, h.roll(true, ""), "Waiting for another roll, by ann@host1")
	h.expect(true, "cat interrupted.out first.out", "Done, but the releases differ")
	h.expect(true, "tail -n 1 first.out", "at 10.0.0.3: install")
	assert.Equal(t, "412", restartsIn(h.at[firstHost].mustRun("cat", home+"/interrupted.out", home+"/first.out")))
	require.Contains(t, h.roll(false, "", "-strict"), "Done, but")
	h.install(t, "10.0.0.3")
	require.Contains(t, h.roll(true, "3"), "Done: all machines")

	h.expect(true, "echo fast-writes = true >>prod.cluster", "")
	require.Contains(t, h.roll(true, ""), `Done, but the cluster is in the durable mode: run "doozer put`)
	h.expect(true, "sed -i /^fast-writes/d prod.cluster", "")
	h.expect(true, "echo bootstrap-once = true >>prod.cluster", "") // init of the release may leave it out
}

// tryBadSettings tries a setting that join refuses, and one that fails only after the restart.
func (h hosts) tryBadSettings(t *testing.T) {
	h.expect(true, "cp prod.cluster good.cluster && echo hist = 0 >>prod.cluster", "")
	require.Contains(t, h.roll(false, ""), "-hist")

	h.background("squatter", "systemd-socket-activate --accept -l 2380 /bin/true")
	h.await("sudo journalctl -t squatter", "Listening")
	h.expect(true, "sed s/:2379/:2380/ good.cluster >prod.cluster", "")
	require.Contains(t, h.roll(false, "1"), "not ready")
	h.at["10.0.0.2"].mustRun("grep", "-x", "etcd = :2379", "/etc/doozer/doozerd.conf")

	// From here on, the operator's ssh shares its connections.
	h.expect(true, `printf 'ControlMaster auto\nControlPath .ssh/%%h\nControlPersist 10m\n' >>.ssh/config`, "")
	h.expect(true, "cp good.cluster prod.cluster", "")
	h.roll(true, "1")
}

// mistypeLimit forgets the unit of max-bytes. An operator who insists gets as far as one node.
func (h hosts) mistypeLimit(t *testing.T) {
	h.expect(true, "cp prod.cluster good.cluster && echo max-bytes = 512 >>prod.cluster", "")
	require.Contains(t, h.roll(false, ""), "check its unit")
	said := h.roll(false, "1", "-yes")
	require.Contains(t, said, "max-bytes is 512 bytes")
	require.Contains(t, said, "new since the restart of 10.0.0.1: the store is full")
	require.Contains(t, h.roll(false, ""), "Some nodes already run with this change")

	h.expect(true, "cp good.cluster prod.cluster", "")
	h.roll(true, "1")
}

// loseDisk lets the second node return from its restart with an empty mount point.
func (h hosts) loseDisk(t *testing.T) {
	second := h.at["10.0.0.2"]
	second.mustRun("mkdir", "-p", "/run/systemd/system/doozer-journal.service.d")
	second.write("/run/systemd/system/doozer-journal.service.d/lose.conf",
		"[Service]\nExecStopPost=-+/bin/sh -c 'mkdir /lost && mv /var/lib/doozer-journal/* /lost'\n")
	second.mustRun("systemctl", "daemon-reload")
	h.expect(true, "echo timeout = 90 >>prod.cluster", "")
	require.Contains(t, h.roll(false, "12"), "new journal")
	h.expect(true, "sudo doozer status -may-stop 10.0.0.3", "Reboot no other member")
	require.Contains(t, h.roll(false, ""), "Some nodes already run with this change")

	h.expect(true, "sudo doozer status 2>&1 | grep -o 'doozer rm /ctl/[[:alnum:]/]*' | sh -e", "")
	h.roll(true, "3")
}

// rotate replaces the secrets and the CA.
func (h hosts) rotate(*testing.T) {
	h.expect(true, "sudo cp /etc/doozer/client old.client", "")
	h.expect(true, "doozerd rotate begin prod.cluster", "doozerd roll prod.cluster")
	h.roll(true, "4123")
	h.expect(true, refreshCAs+" && doozer client-file refresh old.client && sh probe.sh", "")

	h.expect(true, "doozerd rotate -yes switch prod.cluster", "")
	h.roll(true, "")

	h.expect(true, "doozerd rotate -yes finish prod.cluster && "+refreshMonitor, "")
	h.expect(true, "sudo sh probe.sh", "")
	h.roll(true, "4123")
	h.expect(true, refreshCAs, "")
	h.expect(true, "doozerd rotate finish prod.cluster", "no rotation is under way")
	h.expect(false, "sudo doozer -client-file old.client rev", "permission denied")
}

// restartJournald closes the log of every service, which a plain restart of journald would not do.
// The roll then makes the remaining nodes log. systemd must not have to restart any of them.
func (h hosts) restartJournald(t *testing.T) {
	begun := time.Now()
	for _, b := range h.at {
		b.mustRun("systemctl", "stop", "systemd-journald.socket", "systemd-journald-dev-log.socket", "systemd-journald")
		b.mustRun("systemctl", "start", "systemd-journald.socket", "systemd-journald-dev-log.socket", "systemd-journald")
	}
	h.expect(true, "echo timeout = 80 >>prod.cluster", "")
	h.roll(true, "123")
	for addr, b := range h.at {
		log := b.mustRun("journalctl", "-u", "doozer*", "--since", fmt.Sprint("@", begun.Unix()))
		assert.T(t, !strings.Contains(log, "Scheduled restart job"), addr, log)
	}
}

// changeByScript changes a setting without "doozerd roll".
func (h hosts) changeByScript(*testing.T) {
	h.expect(true, "sed -i /^timeout/d prod.cluster", "")
	h.runOwnRoll("123", probe)
}

// rebootWithoutDisks cuts the power. The hosts boot again with their settings, but with empty mount
// points in place of their data.
func (h hosts) rebootWithoutDisks(t *testing.T) {
	h.expect(true, "sudo doozer put /before kept", "")
	saved := t.TempDir() + "/"
	for _, addr := range nodeHosts {
		h.at[addr].mustRun("systemctl", "kill", "--kill-who=main", "--signal=STOP", "doozerd", "doozer-journal")
	}
	for addr, b := range h.at {
		b.mustRun("tar", "-C", "/", "-cf", "/saved.tar", "--ignore-failed-read", "etc/doozer", "etc/systemd/system",
			home[1:]+"/prod.cluster", "var/lib/doozer-journal", "--transform", "s,^var/lib/doozer-journal,disk,")
		says(t, "cp", b.path("/saved.tar"), saved+addr)
		b.powerOff()
	}

	h = bootHosts(t, len(nodeHosts), debsIn(t, *packages, names...))
	for addr, b := range h.at {
		says(t, "cp", saved+addr, b.path("/saved.tar"))
		b.mustRun("sh", "-ec", "tar -C / -xf /saved.tar; systemctl daemon-reload; systemctl --no-block start multi-user.target")
	}
	h.await("sudo doozer status", "no node has data")
	for addr := range h.at {
		h.expect(true, "ssh "+addr+" sudo doozerd join -no-start - <prod.cluster", "nothing has changed")
	}
	h.expect(false, "sudo doozer status -wait -t 10", "no node has data")

	for _, b := range h.at {
		b.mustRun("sh", "-ec", "systemctl stop doozerd doozer-journal; mount --bind /disk /var/lib/doozer-journal; "+
			"systemctl --no-block start doozerd")
	}
	h.await("sudo doozer get /before", "kept")
}

// checkDailyChanges needs a cluster whose file has a new loglevel.
func (h hosts) checkDailyChanges(t *testing.T) {
	h.await("sudo doozer status", "10.0.0.1:8046 needs a restart, because settings on disk have changed: loglevel")
	h.expect(true, "sudo doozerd join -exit-code prod.cluster", "Changed since it started")

	// A typing error stops the second journal, so the first node is needed.
	second := h.at["10.0.0.2"]
	second.mustRun("sh", "-c", "echo JOURNAL_FLAGS=-keep-ago 1h >/etc/doozer/journal")
	const check = "ssh 10.0.0.2 sudo doozerd -check -config /etc/doozer/doozerd.conf <prod.cluster"
	h.expect(false, check, "-keep-ago")
	h.expect(false, "ssh 10.0.0.2 sudo doozerd join - <prod.cluster", "-keep-ago")
	h.expect(false, "ssh 10.0.0.2 sudo systemctl restart doozer-journal <prod.cluster", "failed")
	h.expect(false, "sudo doozer status -may-stop 10.0.0.1 -t 4", "no: ")
	second.mustRun("sh", "-c", "echo JOURNAL_FLAGS=-listen 127.0.0.1:9100 >/etc/doozer/journal; systemctl restart doozer-journal")
	h.expect(true, "sudo doozer status -may-stop 10.0.0.1", "yes") // the journal has read the file that changes next

	second.mustRun("sed", "-i", "/^data-dir/c data-dir = /srv/doozer", "/etc/doozer/doozerd.conf")
	h.expect(false, check, "ReadWritePaths=")
	h.expect(false, "ssh 10.0.0.2 sudo doozerd join - <prod.cluster", "#another-data-directory")
	second.mustRun("sh", "-ec", strings.Repeat(printed.Block(t, "maintenance.md", "ReadWritePaths"), 2))
	h.runOwnRoll("2", "") // the journal of the old directory still has its port
	second.mustRun("ls", "/srv/doozer/id")

	// Containers can have a substitute for systemctl, which shows fewer properties.
	second.mustRun("install", "-D", "/dev/null", "/substitute/systemctl")
	second.write("/substitute/systemctl", "#!/bin/sh\n/bin/systemctl \"$@\" | sed /Timestamp/d\n")
	h.expect(true, "ssh 10.0.0.2 sudo PATH=/substitute:$PATH doozerd join - <prod.cluster", "The node serves")
	h.expect(false, "ssh 10.0.0.2 sudo PATH=/substitute:$PATH doozerd join -due - <prod.cluster", "start time")
}
