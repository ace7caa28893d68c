package main

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/testcluster"
)

// startTime limits the start of a system.
const startTime = 30 * time.Second

// system is a cluster, or another server, that loads are sent to.
type system struct {
	name   string
	procs  []*testcluster.Process // their processor time counts
	addrs  []string
	dial   func(ctx context.Context, addr string) (libraryClient, error) // nil: loads are frames
	echoes bool                                                          // it answers with what it receives

	renewing []net.Conn // of its sessions

	// These are set for clusters whose nodes can fail. Each process is a node then.
	findLeader func(ctx context.Context) (int, error)
	replace    func(ctx context.Context, node int) error // after it was killed
}

func (s *system) stop() {
	for _, c := range s.renewing {
		c.Close()
	}
	for _, p := range s.procs {
		if p != nil { // it has not started
			p.Stop()
		}
	}
}

// stopIf stops the system if its start has failed.
func (s *system) stopIf(err *error) {
	if *err != nil {
		s.stop()
	}
}

func (s *system) connect(ctx context.Context, addr string) (conn, error) {
	if s.dial == nil {
		return dialFrames(ctx, addr)
	}
	c, err := s.dial(ctx, addr)
	return library{c}, err
}

// byFrames returns the same cluster for loads without a client library.
func (s *system) byFrames() *system {
	f := *s
	f.dial = nil
	return &f
}

// at returns the system for loads on some of its nodes.
func (s *system) at(addrs ...string) *system {
	part := *s
	part.addrs = addrs
	return &part
}

// without returns the addresses of the other nodes.
func (s *system) without(node int) []string {
	return slices.Concat(s.addrs[:node], s.addrs[node+1:])
}

// cpuTime returns the processor time that all processes and their children have used; 0 where the
// kernel does not say.
func (s *system) cpuTime() (sum time.Duration) {
	for _, p := range s.procs {
		pid := p.Cmd.Process.Pid
		for _, one := range append(testcluster.Children(pid), pid) {
			used, _ := testcluster.CPUTime(one)
			sum += used
		}
	}
	return sum
}

// writeFiles writes all files, so that they can be read.
func (s *system) writeFiles(ctx context.Context) error {
	c, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer c.Close()
	for file := range files {
		if err := c.set(ctx, filePath(file), fileValue(file)); err != nil {
			return err
		}
	}
	return nil
}

// startSelf starts this program as a server, and returns the first line that it prints.
func startSelf(ctx context.Context, command, arg string) (p *testcluster.Process, line string, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, "", err
	}
	if p, err = testcluster.Start(command, exec.Command(self, command, arg)); err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, startTime, errors.New("it did not start in time"))
	defer cancel()
	if err = p.Await(ctx, "it is ready", func() bool { return strings.Contains(p.Stdout.String(), "\n") }); err != nil {
		p.Stop()
	}
	return p, strings.TrimSpace(p.Stdout.String()), err
}
