package main

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/access"
)

func TestWrongEtcdSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"-etcdcerts":             "need -etcd",
		"-etcdflags -durable":    "need -etcd",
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
		limits := []memoryLimit{{Bytes: size, Shared: true}}
		same, heap := new(options).reserveForEtcd(limits)
		assert.Equal(t, limits, same)
		assert.Equal(t, int64(noHeapLimit), heap)

		left, heap := (&options{etcd: etcdOptions{addr: ":2379"}}).reserveForEtcd(limits)
		r := smallestRoom(left)
		assert.T(t, heap > etcdIdle && r.heap+r.journal+heap < size, size, heap, r)
		assert.T(t, r.tree > 0 && r.tree < smallestRoom(limits).tree, size, r)
	}
}
