package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A file with this value takes about 1 kB of the tree's limit.
const (
	largeValue    = 825
	filesPerWrite = 250
	restartTime   = 10 * time.Minute // limits each step
)

// fillTree writes files to the directory /large.
func fillTree(ctx context.Context, addr string, files int) error {
	c, err := client.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()

	for first := 0; first < files && err == nil; first += filesPerWrite {
		txn := new(client.Txn)
		for n := range filesPerWrite {
			value := make([]byte, largeValue)
			rand.Read(value) // snapshots are compressed
			txn.Set(fmt.Sprint("/large/", first+n), client.Clobber, value)
		}
		_, err = c.Commit(ctx, txn)
	}
	return err
}

// endNodes sends a signal to nodes, and waits until they have ended. SIGKILL also goes to their
// journals, as in a power cut.
func endNodes(ctx context.Context, procs []*testcluster.Process, signal syscall.Signal) (err error) {
	for _, p := range procs {
		journals := testcluster.Children(p.Cmd.Process.Pid)
		p.Signal(signal)
		for _, pid := range journals {
			if signal == syscall.SIGKILL {
				_ = syscall.Kill(pid, signal) // it may have ended with its node
			}
		}
	}
	for _, p := range procs {
		err = errors.Join(err, p.Await(ctx, "it ends", func() bool { return !p.Alive() }))
	}
	return err
}

// awaitRestarted waits until a node is a member, and has taken a write.
func awaitRestarted(ctx context.Context, p *testcluster.Process) error {
	n, err := p.AwaitNode(ctx)
	if err != nil {
		return err
	}
	c, err := n.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return awaitWrite(ctx, c, n)
}

// awaitWrite waits until the node of a client is a member, and has taken a write.
func awaitWrite(ctx context.Context, c *client.Client, n *testcluster.Node) error {
	if err := testcluster.AwaitMembers(ctx, c, n); err != nil {
		return err
	}

	_, err := c.Set(ctx, "/restarted", client.Clobber, nil)
	for errors.Is(err, client.ErrOutcomeUnknown) && ctx.Err() == nil { // a slow disk is part of the time
		_, err = c.Set(ctx, "/restarted", client.Clobber, nil)
	}
	return err
}
