package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// TestStartBeforeCluster checks that a server which waits for its cluster says why, and ends with a
// signal.
func TestStartBeforeCluster(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(patientContext(t))
	defer stop()
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	lines, log := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- serve(ctx, &options{dir: "/etcd", cluster: addr, listen: "127.0.0.1:0"}, log)
		log.Close()
	}()

	waits := false
	for in := bufio.NewScanner(lines); in.Scan(); {
		if strings.Contains(in.Text(), "the cluster is not reachable yet") && strings.Contains(in.Text(), "refused") {
			waits = true
			stop()
		}
	}
	assert.T(t, waits)
	assert.Equal(t, nil, <-ended)
}

// TestShutdownAnswersCalls ends a server while a client waits for a lock. The client gets the lock.
func TestShutdownAnswersCalls(t *testing.T) {
	t.Parallel()
	node := startNode(t)
	addr, s := startServerWith(t, node, &options{dir: "/etcd"})
	waiting, other := newCallers(t, addr), newCallers(t, startServer(t, node))
	other.grant(100)
	other.grant(101)
	other.lock("l", 100)
	result := make(chan error, 1)
	go func() {
		_, err := waiting.locks.Lock(waiting.ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: 101})
		result <- err
	}()

	other.awaitKeys("l/", 2)
	go s.shutdown(patience)
	for { // until the server accepts no more clients
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			break
		}
		conn.Close()
	}
	other.unlock("l/64")
	assert.Equal(t, nil, <-result)
}
