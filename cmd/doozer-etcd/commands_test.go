package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	forUsers   = `use "doozer user"`
	forMembers = `"doozer members"`
)

// commands has a script for each command of etcdctl, and a part of its output: that it works, or
// why it does not.
var commands = map[string]struct{ script, says string }{
	"alarm disarm": {`etcdctl alarm disarm && echo none`, "none"},
	"alarm list":   {`etcdctl alarm list && echo none`, "none"},
	"auth disable": {`etcdctl auth disable 2>&1 || true`, forUsers},
	"auth enable":  {`etcdctl auth enable 2>&1 || true`, forUsers},
	"check datascale": {
		`f=$(mktemp); etcdctl check datascale --load s >$f 2>&1 & until grep "Start data scale check" $f; do sleep 0.1; done; kill $!; rm $f`,
		"Start data scale check",
	},
	"check perf": {
		`f=$(mktemp); etcdctl check perf --load s >$f 2>&1 & until grep "/ 60" $f; do sleep 0.1; done; kill $!; rm $f`,
		"/ 60",
	},
	"compaction": {
		`etcdctl compaction $(etcdctl put -w json /c 1 | sed 's/.*"revision":\([0-9]*\).*/\1/')`,
		"compacted revision",
	},
	"completion bash":       {`etcdctl completion bash`, "etcdctl"},
	"completion fish":       {`etcdctl completion fish`, "etcdctl"},
	"completion powershell": {`etcdctl completion powershell`, "etcdctl"},
	"completion zsh":        {`etcdctl completion zsh`, "etcdctl"},
	"defrag":                {`etcdctl defrag`, "Finished defragmenting"},
	"del":                   {`etcdctl put /d 1; etcdctl del /d`, "OK\n1\n"},
	"elect": {
		`etcdctl elect /e me >&2 & until etcdctl get --prefix /e | grep -q me; do sleep 0.1; done; kill $!; echo elected`,
		"elected",
	},
	"endpoint hashkv": {`etcdctl endpoint hashkv`, ", "},
	"endpoint health": {`etcdctl endpoint health 2>&1`, "is healthy"},
	"endpoint status": {`etcdctl endpoint status`, ", 1, 3."},
	"get":             {`etcdctl put /g 1; etcdctl get /g`, "OK\n/g\n1\n"},
	"help":            {`etcdctl help`, "COMMANDS"},
	"lease grant":     {`etcdctl lease grant 100`, "granted with TTL(100s)"},
	"lease keep-alive": {
		`etcdctl lease keep-alive --once $(etcdctl lease grant 100 | cut -d' ' -f2)`,
		"keepalived with TTL(100)",
	},
	"lease list":   {`etcdctl lease grant 100 >&2; etcdctl lease list`, "leases"},
	"lease revoke": {`etcdctl lease revoke $(etcdctl lease grant 100 | cut -d' ' -f2)`, "revoked"},
	"lease timetolive": {
		`etcdctl lease timetolive $(etcdctl lease grant 100 | cut -d' ' -f2)`,
		"granted with TTL(100s)",
	},
	"lock": {`etcdctl lock /l echo locked`, "locked"},
	"make-mirror": {
		`etcdctl put /m/1 x; etcdctl make-mirror --prefix /m/ --dest-prefix /copy/ $ETCDCTL_ENDPOINTS >&2 & until etcdctl get /copy/1 | grep -q x; do sleep 0.1; done; kill $!; echo mirrored`,
		"mirrored",
	},
	"member add":     {`etcdctl member add a --peer-urls=http://127.0.0.1:1 2>&1 || true`, forMembers},
	"member list":    {`etcdctl member list`, "started, doozer"},
	"member promote": {`etcdctl member promote 1 2>&1 || true`, forMembers},
	"member remove":  {`etcdctl member remove 1 2>&1 || true`, forMembers},
	"member update":  {`etcdctl member update 1 --peer-urls=http://127.0.0.1:1 2>&1 || true`, forMembers},
	// it works on files of etcd 2 alone
	"migrate":                {`cd $(mktemp -d) && etcdctl migrate 2>&1 || true`, "member/snap"},
	"move-leader":            {`etcdctl move-leader 2 2>&1 || true`, "has no leader"},
	"put":                    {`etcdctl put /p 1`, "OK"},
	"role add":               {`etcdctl role add r 2>&1 || true`, forUsers},
	"role delete":            {`etcdctl role delete r 2>&1 || true`, forUsers},
	"role get":               {`etcdctl role get none 2>&1 || true`, "role name not found"},
	"role grant-permission":  {`etcdctl role grant-permission r read /a 2>&1 || true`, forUsers},
	"role list":              {`etcdctl role list && echo none`, "none"},
	"role revoke-permission": {`etcdctl role revoke-permission r /a 2>&1 || true`, forUsers},
	"snapshot restore": {
		`d=$(mktemp -d); etcdctl snapshot save $d/db >&2; etcdctl snapshot restore $d/db --data-dir $d/new >&2; ls $d/new; rm -r $d`,
		"member",
	},
	"snapshot save":    {`f=$(mktemp); etcdctl snapshot save $f; rm $f`, "Snapshot saved"},
	"snapshot status":  {`f=$(mktemp); etcdctl snapshot save $f >&2; etcdctl snapshot status $f; rm $f`, ", "},
	"txn":              {`printf 'create("/new") = "0"\n\nput /new 1\n\n\n' | etcdctl txn`, "SUCCESS"},
	"user add":         {`etcdctl user add u:p 2>&1 || true`, forUsers},
	"user delete":      {`etcdctl user delete u 2>&1 || true`, forUsers},
	"user get":         {`etcdctl user get none 2>&1 || true`, "user name not found"},
	"user grant-role":  {`etcdctl user grant-role u r 2>&1 || true`, forUsers},
	"user list":        {`etcdctl user list && echo none`, "none"},
	"user passwd":      {`echo p | etcdctl user passwd u --interactive=false 2>&1 || true`, forUsers},
	"user revoke-role": {`etcdctl user revoke-role u r 2>&1 || true`, forUsers},
	"version":          {`etcdctl version`, "API version"},
	"watch": {
		`f=$(mktemp); etcdctl watch /w >$f & until grep -q PUT $f; do etcdctl put /w 1 >&2; done; kill $!; rm $f; echo seen`,
		"seen",
	},
}

// TestEveryCommand runs each command of this machine's etcdctl. It works, or says why not.
func TestEveryCommand(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	help, err := exec.Command("etcdctl", "help").Output()
	assert.Equal(t, nil, err)
	_, list, _ := strings.Cut(string(help), "COMMANDS:")
	list, _, _ = strings.Cut(list, "OPTIONS:")
	addr, known := startServer(t, startNode(t)), 0

	for _, name := range regexp.MustCompile(`(?m)^\t([a-z -]+)\t`).FindAllStringSubmatch(list, -1) {
		c, ok := commands[name[1]]
		if !ok {
			t.Errorf("%s: there is no script for it", name[1])
			continue
		}
		known++
		if out := runScript(t, addr, c.script); !strings.Contains(out, c.says) {
			t.Errorf("%s: %s\n%s\nhas no %q", name[1], c.script, out, c.says)
		}
	}
	assert.T(t, known > 40, known)
}

// TestSnapshotWithoutFolder saves a snapshot where no folder can have temporary files, as in the
// container image.
func TestSnapshotWithoutFolder(t *testing.T) {
	testenv.NeedsTool(t, "etcdctl")
	addr, file := startServer(t, startNode(t)), filepath.Join(t.TempDir(), "keys.db")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "none"))
	runScript(t, addr, "etcdctl put a b && etcdctl snapshot save "+file)
	s, err := migrate.OpenSnapshot(file, false)
	assert.Equal(t, nil, err)
	defer s.Close()
	assert.Equal(t, 1, s.Len())
}

// TestSnapshotForEtcd starts an etcd with the keys and leases of a cluster.
func TestSnapshotForEtcd(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	doozer, dir := startServer(t, startNode(t)), t.TempDir()
	runScript(t, doozer,
		`etcdctl put a 1; etcdctl put a 2; etcdctl put b 3; etcdctl del b; printf '\n\nput c 1\nput d 2\n\n\n' | etcdctl txn
		etcdctl put leased x --lease=$(etcdctl lease grant 1000 | cut -d' ' -f2)
		etcdctl snapshot save `+dir+`/db; etcdctl snapshot restore `+dir+`/db --data-dir `+dir+`/etcd`)

	testenv.NeedsTool(t, "etcd")
	p, etcd, err := testcluster.StartEtcd(patientContext(t), dir+"/etcd")
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	for _, script := range []string{
		`etcdctl get "" --prefix`,
		// with revisions and versions
		`etcdctl get "" --prefix -w fields | grep -v -e MemberID -e ClusterID -e RaftTerm -e '^"Revision'`,
		`etcdctl lease timetolive --keys $(etcdctl lease list | tail -n 1) | sed 's/remaining([0-9]*s)//'`,
	} {
		assert.Equal(t, runScript(t, doozer, script), runScript(t, etcd, script), script)
	}
	assert.Equal(t, "OK\n", runScript(t, etcd, "etcdctl put a 3"))
	assert.Equal(t, "a\n3\n", runScript(t, etcd, "etcdctl get a"))
}
