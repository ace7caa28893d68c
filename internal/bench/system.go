package main

import (
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// startTime limits the start of a system.
const startTime = 30 * time.Second

// system is a cluster that loads are sent to.
type system struct {
	name  string
	dir   string                 // for its files
	env   []string               // of its processes, apart from the environment of this one
	procs []*testcluster.Process // their processor time counts
	addrs []string
	dial  func(ctx context.Context, addr string) (libraryClient, error) // nil: loads are frames

	httpAddrs []string // of the nodes, if they serve HTTP
	journals  []string // the folders of Doozer's journals

	cluster     *testcluster.Cluster // if it has started the processes
	user, admin login                // of the loads, and of the operator

	clients []io.Closer // that stay until it stops

	// These are set for clusters whose nodes can fail. Each process is a node then.
	findLeader func(ctx context.Context) (int, error)
	replace    func(ctx context.Context, node int) error // after it was killed

	readTerm func(ctx context.Context, node int) (uint64, error) // of Raft; nil without elections
}

// starter starts the processes of a new system, and waits until it serves.
type starter func(ctx context.Context, s *system) error

// systems are measured side by side.
type systems []*system

// startSystems starts systems, with their files below a folder. After an error none of them runs.
func startSystems(ctx context.Context, folder string, starters ...starter) (all systems, err error) {
	if folder, err = filepath.Abs(cmp.Or(folder, os.TempDir())); err != nil {
		return nil, err
	}
	for _, start := range starters {
		s := new(system)
		all = append(all, s)
		if s.dir, err = os.MkdirTemp(folder, "doozer-bench-"); err == nil {
			err = start(ctx, s)
		}
		if err != nil {
			all.stop()
			return nil, err
		}
	}
	return all, nil
}

func (all systems) stop() {
	for _, s := range all {
		for _, c := range s.clients {
			c.Close()
		}
		for _, p := range s.procs {
			p.StopWithin(5 * time.Second) // the last members of a cluster may wait longer for the others
		}
		if s.cluster != nil {
			s.cluster.Close()
		}
		os.RemoveAll(s.dir)
	}
}

// kill is stop without the seconds that the last members of a cluster wait for the others.
func (all systems) kill() {
	for _, s := range all {
		_ = endNodes(context.Background(), s.procs, syscall.SIGKILL) // it fails only with its context
	}
	all.stop()
}

// command returns a command with the environment of the system.
func (s *system) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), s.env...)
	return cmd
}

// startProcess adds a process to the system.
func (s *system) startProcess(program string, args ...string) (*testcluster.Process, error) {
	p, err := testcluster.Start(program, s.command(program, args...))
	if err == nil {
		s.procs = append(s.procs, p)
	}
	return p, err
}

// startAgain replaces a process that has ended. Without arguments, it gets those of the old one.
func (s *system) startAgain(node int, args ...string) error {
	if s.cluster != nil && args == nil {
		err := s.cluster.Start(node)
		s.procs[node] = s.cluster.Machines[node].Process
		return err
	}
	ended := s.procs[node].Cmd
	if args == nil {
		args = ended.Args[1:]
	}
	p, err := testcluster.Start(ended.Path, s.command(ended.Path, args...))
	if err == nil {
		s.procs[node] = p
	}
	return err
}

// startSelf adds a process of this program, as a server.
func (s *system) startSelf(command, arg string) error {
	self, err := os.Executable()
	if err == nil {
		_, err = s.startProcess(self, command, arg)
	}
	return err
}

// awaitServers waits until all processes of startSelf have printed their address, and notes these.
func (s *system) awaitServers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 4*startTime) // a killed member of etcd can need longer than startTime
	defer cancel()
	s.addrs = make([]string, len(s.procs))
	for i, p := range s.procs {
		err := p.Await(ctx, "it is ready", func() (ready bool) {
			s.addrs[i], _, ready = strings.Cut(p.Stdout.String(), "\n")
			return ready
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// await waits until a condition holds, for startTime at most, and while a process lives.
func await(ctx context.Context, p *testcluster.Process, condition string, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	return p.Await(ctx, condition, holds)
}

// freeAddrs returns addresses for processes that have to know them in advance.
func freeAddrs(count int) (addrs []string, err error) {
	addrs = make([]string, count)
	for i := 0; i < count && err == nil; i++ {
		addrs[i], err = testcluster.FreeAddr()
	}
	return addrs, err
}

func (s *system) connect(ctx context.Context, addr string) (conn, error) {
	if s.dial == nil {
		return s.user.dialFrames(ctx, addr)
	}
	c, err := s.dial(ctx, addr)
	return library{c}, err
}

// byFrames returns the same cluster for loads without a client library.
func (s system) byFrames() *system {
	s.dial = nil
	return &s
}

// at returns the system for loads on some of its nodes.
func (s system) at(addrs ...string) *system {
	s.addrs = addrs
	return &s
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

// residentMemory returns the bytes of memory that all processes and their children occupy.
func (s *system) residentMemory() (sum int64, err error) {
	for _, p := range s.procs {
		pid := p.Cmd.Process.Pid
		for _, one := range append(testcluster.Children(pid), pid) {
			size, err := testcluster.ResidentMemory(one)
			if err != nil {
				return 0, err
			}
			sum += size
		}
	}
	return sum, nil
}

// writeFiles writes all files, so that they can be read.
func (s *system) writeFiles(ctx context.Context) error {
	c, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer c.Close()
	return forEach(ctx, files, func(file int) error { return c.set(ctx, filePath(file), fileValue(file)) })
}
