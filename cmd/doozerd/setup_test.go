package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestInit(t *testing.T) {
	t.Chdir(testenv.PublicDir(t))
	expect := func(status int, line, says string) {
		t.Helper()
		var out bytes.Buffer
		assert.Equal(t, status, run(t.Context(), strings.Fields(line), &out, &out), line, &out)
		assert.T(t, strings.Contains(out.String(), says), line, &out)
	}
	for line, says := range map[string]string{
		"init prod": "give a name", "init 10.0.0.1 10.0.0.2": "not a valid cluster name",
		"init ../prod db1": "not a valid cluster name", "init prod db1 DB1:8046": "twice",
		"init prod 10.0.0.256": "not an address at", "init prod :8046": "not an address at",
		"init prod localhost db1": "loopback", "init prod db1:8080": "http-port", "init prod https://db1": "port",
		"init prod db1 -o=": "empty", "join": "give the file", "join -backup -advertise db1 f": "not for -backup",
	} {
		expect(2, line, says)
	}

	expect(0, "init trial 127.0.0.1:8046 127.0.0.1:8047", "    doozerd join -dir <directory> -advertise <address> trial.cluster\n")
	expect(0, "init apart db1 db2 db3", "    ssh <machine> sudo doozerd join - <apart.cluster\n")
	for flag, want := range map[string]bool{"": true, "-no-bootstrap-once": false, "-bootstrap-once=false": false} {
		expect(0, "init -o file"+flag+" "+flag+" prod db1", "Wrote")
		text, err := os.ReadFile("file" + flag)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, strings.Contains(string(text), "\nbootstrap-once = true\n"), flag)
		_, err = parseCluster("file", string(text)+"bootstrap-once = true\n")
		assert.Equal(t, nil, err, flag)
	}
	expect(0, "init -bootstrap-once prod db1,10.0.0.2:9000 fd00::3", "db1:8046, 10.0.0.2:9000, [fd00::3]:8046")
	first, err := os.ReadFile("prod.cluster")
	assert.Equal(t, nil, err)
	info, err := os.Stat("prod.cluster")
	assert.T(t, err == nil && info.Mode() == 0o600, info)
	const peers = " fd00::3 DB1 10.0.0.2:9000"
	expect(0, "init prod"+peers, "nothing has changed")
	expect(1, "init prod db1", "prod.cluster exists")
	expect(1, "init prod db1", "has peers = 10.0.0.2:9000, [fd00::3]:8046, db1:8046, and not db1:8046")
	expect(1, "init -o prod.cluster test"+peers, "has cluster-name = prod, and not test")
	expect(1, "init -http-port 81 prod"+peers, "has http-port = 8080, and not 81")
	expect(1, "init -no-bootstrap-once prod"+peers, "has bootstrap-once = true, and not false")
	expect(1, "init -o . prod"+peers, "not a regular file")
	assert.Equal(t, nil, os.WriteFile("cut", first[:len(first)/2], 0o600))
	expect(1, "init -o cut prod"+peers, "cut exists")
	assert.Equal(t, nil, os.WriteFile("edited", append([]byte("loglevel = warn\n"), first...), 0o640))
	expect(0, "init -o edited prod"+peers, "nothing has changed")
	second, _ := os.ReadFile("prod.cluster")
	assert.Equal(t, first, second)
	assert.Equal(t, nil, os.Chmod("prod.cluster", 0o644))
	expect(1, "join -dir n prod.cluster", "chmod o= prod.cluster")
	expect(1, "init prod"+peers, "chmod o= prod.cluster")
	assert.Equal(t, nil, os.Chmod(".", 0o700))
	expect(0, "init prod"+peers, "nothing has changed")
}

// A member is in the cluster file even while it is down. A replaced one is not.
func TestClusterFileOmitsDeadSpares(t *testing.T) {
	dead, err := freeaddr.ReserveRange("127.0.0.1", 2)
	assert.Equal(t, nil, err)
	spare, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer spare.Close()
	files := registered{ctl.Slots + "/0": "M"}
	for id, addr := range map[string]string{"M": dead[0], "R": dead[1], "S": spare.Addr().String()} {
		files[ctl.NodeFile(id, ctl.Addr)], files[ctl.NodeFile(id, ctl.Journal)] = addr, "J"+id
	}

	now, err := files.presentMembers(t.Context())
	assert.Equal(t, nil, err)
	assert.T(t, slices.Contains(now.Addrs, dead[0]) && slices.Contains(now.Addrs, spare.Addr().String()), now)
	assert.T(t, !slices.Contains(now.Addrs, dead[1]), now)
}

// The place decides between an old and a new name. In the environment, the new name wins.
func TestOldNamesOfSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "conf")
	text := "a = file:1\nrecover = /file\nw = file:2\ncluster-name = file\nmembers = 3\n"
	assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
	t.Setenv("DOOZERD_LISTEN", "new:1")
	t.Setenv("DOOZERD_L", "old:1")
	t.Setenv("DOOZERD_C", "env")
	t.Setenv("DOOZERD_DATA_DIR", "/env")
	t.Setenv("DOOZERD_PEERS", "env:1")
	for _, name := range []string{"-a", "-peers"} {
		opt, err := parseSettings([]string{"-config", path, name, "flag:1"}, io.Discard)
		assert.Equal(t, nil, err)
		assert.Equal(t, []string{"flag:1", "new:1", "env", "/env", "file:2"},
			append(opt.peer.Attach, opt.peer.Addr, opt.peer.Cluster, opt.peer.Recover, opt.web))
	}
}

// A node never starts open because its file of secrets is missing or damaged.
func TestUnusableSecretsFile(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", "")
	opt := &options{secretsFile: filepath.Join(t.TempDir(), "secrets")}
	assert.NotEqual(t, nil, opt.readSecrets())
	for _, text := range []string{"", "DOOZER_RWSECRET=\n", "Environment=DOOZER_RWSECRET=a\n"} {
		assert.Equal(t, nil, os.WriteFile(opt.secretsFile, []byte(text), 0o600))
		assert.NotEqual(t, nil, opt.readSecrets(), text)
	}
	assert.Equal(t, nil, os.WriteFile(opt.secretsFile, []byte("DOOZER_RWSECRET=a\n"), 0o600))
	assert.Equal(t, nil, opt.readSecrets())
}

// A node is open only on purpose, and not by a variable that was not expanded.
func TestSecretsThatOpenTheNode(t *testing.T) {
	for _, c := range []struct{ env, flag, says string }{
		{"DOOZER_RWSECRET=", "", "add -open-writes"},
		{"DOOZER_RWSECRET_FILE=", "-open-reads", "DOOZER_RWSECRET_FILE is empty"},
		{"DOOZER_RWSECRET=a,DOOZER_ROSECRET=", "", "add -open-reads"},
		{"DOOZER_RWSECRET=$(openssl rand -hex 24)", "", "Nothing expands"},
		{"DOOZER_RWSECRET=$SECRET_V2", "", "Nothing expands"},
		{"DOOZER_RWSECRET=<k9$Tq2{vLx}8Zp!w>,DOOZER_ROSECRET=$kTq2vLx8Zpw", "", ""},
		{"DOOZER_RWSECERT=a", "-w 0.0.0.0:0", `no variable "DOOZER_RWSECERT"`},
		{"DOOZER_RWSECRET=a,DOOZER_RO_SECRET=b", "-w 0.0.0.0:0", "without DOOZER_ROSECRET"},
		{"DOOZER_RWSECRET=a,DOOZER_ROSECRET=b,DOOZER_VERSION=1", "-w 0.0.0.0:0", ""},
		{"DOOZER_RWSECRET=a,DOOZER_VERSION=1", "-w 0.0.0.0:0 -open-reads", ""},
		{"DOOZER_VERSION=1", "", ""},
		{"DOOZER_RWSECRET=aDOOZER_ROSECRET=b", "", "a line break is missing"},
		{"DOOZER_RWSECRET=,DOOZER_ROSECRET=", "-open-writes", ""},
		{"DOOZER_RWSECRET=a,DOOZER_ROSECRET=", "-open-reads", ""},
		{"DOOZER_RWSECRET=a,DOOZER_RWSECRET_FILE=,DOOZER_RWSECRET_OLD=$SECRET", "", ""},
	} {
		t.Run(c.env, func(t *testing.T) {
			for pair := range strings.SplitSeq(c.env, ",") {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv(name, value)
			}
			status, out := exit(t, strings.Fields("-check -l 127.0.0.1:0 -w false "+c.flag)...)
			assert.Equal(t, c.says == "", status == 0, out)
			assert.T(t, strings.Contains(out, c.says), out)
		})
	}
}

// Go programs use the default client file, unless DOOZER_URI names the cluster.
func TestDialEnvWithClientFile(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", "for-writes")
	addr, home := startNode(t).addr(), t.TempDir()
	testenv.Unsetenv(t, "DOOZER_RWSECRET")
	t.Setenv("HOME", home)
	f := clientfile.File{Nodes: []string{addr}, Secret: "for-writes"}
	assert.Equal(t, nil, os.WriteFile(filepath.Join(home, ".doozer-client"), []byte(f.Text()), 0o600))

	for uri, want := range map[string]error{"": nil, addr: client.ErrPermission} {
		t.Setenv("DOOZER_URI", uri)
		if uri == "" {
			testenv.Unsetenv(t, "DOOZER_URI")
		}
		c, err := client.DialEnv(t.Context())
		assert.Equal(t, nil, err)
		_, err = c.Set(t.Context(), "/a", -1, nil)
		c.Close()
		assert.T(t, errors.Is(err, want), uri, err)
	}
}

func TestJoinChecksBeforeItWrites(t *testing.T) {
	t.Chdir(t.TempDir())
	bin := t.TempDir()
	assert.Equal(t, nil, os.WriteFile(bin+"/doozer-backup", nil, 0o700))
	t.Setenv("PATH", bin)
	expect := func(status int, line string, says ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		assert.Equal(t, status, run(t.Context(), strings.Fields(line), &out, &errs), line, &errs)
		for _, part := range says {
			assert.T(t, strings.Contains(out.String()+errs.String(), part), part, &out, &errs)
		}
		return out.String()
	}
	read := func(glob string) (all string) {
		paths, _ := filepath.Glob(glob)
		for _, path := range paths {
			text, _ := os.ReadFile(path)
			all += "# " + path + "\n" + string(text)
		}
		return all
	}
	addrs, err := freeaddr.ReserveRange("127.0.0.1", 2)
	assert.Equal(t, nil, err)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer busy.Close()
	expect(0, "init -o good prod "+addrs[0]+" -http-port "+strings.TrimPrefix(addrs[1], "127.0.0.1:"))
	expect(0, "join -dir n good -dry-run")
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	assert.Equal(t, 1, run(interrupted, strings.Fields("join -dir n good"), io.Discard, io.Discard))
	assert.Equal(t, read("good"), read("*"))
	expect(3, "join -dir n good -exit-code")

	before := read("n/*")
	assert.Equal(t, nil, os.WriteFile("bad", []byte(read("good")+"pears = 1\nfill = soon\nhist = 0\nlogformat = x\netcd = :0\n"), 0o600))
	expect(1, "join -dir n bad -http "+busy.Addr().String(), "pears", "-fill", "-hist", "-logformat", "doozer-etcd", "in use")
	expect(1, "rotate begin good", "does not answer", "the current one")
	expect(1, "rotate switch good", "the next step of this file is begin")
	expect(1, "rotate -yes finish good", "shows no rotation", "rotate begin good")
	expect(0, "rotate -force begin good")
	expect(1, "rotate -force switch good", "-yes")
	dry := expect(0, "join -dir n good -dry-run", "DOOZER_RWSECRET: replaced", "A restart is needed")
	assert.Equal(t, before, read("n/*"))
	assert.Equal(t, dry, expect(0, "join -dir n good"))
	expect(0, "cluster-file -dir n again", "from the node's settings")
	expect(0, "join -dir n again -exit-code", "nothing has changed", "Start it")
	expect(0, "rotate -force -yes switch good")
	expect(0, "rotate -force -yes finish good")
	expect(0, "rotate finish good", "finish already, at 2")
}

// A running node can restart while etcd's port is in use, but not without UDP for DNS.
func TestJoinWithPortsInUse(t *testing.T) {
	dir, opt := t.TempDir(), new(options)
	opt.peer.Addr = startNode(t).addr()
	assert.Equal(t, nil, os.WriteFile(dir+"/doozerd.conf", []byte("listen = "+opt.peer.Addr), 0o600))
	m, err := openMachine(t.Context(), dir, false)
	assert.Equal(t, nil, err)
	var said bytes.Buffer
	v := joinVerb{machine: m, console: console{&said, &said}}

	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer tcp.Close()
	opt.etcd.addr = tcp.Addr().String()
	assert.Equal(t, nil, v.checkPorts(t.Context(), opt))
	assert.T(t, strings.Contains(said.String(), opt.etcd.addr), &said)

	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer udp.Close()
	opt.dns.Addr = udp.LocalAddr().String()
	assert.NotEqual(t, nil, v.checkPorts(t.Context(), opt))
}
