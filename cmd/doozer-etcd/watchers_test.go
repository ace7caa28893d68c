package main

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// listWatchers returns the rows and the silent nodes that a client gets for some paths.
func listWatchers(t *testing.T, c *client.Client, paths ...string) (lines []string) {
	t.Helper()
	list, err := c.Watchers(patientContext(t), &proto.WatchersQuery{Paths: paths})
	assert.Equal(t, nil, err)
	for _, w := range list.Watchers {
		lines = append(lines, fmt.Sprint(w.State, " ", w.Port, " ", w.Addr, " ", w.User, " ", w.Glob))
	}
	for _, node := range list.Silent {
		lines = append(lines, node.Addr+": "+node.Error)
	}
	slices.Sort(lines)
	return lines
}

// The node lists the watches of etcd's clients, and not the gateway's own watches, which serve them.
func TestNodeListsWatchesOfEtcdsClients(t *testing.T) {
	t.Parallel()
	n := startWithUsers(t, "app")
	watch := func(user, secret, key string, opts ...clientv3.OpOption) {
		c, err := logIn(t, user, secret, n.etcdAddr())
		assert.Equal(t, nil, err)
		answer := <-c.Watch(t.Context(), key, append(opts, clientv3.WithCreatedNotify())...)
		assert.T(t, answer.Created && !answer.Canceled, answer)
	}
	watch("app", appSecret, "/app/a")
	watch("app", appSecret, "/app/", clientv3.WithPrefix())
	watch(rootUser, parentSecret, "/db/c", clientv3.WithRange("/db/f"))
	const (
		key    = "PLAIN etcd 127.0.0.1 app /etcd/.app.a"
		prefix = "PLAIN etcd 127.0.0.1 app /etcd/.app.**"
		part   = "PLAIN etcd 127.0.0.1  /etcd/.db.**"
	)
	n.await("three watches", func() bool { return len(listWatchers(t, n.client, "/etcd")) == 3 })

	for _, c := range []struct{ paths, want []string }{
		{[]string{"/etcd"}, []string{part, prefix, key}},
		{[]string{"/"}, []string{part, prefix, key}},
		{[]string{"/etcd/.app.a", "/etcd/.app.b"}, []string{prefix, key}},
		{[]string{"/etcd/.app.b"}, []string{prefix}},
		{[]string{"/etcd/.db.e"}, []string{part}},
		{[]string{"/etcd/.db.f", "/etcd/other", "/etc"}, nil}, // the glob of the range matches the first path
	} {
		assert.Equal(t, c.want, listWatchers(t, n.client, c.paths...), c.paths)
	}
	app, err := client.Config{Secret: "app:" + appSecret, Pinned: true}.Dial(t.Context(), n.addr)
	assert.Equal(t, nil, err)
	defer app.Close()
	assert.Equal(t, []string{prefix, key}, listWatchers(t, app, "/etcd"))

	// A gateway that hangs is named, but only in the lists of its own files.
	pid := n.childPID()
	assert.Equal(t, nil, syscall.Kill(pid, syscall.SIGSTOP))
	silent := []string{n.addr + ": doozer-etcd does not answer"}
	n.await("the silent gateway", func() bool { return slices.Equal(silent, listWatchers(t, n.client, "/etcd")) })
	assert.Equal(t, []string(nil), listWatchers(t, n.client, "/config"))
	assert.Equal(t, nil, syscall.Kill(pid, syscall.SIGCONT))
	n.await("the list", func() bool { return slices.Equal([]string{prefix}, listWatchers(t, n.client, "/etcd/.app.b")) })
}
