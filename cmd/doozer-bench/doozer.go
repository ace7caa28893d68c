package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/testcluster"
)

// startDoozer starts a cluster of some members, and writes the files. There is no leader, so
// findLeader returns one node after the other.
func (b *bench) startDoozer(ctx context.Context, program string, members int, flags ...string) (_ *system, err error) {
	s := &system{name: "Doozer", procs: make([]*testcluster.Process, members), dial: dialDoozer}
	defer s.stopIf(&err)
	start := func(ctx context.Context, node int, more ...string) (*testcluster.Node, error) {
		cmd := exec.Command(program, slices.Concat([]string{"-l", "127.0.0.1:0", "-w", "false"}, flags, more)...)
		p, err := testcluster.Start("doozerd", cmd)
		if err != nil {
			return nil, err
		}
		s.procs[node] = p
		return p.AwaitNode(ctx)
	}
	starting, cancel := context.WithTimeoutCause(ctx, startTime, errors.New("the cluster did not start in time"))
	defer cancel()
	startMember := func(node int, more ...string) (*testcluster.Node, error) { return start(starting, node, more...) }
	nodes, err := testcluster.StartMembers(starting, members, startMember)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		s.addrs = append(s.addrs, n.Addr)
	}

	turn := 0
	s.findLeader = func(context.Context) (int, error) {
		turn++
		return turn % members, nil
	}
	s.replace = func(ctx context.Context, node int) error {
		other, dead := s.procs[(node+1)%members].Node(), s.procs[node].Node()
		c, err := other.Dial(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		if err := testcluster.FreeSlot(ctx, c, dead.ID); err != nil {
			return err
		}
		n, err := start(ctx, node, "-a", other.Addr)
		if err != nil {
			return err
		}
		s.addrs[node] = n.Addr
		return testcluster.AwaitMembers(ctx, c, n)
	}
	return s, errors.Join(s.writeFiles(ctx), s.settle(ctx))
}

// settledWrites fill the history of a node. While its memory grows, writes take up to a third more
// processor time.
const settledWrites = 400_000

// settle writes until the nodes are as in a cluster that has run for a while.
func (s *system) settle(ctx context.Context) error {
	l := load{on: s.byFrames(), kind: writes, outstanding: 256, conns: len(s.addrs), time: time.Second / 2}
	for written := 0; written < settledWrites; {
		got, err := l.measure(ctx)
		if err != nil {
			return err
		}
		written += got.answers
	}
	return nil
}

// journaled describes three members with a journal each.
type journaled struct {
	name    string
	doozerd string
	backup  string // writes the journals by itself; empty: the nodes start theirs
	durable bool   // the mode
}

// start starts the cluster below a folder, and waits until it is in its mode.
func (j journaled) start(ctx context.Context, dir string) (_ *system, err error) {
	s := &system{name: j.name, dial: dialDoozer}
	defer s.stopIf(&err)
	for range 3 {
		addr, err := testcluster.FreeAddr()
		if err != nil {
			return nil, err
		}
		s.addrs = append(s.addrs, addr)
	}

	all := strings.Join(s.addrs, ",")
	for i, addr := range s.addrs {
		journal := filepath.Join(dir, j.name, fmt.Sprint("journal", i))
		cmds := []*exec.Cmd{
			exec.Command(j.doozerd, "-l", addr, "-w", "false", "-a", all, "-members", "3", "-recover", journal),
		}
		if j.backup != "" {
			cmds = append([]*exec.Cmd{exec.Command(j.backup, "run", "-member", "-d", journal, "-a", addr)}, cmds...)
		}
		for _, cmd := range cmds {
			p, err := testcluster.Start(filepath.Base(cmd.Path), cmd)
			if err != nil {
				return nil, err
			}
			s.procs = append(s.procs, p)
		}
	}

	for _, addr := range s.addrs { // so each of them serves
		if err := j.setMode(ctx, addr); err != nil {
			return nil, err
		}
	}
	return s, s.writeFiles(ctx)
}

// setMode writes the mode as soon as writes can be durable.
func (j journaled) setMode(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTime, errors.New("no write became durable in time"))
	defer cancel()

	write := func() error {
		c, err := client.Dial(ctx, addr)
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Durable().Set(ctx, ctl.Durable, client.Clobber, fmt.Append(nil, j.durable))
		return err
	}
	for write() != nil {
		if err := pauseFor(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// startEtcdAPI starts three nodes with a doozer-etcd next to each. Loads use etcd's client.
func (b *bench) startEtcdAPI(ctx context.Context, _ string) (_ *system, err error) {
	nodes, err := b.startDoozer(ctx, b.doozerd, 3)
	if err != nil {
		return nil, err
	}

	s := &system{name: "Doozer", procs: nodes.procs, dial: dialEtcd}
	defer s.stopIf(&err)
	starting, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()

	for _, node := range nodes.addrs {
		addr, err := testcluster.FreeAddr()
		if err != nil {
			return nil, err
		}
		p, err := testcluster.Start("doozer-etcd", exec.Command(b.doozerEtcd, "-a", node, "-l", addr))
		if err != nil {
			return nil, err
		}
		s.procs, s.addrs = append(s.procs, p), append(s.addrs, addr)
		serves := func() bool { return strings.Contains(p.Stderr.String(), "doozer-etcd serves") }
		if err := p.Await(starting, "it serves", serves); err != nil {
			return nil, err
		}
	}
	return s, s.writeFiles(ctx)
}
