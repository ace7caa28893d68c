package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// scripts are shell commands for etcdctl, whose output does not depend on revisions. They run one
// after the other.
var scripts = []string{
	`etcdctl put /a 1; etcdctl put /a/b 2; etcdctl put --prev-kv /a 3; etcdctl put /b ''`,
	`etcdctl get /a; etcdctl get --prefix /a; etcdctl get --from-key /a/b; etcdctl get /a /b --keys-only --order DESCEND`,
	`etcdctl get "" --prefix --limit 1 --sort-by MODIFY --order DESCEND --print-value-only; etcdctl get /none`,
	`printf 'val("/a") = "3"\n\nput /c yes\nget /c\n\nput /c no\n\n' | etcdctl txn`,
	`printf 'ver("/a") > "2"\n\nput /c yes\n\nget --prefix /a\ndel /a\n\n' | etcdctl txn`,
	`printf 'create("/new") = "0"\n\nput /new 1\n\n\n' | etcdctl txn; printf 'create("/new") = "0"\n\nput /new 2\n\nget /new\n\n' | etcdctl txn`,
	`etcdctl del --prev-kv /c; etcdctl del --prefix /; etcdctl get "" --prefix`,
	`id=$(etcdctl lease grant 100 | cut -d' ' -f2); etcdctl put --lease=$id /l 1 >&2; etcdctl lease timetolive --keys $id | sed 's/.*attached/attached/';
		etcdctl lease list | sed 1d | grep -c $id; etcdctl lease keep-alive --once $id | sed "s/$id//"; etcdctl lease revoke $id | sed "s/$id//"; etcdctl get /l`,
	`etcdctl lock /lock echo locked; etcdctl lock /lock -- sh -c 'etcdctl get --prefix /lock | grep -c lock'`,
}

// TestEtcdctl runs scripts against an etcd and against Doozer. They must print the same.
func TestEtcdctl(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	etcd, doozer := startEtcd(t), startServer(t, startNode(t))
	for _, script := range scripts {
		assert.Equal(t, runScript(t, etcd, script), runScript(t, doozer, script), script)
	}
	for _, addr := range []string{etcd, doozer} {
		checkWatch(t, addr)
		checkElection(t, addr)
	}
}

// checkWatch lets etcdctl watch from the revision of the first change on.
func checkWatch(t *testing.T, addr string) {
	t.Helper()
	rev := strings.TrimSpace(runScript(t, addr, `etcdctl put -w json /w/1 a | sed 's/.*"revision":\([0-9]*\).*/\1/'`))
	runScript(t, addr, `etcdctl put /w/1 b; etcdctl put /v x; etcdctl put /w/2 c; etcdctl del /w/1`)
	want := "PUT\n/w/1\na\nPUT\n/w/1\na\n/w/1\nb\nPUT\n/w/2\nc\nDELETE\n/w/1\nb\n/w/1\n\n"
	p := startEtcdctl(t, addr, "watch", "--prefix", "--prev-kv", "--rev", rev, "/w")
	err := p.Await(patientContext(t), "all changes", func() bool { return len(p.Stdout.String()) >= len(want) })
	assert.Equal(t, nil, err, p.Stdout.String())
	assert.Equal(t, want, p.Stdout.String())
	p.Stop()
}

// checkElection lets etcdctl win an election, and another one see that.
func checkElection(t *testing.T, addr string) {
	t.Helper()
	leader, observer := startEtcdctl(t, addr, "elect", "/leader", "me"), startEtcdctl(t, addr, "elect", "-l", "/leader")
	for _, p := range []*testcluster.Process{leader, observer} {
		err := p.Await(patientContext(t), "the leader", func() bool {
			return strings.HasSuffix(p.Stdout.String(), "\nme\n")
		})
		assert.Equal(t, nil, err)
	}
	leader.Stop()
	observer.Stop()
}

func startEtcdctl(t *testing.T, addr string, args ...string) *testcluster.Process {
	t.Helper()
	cmd := exec.Command("etcdctl", append([]string{patientFlag()}, args...)...)
	cmd.Env = etcdctlEnv(cmd, addr)
	p, err := testcluster.Start("etcdctl", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	return p
}

func etcdctlEnv(cmd *exec.Cmd, addr string) []string {
	return append(cmd.Environ(), "ETCDCTL_API=3", "ETCDCTL_ENDPOINTS="+addr,
		"ETCDCTL_DIAL_TIMEOUT="+patience.String())
}

// patientFlag returns the time limit of a command of etcdctl. That has to be a flag: etcdctl begins
// to count before it reads its environment.
func patientFlag() string { return "--command-timeout=" + patience.String() }

func runScript(t *testing.T, addr, script string) string {
	t.Helper()
	alias := "alias etcdctl='etcdctl " + patientFlag() + "'\n"
	cmd := exec.CommandContext(patientContext(t), "sh", "-c", alias+script)
	cmd.Env = etcdctlEnv(cmd, addr)
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, script, string(out))
	return string(out)
}
