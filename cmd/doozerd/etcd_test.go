package main

import (
	"bytes"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/memlimit"
)

func TestWrongEtcdSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"-etcdcerts":             "need -etcd",
		"-etcdflags -durable":    "need -etcd",
		"-etcdca a":              "need -etcd",
		"-etcd :2379 -etcdca a":  "-etcdca needs TLS",
		"-etcd 2379":             "-etcd: ",
		"-etcd :8046":            "the node itself listens at 127.0.0.1:8046",
		"-etcd 127.0.0.1:8080":   "the node itself listens at 127.0.0.1:8080",
		"-etcd :2379 -etcdcerts": "-etcdcerts needs -tlsclients",
		"-etcd :2379 -etcdcerts -tlsca a -tlscert b -tlskey c": "-etcdcerts needs -tlsclients",
	} {
		_, err := parseSettings(strings.Fields(flags), io.Discard)
		assert.T(t, err != nil && strings.Contains(err.Error(), want), flags, err)
	}
}

// Only a host in -etcd opens its port to networks that cannot reach the node.
func TestEtcdHasHostOfNode(t *testing.T) {
	for flags, want := range map[string]string{
		"-etcd :2379":                         "127.0.0.1:2379",
		"-etcd :2379 -l 10.0.0.1:8046":        "10.0.0.1:2379",
		"-etcd :2379 -l [::1]:8046":           "[::1]:2379",
		"-etcd :2379 -l :1 -advertise a:1":    ":2379",
		"-etcd 0.0.0.0:2379 -l 10.0.0.1:8046": "0.0.0.0:2379",
	} {
		opt, err := parseSettings(strings.Fields(flags), io.Discard)
		assert.Equal(t, nil, err, flags)
		assert.Equal(t, want, opt.etcd.addr, flags)
	}
}

// Only doozer-etcd has the code of gRPC and of etcd.
func TestNodeLinksNoGRPC(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.T(t, strings.Contains(string(out), "/etcdchild\n"), string(out))
	assert.Equal(t, "", regexp.MustCompile(`.*(grpc|go\.etcd\.io).*`).FindString(string(out)))
}

// Programs of etcd have to log in unless everyone may write at the node.
func TestEtcdNeedsLoginsWithSecrets(t *testing.T) {
	openReads, err := access.New("the secret for writes", "")
	assert.Equal(t, nil, err)
	closed, err := access.New("the secret for writes", "the secret for reads")
	assert.Equal(t, nil, err)
	for secrets, want := range map[*access.Secrets]bool{
		access.Open(): false, openReads: true, closed: true, closed.Optional(): false,
	} {
		opt := new(options)
		opt.peer.Secrets = secrets
		assert.Equal(t, want, opt.etcdSettings("a:1").Logins, secrets)
	}
}

func TestMissingEtcdProgram(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	const want = "-etcd needs the program doozer-etcd"
	var errs bytes.Buffer
	args := []string{"-check", "-l", "127.0.0.1:0", "-w", "false", "-etcd", "127.0.0.1:0"}
	assert.Equal(t, 1, run(t.Context(), args, io.Discard, &errs))
	assert.T(t, strings.Contains(errs.String(), want), errs.String())

	n := startNode(t, "-etcd", "127.0.0.1:0") // it serves all the same
	n.addr()
	n.awaitLog("etcd's port is not served.*" + want)
}

// The node, its journal and doozer-etcd fit into a limit together.
func TestEtcdMemoryCounts(t *testing.T) {
	for _, size := range []int64{256 << 20, 1 << 30, 4 << 30} {
		limits := []memlimit.Limit{{Bytes: size, Shared: true}}
		same, heap := new(options).reserveForEtcd(limits)
		assert.Equal(t, limits, same)
		assert.Equal(t, int64(noHeapLimit), heap)

		left, heap := (&options{etcd: etcdOptions{addr: ":2379"}}).reserveForEtcd(limits)
		r := smallestRoom(left)
		assert.T(t, heap > etcdIdle && r.heap+r.journal+heap < size, size, heap, r)
		assert.T(t, r.tree > 0 && r.tree < smallestRoom(limits).tree, size, r)
	}
}
