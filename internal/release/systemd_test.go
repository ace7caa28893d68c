//go:build linux

package release

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// booted is a systemd that runs as process 1 of its namespaces, with the packages installed.
type booted struct {
	t        *testing.T
	pid      string
	powerOff func()
}

// boot starts a systemd that ends with the test.
func boot(t *testing.T) *booted {
	t.Helper()
	return bootWith(t, debsIn(t, *packages, names...))
}

// debsIn returns the paths of some packages in a folder.
func debsIn(t *testing.T, folder string, names ...string) (debs []string) {
	t.Helper()
	for _, name := range names {
		deb, err := filepath.Abs(filepath.Join(folder, filepath.Base(made(t, name, "deb"))))
		assert.Equal(t, nil, err)
		debs = append(debs, deb)
	}
	return debs
}

// bootWith is like boot, with other packages.
func bootWith(t *testing.T, debs []string) *booted {
	t.Helper()
	args := []string{
		"--mount", "--propagation=private", "--uts", "--ipc", "--net", "--pid", "--fork", "--kill-child",
		"testdata/boot.sh", t.TempDir(),
	}

	testenv.NeedsTool(t, "systemctl", "dpkg", "unshare", "nsenter")
	if os.Getuid() != 0 {
		testenv.SkipWithout(t, "root")
	}

	cgroup := newCgroup(t)
	var out bytes.Buffer
	cmd := exec.Command("unshare", slices.Concat(args, []string{cgroup}, debs)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	assert.Equal(t, nil, cmd.Start())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the test kills it
	}()

	b := &booted{t: t, powerOff: func() {
		_ = cmd.Process.Kill()
		<-ended
	}}
	t.Cleanup(b.powerOff)
	b.until("systemd has booted", func() bool {
		select {
		case <-ended:
			t.Fatalf("systemd does not boot: %s", out.String())
		default:
		}
		// the file is empty at first
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		b.pid = strings.TrimSpace(string(children))
		state, _ := b.run("systemctl", "is-system-running")
		return b.pid != "" && strings.TrimSpace(state) == "running"
	})
	return b
}

// newCgroup creates a control group of version 2 for the test's processes.
func newCgroup(t *testing.T) string {
	t.Helper()
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		path := filepath.Join(root, "doozer-test-"+rand.Text())
		if _, err := os.Stat(root + "/cgroup.procs"); err != nil || os.Mkdir(path, 0o755) != nil {
			continue
		}
		t.Cleanup(func() { removeCgroup(t, path) })
		return path
	}
	testenv.SkipWithout(t, "the right to make control groups")
	return ""
}

// removeCgroup removes a control group and those below it, as soon as their processes have ended.
func removeCgroup(t *testing.T, path string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		err := exec.Command("find", path, "-depth", "-type", "d", "-exec", "rmdir", "{}", "+").Run()
		if _, gone := os.Stat(path); errors.Is(gone, os.ErrNotExist) {
			return
		}
		if time.Now().After(end) {
			t.Errorf("%s is still there: %v", path, err)
			return
		}
	}
}

// path returns where the test finds one of the machine's files.
func (b *booted) path(inside string) string { return "/proc/" + b.pid + "/root" + inside }

// run runs a command in the namespaces of that systemd.
func (b *booted) run(args ...string) (output string, err error) {
	out, err := b.command(args...).CombinedOutput()
	return string(out), err
}

func (b *booted) command(args ...string) *exec.Cmd {
	args = append([]string{
		"--target", b.pid, "--all", "--root", "--wd", "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
	}, args...)
	return exec.Command("nsenter", args...)
}

func (b *booted) mustRun(args ...string) string {
	b.t.Helper()
	out, err := b.run(args...)
	assert.Equal(b.t, nil, err, args, out)
	return out
}

// show returns properties of the node's service.
func (b *booted) show(properties string) string {
	b.t.Helper()
	return b.showUnit("doozerd", properties)
}

func (b *booted) showUnit(unit, properties string) string {
	b.t.Helper()
	return strings.Join(strings.Fields(b.mustRun("systemctl", "show", unit, "-p", properties)), " ")
}

func (b *booted) until(what string, cond func() bool) {
	b.t.Helper()
	poll.Limit(3*time.Minute).Until(b.t, what, cond)
}

// systemd restarts a node that panicked or hangs, or whose settings were wrong. It also lets a
// node hand over for as long as -drain allows, even if its own limit is shorter. Settings of an
// older package do not set recover: then nothing is written to disk. The service may answer DNS
// queries at port 53, which needs a capability.
func TestUnderSystemd(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "dig")
	b := boot(t)
	b.mustRun("sed", "-i", "/^data-dir/d", "/etc/doozer/doozerd.conf")
	b.mustRun("sh", "-c", "echo dns = 127.0.0.1:53 >>/etc/doozer/doozerd.conf")
	b.mustRun("mkdir", "/etc/systemd/system/doozerd.service.d")
	b.mustRun("sh", "-c",
		`printf '[Service]\nWatchdogSec=10\nRestartSec=0\nTimeoutStopSec=4\n' >/etc/systemd/system/doozerd.service.d/quick.conf`)
	b.mustRun("systemctl", "daemon-reload")
	b.mustRun("systemctl", "start", "doozerd")
	assert.Equal(t, "ns.doozer.\n", b.mustRun("dig", "+short", "@127.0.0.1", "doozer", "NS"))
	for i, signal := range []string{"SEGV", "ABRT", "STOP"} { // a panic in Go, a requested panic, and a node that hangs
		b.mustRun("systemctl", "kill", "--kill-who=main", "--signal="+signal, "doozerd")
		want := fmt.Sprintf("NRestarts=%d ActiveState=active", i+1)
		b.until("the node is back after SIG"+signal, func() bool { return b.show("NRestarts,ActiveState") == want })
	}

	b.until("the journal has ended", func() bool {
		return b.showUnit("doozer-journal", "Result,ActiveState") == "Result=success ActiveState=inactive"
	})
	assert.Equal(t, "", b.mustRun("ls", "/var/lib/doozer-journal"))

	const drain = 5 * time.Second
	b.mustRun("sh", "-c", fmt.Sprintf("echo drain = %v >>/etc/doozer/doozerd.conf", drain))
	b.mustRun("systemctl", "restart", "doozerd")
	b.mustRun("sh", "-c", "doozer set /ctl/cal/1 0 </dev/null") // a missing member, for which the node waits
	begun := time.Now()
	b.mustRun("systemctl", "stop", "doozerd")
	assert.T(t, time.Since(begun) >= drain, time.Since(begun))
	assert.Equal(t, "Result=success ActiveState=inactive", b.show("Result,ActiveState"))

	b.mustRun("sh", "-c", "echo fill = soon >>/etc/doozer/doozerd.conf")
	_, err := b.run("systemctl", "start", "doozerd")
	assert.NotEqual(t, nil, err)
	b.until("it has failed more often than systemd's usual limit allows", func() bool {
		n, err := strconv.Atoi(strings.TrimPrefix(b.show("NRestarts"), "NRestarts="))
		return err == nil && n > 8
	})
	b.mustRun("sed", "-i", "/^fill = soon/d", "/etc/doozer/doozerd.conf")
	b.until("the node is back", func() bool { return b.show("ActiveState") == "ActiveState=active" })
}

// With the settings of a new package, the data survives the end of the only node and of its
// journal, whether they are killed or stopped. The node ends before its journal.
func TestRecoveryUnderSystemd(t *testing.T) {
	t.Parallel()
	b := boot(t)
	for _, unit := range []string{"doozerd", "doozer-journal"} {
		b.mustRun("mkdir", "/etc/systemd/system/"+unit+".service.d")
		b.mustRun("sh", "-c",
			`printf '[Service]\nExecStopPost=+/bin/sh -c "echo %%n >>/run/ended"\n' >/etc/systemd/system/`+unit+
				".service.d/note.conf")
	}

	b.mustRun("sh", "-c", `printf '[Unit]\nAllowIsolate=yes\n' >/etc/systemd/system/quiet.target`)
	b.mustRun("systemctl", "daemon-reload")
	b.mustRun("sh", "-c", "echo DOOZER_RWSECRET=of-another-cluster >>/etc/doozer/journal") // it needs no secret
	b.mustRun("systemctl", "start", "doozerd")                                             // and with it the journal
	b.until("the journal uses the private socket", func() bool {
		return strings.Contains(b.mustRun("cat", "/var/lib/doozer-journal/status.json"), `"node": "doozerd"`)
	})

	for i, end := range []string{
		"systemctl kill --kill-who=main --signal=KILL doozer-journal; systemctl kill --kill-who=main --signal=KILL doozerd",
		"systemctl isolate quiet.target", // as at a shutdown, all stop together
		"systemctl stop doozerd",
		"systemctl restart doozerd",
		"systemctl kill --kill-who=main --signal=HUP doozer-journal && doozer -t 60 put /saved again",
	} {
		b.mustRun("sh", "-c", fmt.Sprintf("printf %d | doozer set -durable /value -1", i))
		b.mustRun("sh", "-c", end)
		if i == 1 || i == 2 {
			b.until("the journal has ended", func() bool {
				return b.showUnit("doozer-journal", "ActiveState") == "ActiveState=inactive"
			})
			assert.Equal(t, "doozerd.service\ndoozer-journal.service\n", b.mustRun("tail", "-n", "2", "/run/ended"))
		}
		b.mustRun("systemctl", "start", "doozerd")
		b.until("the data is back", func() bool {
			value, err := b.run("doozer", "get", "/value")
			return err == nil && strings.HasSuffix(value, fmt.Sprintf("\n%d\n", i))
		})
	}
}

// Root restores a journal with one command. The services can read it, and no setting changes.
func TestRestoreUnderSystemd(t *testing.T) {
	t.Parallel()
	b := boot(t)
	b.mustRun("systemctl", "start", "doozerd")
	b.mustRun("doozer", "put", "/value", "kept")
	b.mustRun("systemctl", "stop", "doozerd", "doozer-journal")
	b.mustRun("sh", "-c", "mkdir -m 700 /var/lib/saved && mv /var/lib/doozer-journal/* /var/lib/saved")

	b.mustRun("doozerd", "-config", "/etc/doozer/doozerd.conf", "-restore-journal", "/var/lib/saved")
	assert.Equal(t, "", b.mustRun("find", "/var/lib/doozer-journal", "!", "-user", "doozer"))
	b.mustRun("systemctl", "start", "doozerd")
	assert.T(t, strings.HasSuffix(b.mustRun("doozer", "get", "/value"), "\nkept\n"))
}

// No service starts with a line in the file of secrets that systemd ignores. The check agrees with
// this systemd about which lines those are.
func TestIgnoredSecretsUnderSystemd(t *testing.T) {
	t.Parallel()
	b := boot(t)
	write := func(format string) { b.mustRun("sh", "-c", `printf "$0" >/etc/doozer/secrets`, format) }
	b.mustRun("sh", "-c", `printf "$0" >/run/systemd/system/has-secret.service && systemctl daemon-reload`,
		`[Unit]\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\nEnvironmentFile=-/etc/doozer/secrets\n`+
			`ExecStart=/usr/bin/printenv DOOZER_RWSECRET\n`)
	for _, format := range []string{
		`DOOZER_RWSECRET=a\n`, ` DOOZER_RWSECRET = 'a'\r\n`, `A=1\rDOOZER_RWSECRET=a`, `# caf\351\nDOOZER_RWSECRET=a\n`,
		`\357\273\277# it's a note\nDOOZER_RWSECRET=a\n`, `A=it's\nDOOZER_RWSECRET=a\n`,
		`export DOOZER_RWSECRET=a\n`, `\357\273\277DOOZER_RWSECRET=a\n`, `DOOZER_RWSECRET: a\n`,
		`Environment=DOOZER_RWSECRET=a\n`,
		`A='1\nDOOZER_RWSECRET=a\n`, `A=1\\\nDOOZER_RWSECRET=a\n`, `A=\351\nDOOZER_RWSECRET=a\n`, `\0\nDOOZER_RWSECRET=a\n`,
		`A="1\\"\nDOOZER_RWSECRET=a\n`, `A="1\\\\"\nDOOZER_RWSECRET=a\n`,
	} {
		write(format)
		_, ignored := b.run("systemctl", "start", "has-secret")
		out, refused := b.run("doozerd", "-check-secrets", "/etc/doozer/secrets")
		assert.Equal(t, ignored != nil, refused != nil, format, out)
	}

	write(`export DOOZER_RWSECRET=0123456789abcdef\n`)
	out, err := b.run("doozerd", "-check", "-config", "/etc/doozer/doozerd.conf")
	assert.T(t, err != nil && strings.Contains(out, `secrets:1: systemd ignores a line that begins with "export"`), out)
	for _, unit := range []string{"doozerd", "doozer-journal", "doozer-backup", "doozer-etcd"} {
		b.mustRun("systemctl", "--no-block", "start", unit)
		b.until("the check of "+unit+" has failed", func() bool {
			return regexp.MustCompile(`status=[1-9]`).MatchString(b.showUnit(unit, "ExecStartPre"))
		})
		b.mustRun("systemctl", "stop", unit)
		assert.Equal(t, "ExecMainStartTimestampMonotonic=0", b.showUnit(unit, "ExecMainStartTimestampMonotonic"), unit)
	}

	write(`DOOZER_RWSECRET=0123456789abcdef\n`)
	b.mustRun("systemctl", "reset-failed")
	b.mustRun("systemctl", "start", "doozerd")
	b.mustRun("systemctl", "reload", "doozerd")
	out, _ = b.run("doozer", "put", "/a", "1")
	assert.T(t, strings.Contains(out, "permission denied"), out)
}

// The service of doozer-etcd has started when it answers. A node without settings begins a cluster
// for it.
func TestEtcdUnderSystemd(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "curl")
	b := boot(t)
	b.mustRun("systemctl", "start", "doozerd")
	b.mustRun("systemctl", "start", "doozer-etcd")
	const put = `{"key":"Zm9v","value":"YmFy"}`
	b.mustRun("curl", "--fail", "--silent", "http://127.0.0.1:2379/v3/kv/put", "-d", put)
	assert.T(t, strings.HasSuffix(b.mustRun("doozer", "get", "/etcd/foo"), "\nbar\n"))

	b.mustRun("systemctl", "stop", "doozerd") // an upgrade does not wait for the cluster
	b.mustRun("sh", "-c", "timeout 60 dpkg --no-triggers -i /packages/doozer-etcd_*.deb")
	b.until("doozer-etcd waits for its cluster", func() bool {
		return b.showUnit("doozer-etcd", "ActiveState") == "ActiveState=activating"
	})

	// Its port is in use for longer than systemd's usual limit of 5 starts. It serves as soon as
	// the port is free.
	b.mustRun("systemctl", "stop", "doozer-etcd")
	b.mustRun("systemctl", "start", "doozerd")
	b.mustRun("sh", "-c",
		"mkdir -p /run/systemd/system/doozer-etcd.service.d && printf '[Service]\nRestartSec=0\n' >/run/systemd/system/doozer-etcd.service.d/quick.conf")
	b.mustRun("sh", "-c", "echo ETCD_FLAGS=-l 127.0.0.1:8046 >/etc/doozer/etcd") // the port of doozerd
	b.mustRun("systemctl", "daemon-reload")
	b.mustRun("systemctl", "--no-block", "start", "doozer-etcd")
	b.until("it has started often", func() bool {
		n, err := strconv.Atoi(strings.TrimPrefix(b.showUnit("doozer-etcd", "NRestarts"), "NRestarts="))
		return err == nil && n > 8
	})
	b.mustRun("sh", "-c", ": >/etc/doozer/etcd")
	b.until("it serves", func() bool { return b.showUnit("doozer-etcd", "ActiveState") == "ActiveState=active" })

	b.mustRun("sh", "-c", "echo ETCD_FLAGS=-x >/etc/doozer/etcd")
	_, err := b.run("systemctl", "restart", "doozer-etcd")
	assert.NotEqual(t, nil, err)
	assert.Equal(t, "Result=exit-code NRestarts=0 ExecMainStatus=64 ActiveState=failed",
		b.showUnit("doozer-etcd", "Result,NRestarts,ExecMainStatus,ActiveState"))
}

// One line in the node's settings serves etcd's clients, inside the sandbox of the node's service.
// The node outlives its doozer-etcd.
func TestEtcdFlagUnderSystemd(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "curl")
	b := boot(t)
	b.mustRun("sh", "-c", "echo etcd = 127.0.0.1:2379 >>/etc/doozer/doozerd.conf")
	b.mustRun("doozerd", "-check", "-config", "/etc/doozer/doozerd.conf")
	b.mustRun("systemctl", "start", "doozerd")
	puts := func() bool {
		_, err := b.run("curl", "--fail", "--silent", "http://127.0.0.1:2379/v3/kv/put", "-d", `{"key":"Zm9v"}`)
		return err == nil
	}
	b.until("it serves", puts)

	node := strings.TrimPrefix(b.show("MainPID"), "MainPID=")
	child := strings.TrimSpace(b.mustRun("sh", "-c", "cat /proc/"+node+"/task/*/children"))
	assert.Equal(t, "500\n", b.mustRun("cat", "/proc/"+child+"/oom_score_adj"))
	b.mustRun("sh", "-c", "kill -9 "+child)
	b.until("it serves again", puts)
	assert.Equal(t, "MainPID="+node, b.show("MainPID"))

	b.mustRun("systemctl", "stop", "doozerd")
	assert.Equal(t, "Result=success", b.show("Result"))
	assert.T(t, !puts())
}
