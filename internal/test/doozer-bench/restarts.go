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

// measureRestarts measures how long three nodes with journals take to stop and to start.
func (b *bench) measureRestarts(ctx context.Context, t *table) error {
	t.columns, t.counted = append(t.columns, "small tree", "100 MB", "1 GB"), true
	for i, files := range []int{0, 100_000, 1_000_000} {
		if err := b.timeRestarts(ctx, files, t.column(i+1)); err != nil {
			return fmt.Errorf("%s: %w", t.columns[i+1], err)
		}
	}
	return nil
}

// timeRestarts stops and starts the nodes of a cluster that has some files. A start ends when the
// nodes are members, take durable writes, and have all files.
func (b *bench) timeRestarts(ctx context.Context, files int, add record) error {
	all, err := startSystems(ctx, b.disk, b.journaled(true))
	if err != nil {
		return err
	}
	defer all.stop()
	s := all[0]
	if err := fillTree(ctx, s.addrs[0], files); err != nil {
		return err
	}

	for range b.rounds {
		for _, step := range []struct {
			row    string
			nodes  int
			signal syscall.Signal // 0: they have ended
			start  bool
		}{
			{"restart of one node", 1, syscall.SIGTERM, true},
			{"stop of all nodes", 3, syscall.SIGTERM, false},
			{"start of all nodes", 3, 0, true},
			{"recovery after all were killed", 3, syscall.SIGKILL, true},
		} {
			begun := time.Now()
			ctx, cancel := context.WithTimeout(ctx, restartTime)
			err := endNodes(ctx, s.procs[:step.nodes], step.signal)
			if err == nil && step.start {
				err = s.restartNodes(ctx, step.nodes, files)
			}
			cancel()
			if err != nil {
				return fmt.Errorf("%s: %w", step.row, err)
			}
			add(step.row, time.Since(begun).Seconds())
			b.printProgress("%d files, %s: %v", files, step.row, time.Since(begun))
		}
	}
	return nil
}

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

// restartNodes replaces the first nodes, which have ended, and waits until they work.
func (s *system) restartNodes(ctx context.Context, nodes, files int) error {
	for i := range nodes {
		if err := s.startAgain(i); err != nil {
			return err
		}
	}

	c := doozerRestarter{s}
	if err := c.awaitNodes(ctx, nodes); err != nil {
		return err
	}
	return checkCount(ctx, c, files)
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
	if err := testcluster.AwaitMembers(ctx, c, n); err != nil {
		return err
	}

	_, err = c.Set(ctx, "/restarted", client.Clobber, nil)
	for errors.Is(err, client.ErrOutcomeUnknown) && ctx.Err() == nil { // a slow disk is part of the time
		_, err = c.Set(ctx, "/restarted", client.Clobber, nil)
	}
	return err
}
