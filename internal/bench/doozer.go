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
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// build is a version of Doozer.
type build struct {
	name       string
	doozerd    string
	doozerEtcd string
	backup     string // writes the journals by itself; empty: the nodes start theirs
}

// readVersion asks doozerd for its version.
func (b build) readVersion(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, b.doozerd, "-v").Output()
	words := strings.Fields(string(out)) // "doozerd VERSION (details)"
	if err == nil && len(words) < 2 {
		err = fmt.Errorf("it has printed %q", out)
	}
	if err != nil {
		return "", fmt.Errorf("%s -v: %w", b.doozerd, err)
	}
	return words[1], nil
}

// eachInTurn is the findLeader of a cluster without a leader: it returns one node after the other.
func eachInTurn(members int) func(context.Context) (int, error) {
	turn := 0
	return func(context.Context) (int, error) {
		turn++
		return turn % members, nil
	}
}

// inMemory starts a cluster of some members without journals, and writes the files.
func (b build) inMemory(members int, flags ...string) starter {
	flags = append([]string{"-l", "127.0.0.1:0", "-w", "false"}, flags...)
	return func(ctx context.Context, s *system) error {
		s.name, s.dial = b.name, s.user.dialDoozer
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
		s.findLeader = eachInTurn(members)
		return errors.Join(s.writeFiles(ctx), s.settle(ctx))
	}
}

// settledWrites fill the history of a node. While its memory grows, writes take up to a third more
// processor time.
const settledWrites = 400_000

// settle writes until the nodes are as in a cluster that has run for a while.
func (s *system) settle(ctx context.Context) error {
	l := load{on: s.byFrames(), kind: writes, level: level{1024, 12}, time: time.Second / 2}
	for written := 0; written < settledWrites; {
		got, err := l.measure(ctx)
		if err != nil {
			return err
		}
		written += got.answers
	}
	return nil
}

// settled starts members in the default mode, as they are after running for a while.
func (b build) settled(members int) starter { return afterSettling(b.withJournals(members, true)) }

// afterSettling makes a starter of Doozer also fill the history of the nodes.
func afterSettling(start starter) starter {
	return func(ctx context.Context, s *system) error {
		if err := start(ctx, s); err != nil {
			return err
		}
		return s.settle(ctx)
	}
}

// journaled starts three members with journals.
func (b build) journaled(durable bool) starter { return b.withJournals(3, durable) }

// withJournals starts members with a journal each, waits until they are in the durable mode or in
// the fast one, and writes the files.
func (b build) withJournals(members int, durable bool) starter {
	return func(ctx context.Context, s *system) (err error) {
		s.name, s.dial, s.findLeader = b.name, s.user.dialDoozer, eachInTurn(members)
		s.replace = func(ctx context.Context, node int) error {
			ctx, cancel := context.WithTimeout(ctx, restartTime)
			defer cancel()
			if err := s.startAgain(node); err != nil {
				return err
			}
			return awaitRestarted(ctx, s.procs[node])
		}
		if s.addrs, err = freeAddrs(members); err != nil {
			return err
		}

		for i, addr := range s.addrs {
			journal := filepath.Join(s.dir, fmt.Sprint("journal", i))
			s.journals = append(s.journals, journal)
			web := "false"
			if s.httpAddrs != nil {
				web = s.httpAddrs[i]
			}
			if b.backup != "" {
				_, err = s.startProcess(b.backup, "run", "-member", "-d", journal, "-a", addr)
			}
			if err == nil {
				_, err = s.startProcess(b.doozerd, "-l", addr, "-w", web, "-a", strings.Join(s.addrs, ","),
					"-members", fmt.Sprint(members), "-recover", journal)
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
