package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// build is a version of Doozer.
type build struct {
	name    string
	doozerd string
	backup  string // writes the journals by itself; empty: the nodes start theirs
}

// inMemory starts a cluster of some members, and writes the files. There is no leader, so
// findLeader returns one node after the other.
func (b build) inMemory(members int, flags ...string) starter {
	flags = append([]string{"-l", "127.0.0.1:0", "-w", "false"}, flags...)
	return func(ctx context.Context, s *system) error {
		s.name, s.dial = b.name, dialDoozer
		starting, cancel := context.WithTimeoutCause(ctx, startTime, errors.New("the cluster did not start in time"))
		defer cancel()
		start := func(_ int, more ...string) (*testcluster.Node, error) {
			p, err := s.startProcess(b.doozerd, slices.Concat(flags, more)...)
			if err != nil {
				return nil, err
			}
			return p.AwaitNode(starting)
		}
		nodes, err := testcluster.StartMembers(starting, members, start)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			s.addrs = append(s.addrs, n.Addr)
		}

		turn := 0
		s.findLeader = func(context.Context) (int, error) {
			turn++
			return turn % members, nil
		}
		s.replace = func(ctx context.Context, node int) error { return s.replaceMember(ctx, node, flags) }
		return errors.Join(s.writeFiles(ctx), s.settle(ctx))
	}
}

// replaceMember gives the slot of a node that was killed to a new one.
func (s *system) replaceMember(ctx context.Context, node int, flags []string) error {
	other, dead := s.procs[(node+1)%len(s.procs)].Node(), s.procs[node].Node()
	c, err := other.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := testcluster.FreeSlot(ctx, c, dead.ID); err != nil {
		return err
	}

	if err := s.startAgain(node, append([]string{"-a", other.Addr}, flags...)...); err != nil {
		return err
	}
	n, err := s.procs[node].AwaitNode(ctx)
	if err != nil {
		return err
	}
	s.addrs[node] = n.Addr
	return testcluster.AwaitMembers(ctx, c, n)
}

// settledWrites fill the history of a node. While its memory grows, writes take up to a third more
// processor time.
const settledWrites = 400_000

// settle writes until the nodes are as in a cluster that has run for a while.
func (s *system) settle(ctx context.Context) error {
	l := load{on: s.byFrames(), kind: writes, level: level{256, len(s.addrs)}, time: time.Second / 2}
	for written := 0; written < settledWrites; {
		got, err := l.measure(ctx)
		if err != nil {
			return err
		}
		written += got.answers
	}
	return nil
}

// journaled starts three members with a journal each, and waits until they are in the durable mode
// or in the fast one.
func (b build) journaled(durable bool) starter {
	return func(ctx context.Context, s *system) (err error) {
		s.name, s.dial = b.name, dialDoozer
		if s.addrs, err = freeAddrs(3); err != nil {
			return err
		}

		for i, addr := range s.addrs {
			journal := filepath.Join(s.dir, fmt.Sprint("journal", i))
			web := "false"
			if s.httpAddrs != nil {
				web = s.httpAddrs[i]
			}
			if b.backup != "" {
				_, err = s.startProcess(b.backup, "run", "-member", "-d", journal, "-a", addr)
			}
			if err == nil {
				_, err = s.startProcess(b.doozerd,
					"-l", addr, "-w", web, "-a", strings.Join(s.addrs, ","), "-members", "3", "-recover", journal)
			}
			if err != nil {
				return err
			}
		}

		for _, addr := range s.addrs { // so each of them serves
			if err := setMode(ctx, addr, durable); err != nil {
				return err
			}
		}
		return s.writeFiles(ctx)
	}
}

// setMode writes the mode as soon as writes can be durable.
func setMode(ctx context.Context, addr string, durable bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startTime, errors.New("no write became durable in time"))
	defer cancel()
	for {
		c, err := client.Dial(ctx, addr)
		if err == nil {
			_, err = c.Durable().Set(ctx, ctl.Durable, client.Clobber, fmt.Append(nil, durable))
			c.Close()
		}
		if err == nil {
			return nil
		}
		if err := pauseFor(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// startEtcdAPI starts three nodes with a doozer-etcd next to each. Loads use etcd's client.
func (b *bench) startEtcdAPI(ctx context.Context, s *system) error {
	err := b.inMemory(3)(ctx, s)
	for i := 0; i < len(s.addrs) && err == nil; i++ {
		s.addrs[i], err = s.addEtcdAPI(ctx, b.doozerEtcd, "-a", s.addrs[i])
	}
	if err != nil {
		return err
	}
	s.dial = dialEtcd
	return s.writeFiles(ctx)
}

// addEtcdAPI starts a doozer-etcd, and returns its address when it serves.
func (s *system) addEtcdAPI(ctx context.Context, program string, flags ...string) (string, error) {
	addr, err := testcluster.FreeAddr()
	if err != nil {
		return "", err
	}
	p, err := s.startProcess(program, append(flags, "-l", addr)...)
	if err != nil {
		return "", err
	}
	serves := func() bool { return strings.Contains(p.Stderr.String(), "doozer-etcd serves") }
	return addr, await(ctx, p, "it serves", serves)
}
