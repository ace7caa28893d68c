//go:build linux

package release

import (
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

var sshdPackages = flag.String("sshd", "", "the folder with the packages of sshd and sudo (make maintenance)")

// startSSH names the hosts host1 and so on, and lets the operator use sudo on each through sshd.
func (h hosts) startSSH(t *testing.T) {
	debs, err := filepath.Glob(*sshdPackages + "/*.deb")
	assert.T(t, err == nil && debs != nil, *sshdPackages, err)
	names := "127.0.0.1 localhost\n"
	for addr := range h.at {
		names += addr + " " + hostName(addr) + "\n"
	}
	for addr, b := range h.at {
		b.mustRun("systemctl", "start", "systemd-journald")
		b.mustRun("sh", "-ec", `echo "$0" >/proc/sys/kernel/hostname; printf %s "$1" >/etc/hosts; mkdir /sshd`, hostName(addr), names)
		says(t, "cp", append(debs, b.path("/sshd"))...)
		b.mustRun("sh", "-ec", `DEBIAN_FRONTEND=noninteractive dpkg --no-triggers --force-confnew --recursive -i /sshd
			useradd -u `+operator+` -p '*' -s /bin/bash ann; install -d -o ann `+home+` `+home+`/.ssh
			echo 'ann ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
			echo UsePAM no >/etc/ssh/sshd_config.d/test.conf; systemctl restart ssh`)
	}

	h.expect(true, "ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519", "")
	h.expect(true, "echo KexAlgorithms curve25519-sha256 >.ssh/config", "") // the default takes most of the test's CPU
	key := h.at[firstHost].mustRun("cat", home+"/.ssh/id_ed25519.pub")
	for addr, b := range h.at {
		b.write(home+"/.ssh/authorized_keys", key)
		b.mustRun("chown", "ann", home+"/.ssh/authorized_keys")
		h.expect(true, fmt.Sprintf("ssh-keyscan -t ed25519 %s %s >>.ssh/known_hosts", addr, hostName(addr)), "")
	}
}

// addGreeting makes the operator's shell at a host print to both outputs.
func (h hosts) addGreeting(addr string) {
	h.at[addr].write(home+"/.bashrc", "printf 'Production host: take care'; echo '- hosts: removed' >&2\n")
	h.at[addr].mustRun("chown", "ann", home+"/.bashrc")
	h.expect(true, "ssh "+addr+" true", "take care")
}

func hostName(addr string) string { return strings.Replace(addr, "10.0.0.", "host", 1) }

// roll runs "doozerd roll" as the operator, and checks on which hosts it restarts a service: "41" is
// 10.0.0.4, and then 10.0.0.1.
func (h hosts) roll(succeeds bool, restarts string, flags ...string) string {
	t := h.at[firstHost].t
	t.Helper()
	line := "doozerd roll prod.cluster " + strings.Join(flags, " ")
	out, err := h.try(line)
	t.Logf("$ %s\n%s", line, out)
	assert.Equal(t, succeeds, err == nil, err)
	assert.Equal(t, restarts, restartsIn(out))
	assert.T(t, !strings.Contains(out, "take care") && !strings.Contains(out, "hosts: removed"))
	return out
}

// startRoll starts a roll in a service. Its output goes to <unit>.out.
func (h hosts) startRoll(unit string) {
	h.at[firstHost].mustRun("systemd-run", "--unit", unit, "--uid", "ann", "--working-directory", home,
		"sh", "-c", "exec doozerd roll prod.cluster >"+unit+".out 2>&1")
}

// restartsIn returns the last digit of each host that the output of a roll restarts.
func restartsIn(out string) (digits string) {
	host := ""
	for _, found := range regexp.MustCompile(`(?m)^\[\d/\d\] \S*(\d)$|^  systemctl restart `).FindAllStringSubmatch(out, -1) {
		if found[1] != "" {
			host = found[1]
		} else {
			digits += host
		}
	}
	return digits
}

// A roll relieves full nodes, passes a hung and a dead member of five, repairs a broken node, and
// restarts two members and one.
func TestMaintenanceOfOtherSizes(t *testing.T) {
	if *sshdPackages == "" {
		t.Skip("make maintenance")
	}
	h := bootHosts(t, 5, debsIn(t, *packages, "doozer"))
	h.startSSH(t)
	h.expect(true, "doozerd init prod 10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.5", "")
	h.expect(true, "echo max-clients = 10 >>prod.cluster", "")
	h.addGreeting("10.0.0.5")
	for i := range 5 {
		h.expect(true, fmt.Sprintf("ssh 10.0.0.%d sudo doozerd join - <prod.cluster", i+1), "")
	}
	h.expect(true, "sudo doozer status -wait -t 3m && doozer put /value kept", "")
	h.withdrawSudo(t)
	h.relieveFullNodes(t)
	h.passHungJournal(t)

	h.at["10.0.0.5"].mustRun("systemctl", "stop", "doozerd")
	h.expect(true, "echo timeout = 90 >>prod.cluster", "")
	require.Contains(t, h.roll(false, ""), "10.0.0.5 does not run doozerd")
	h.at["10.0.0.5"].powerOff()
	require.Contains(t, h.roll(false, ""), "add -without 10.0.0.5")
	h.roll(true, "1234", "-without", "10.0.0.5")

	const breakNode = "sed -i '/^timeout/s/=.*/= soon/' /etc/doozer/doozerd.conf; ! systemctl restart doozerd"
	h.at["10.0.0.3"].mustRun("sh", "-c", breakNode)
	require.Contains(t, h.roll(true, "", "-without", "10.0.0.5"), "[1/5] 10.0.0.3")

	for _, addr := range []string{"10.0.0.5", "10.0.0.4", "10.0.0.3"} {
		h.retire(addr)
	}
	h.expect(true, "sed -i s/^timeout.*/timeout=80/ prod.cluster", "")
	require.Contains(t, h.roll(false, ""), "no quorum without 10.0.0.1")
	assert.T(t, !strings.Contains(h.roll(true, "12", "-yes"), "lock was lost"))

	h.retire("10.0.0.2")
	h.expect(true, "sed -i s/^timeout.*/timeout=70/ prod.cluster", "")
	h.roll(true, "1", "-yes")
	h.at[firstHost].mustRun("sh", "-c", breakNode)
	require.Contains(t, h.roll(false, ""), "add -no-lock")
	h.roll(true, "", "-no-lock")
	h.expect(true, "sudo doozer get /value", "kept")
}

// All hosts get too little memory for the tree. The roll stops at the first one, and goes on after the repair.
//
// Promise: roll-stops-without-memory
func TestMaintenanceWithLittleMemory(t *testing.T) {
	if *sshdPackages == "" {
		t.Skip("make maintenance")
	}
	h := bootHosts(t, 3, debsIn(t, *packages, "doozer"))
	h.startSSH(t)
	h.expect(true, "doozerd init prod "+strings.Join(nodeHosts, " "), "")
	for _, addr := range nodeHosts {
		h.expect(true, "ssh "+addr+" sudo doozerd join - <prod.cluster", "")
	}
	h.expect(true, "sudo doozer status -wait -t 3m && for i in `seq 20`; do "+
		"head -c 2000000 /dev/urandom | doozer put /data/$i - || exit; done", "")
	limitMemory := func(limit string) {
		for _, b := range h.at {
			b.mustRun("systemctl", "set-environment", "GOMEMLIMIT="+limit)
		}
	}

	limitMemory("128MiB")
	h.expect(true, "echo timeout = 90 >>prod.cluster", "")
	require.Contains(t, h.roll(false, "1"), "too little memory for the tree: it needs")
	h.expect(true, "sudo doozer put /value accepted", "")
	h.roll(false, "")

	limitMemory("off")
	h.at[firstHost].mustRun("systemctl", "restart", "doozerd")
	h.roll(true, "23")
}

// withdrawSudo lets one host ask for a password.
func (h hosts) withdrawSudo(t *testing.T) {
	h.at[firstHost].mustRun("sed", "-i", "s/ NOPASSWD/ PASSWD/", "/etc/sudoers.d/ann")
	said := h.roll(false, "")
	require.Contains(t, said, "sudo without a password")
	assert.T(t, !strings.Contains(said, "-no-lock") && !strings.Contains(said, "-without"))
	h.at[firstHost].mustRun("sed", "-i", "s/ PASSWD/ NOPASSWD/", "/etc/sudoers.d/ann")
}

// relieveFullNodes fills all nodes with watches, and then raises their limit.
func (h hosts) relieveFullNodes(t *testing.T) {
	h.expect(true, "sudo doozer user add app write '/app/**' -save app.client", "")
	h.expect(true, "sed -n 's/^secret = //p' app.client >login", "")
	h.background("watches", "curl -sN --http1.1 --parallel --parallel-immediate -u `cat login` --cacert app.client "+
		"'https://10.0.0.[1-5]:8080/v1/watch?glob=/app/[1-10]'")
	h.await(`sudo doozer status -o json 2>/dev/null | grep -c '"clients":1[0-9]'`, "5")
	h.expect(true, "sudo ip addr add 10.0.0.101/24 dev lan", "") // a node's own address would be admitted
	for _, addr := range nodeHosts[1:] {
		h.expect(true, "sudo ip route add "+addr+" dev lan src 10.0.0.101", "")
		h.expect(false, "doozer -client-file app.client -t 3 -a "+addr+" rev", "node full")
		h.expect(true, "sudo ip route del "+addr, "")
	}

	h.expect(true, "sed -i '/^max-clients/s/10/1000/' prod.cluster", "")
	require.Contains(t, h.roll(true, "12345", "-strict"), "have refused clients")
}

// passHungJournal follows the advice for a member that answers, but does not sync.
func (h hosts) passHungJournal(t *testing.T) {
	signal := func(name string) {
		h.at["10.0.0.5"].mustRun("systemctl", "kill", "--kill-who=main", "--signal="+name, "doozer-journal")
	}
	signal("STOP")
	defer signal("CONT")
	h.await("sudo doozer status -may-stop 10.0.0.1 -t 8", "add -without 10.0.0.5")
	h.await("sudo doozer status -may-stop 10.0.0.1 -without 10.0.0.5", "is failing")
	h.expect(true, "sed -i /^max-clients/d prod.cluster", "")
	require.Contains(t, h.roll(true, "1234", "-without", "10.0.0.5"), "removes values of: max-clients")
}

// retire removes a member from the cluster and from its file.
func (h hosts) retire(addr string) {
	h.expect(true, "sudo doozer members remove "+addr, "")
	_, _ = h.at[addr].run("systemctl", "stop", "doozerd") // the machine may be off
	h.await("sudo doozer walk '/ctl/node/*/addr' >listed && ! grep -qF "+addr+" listed && echo it is gone", "it is gone")
	h.expect(true, "sudo doozerd cluster-file prod.cluster", "")
}
