package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/text/secretenv"
)

// The goals: how many times as long an operation may take at ten times the size.
const (
	oneThing   = 1.5
	everything = 12
)

// growth is an operation whose cost is measured in a cluster of one node with a journal, at its
// usual size and at ten times that. growth_operations.go has the list.
type growth struct {
	what  string // %s stands for the usual size
	usual int
	times int     // that the operation is repeated in a round
	most  float64 // oneThing or everything

	// prepare fills the node, and returns the operation. That gets the number of its earlier calls.
	prepare func(n *growthNode, size int) (operation, error)
}

type operation func(i int) error

// measureGrowth compares requests to an aged cluster, and operations on a single node, at two sizes.
func (b *bench) measureGrowth(ctx context.Context, t *table) (err error) {
	t.counted = true
	if t.parts, err = b.measureAged(ctx, agedSize, agedSpan); err != nil {
		b.printProgress("%s", t)
		return err
	}

	operations := &table{columns: []string{"operation", "usual size, µs", "ten times that, µs", "ratio"}}
	for _, g := range growths() {
		if !b.selectsRow(g.name()) {
			continue
		}
		if err := g.addRow(ctx, b, operations); err != nil {
			return fmt.Errorf("%s: %w", g.name(), err)
		}
	}
	t.parts = slices.DeleteFunc(append(t.parts, operations), func(part *table) bool { return len(part.rows) == 0 })
	if len(t.parts) == 0 {
		return fmt.Errorf("-rows %s matches no row", b.rows)
	}
	return nil
}

// selectsRow reports whether the flag -rows selects a row.
func (b *bench) selectsRow(name string) bool { return b.rows == nil || b.rows.MatchString(name) }

func (g *growth) name() string { return fmt.Sprintf(g.what, formatFigure(float64(g.usual))) }

// addRow starts a node for each size, and measures them in turns: the machine is not always equally
// fast. The journals are in memory, because only processor time counts.
func (g *growth) addRow(ctx context.Context, b *bench, t *table) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	nodes := [2]growthNode{{ctx: ctx, bench: b}, {ctx: ctx, bench: b}}
	all, err := startSystems(ctx, b.temp, nodes[0].start, nodes[1].start)
	if err != nil {
		return err
	}
	defer all.kill()
	defer cancel() // first, so that the nodes have no requests to wait for

	for i, size := range []int{g.usual, 10 * g.usual} {
		n := &nodes[i]
		if n.op, err = g.prepare(n, size); err != nil {
			return err
		}
		if n.reset == nil { // the first call fills caches
			if _, err := n.measure(1); err != nil {
				return err
			}
		}
	}

	name := g.name()
	for range b.rounds {
		var took [2]float64
		for i := range nodes {
			if took[i], err = nodes[i].measure(g.times); err != nil {
				return err
			}
		}
		t.add(name, 1, took[0], took[1], took[1]/took[0])
	}

	t.goals = append(t.goals, goal{row: name, column: 3, most: g.most})
	b.printProgress("%s done", name)
	return nil
}

// growthNode is a node that is alone in its cluster, and a client of it.
type growthNode struct {
	*client.Client
	*system // the node and its helpers

	ctx   context.Context // ends with the node
	bench *bench
	node  *testcluster.Node
	dns   string // the address of its DNS server

	op      operation
	calls   int           // of op
	reset   func() error  // is called before each round, and its time does not count; nil: nothing is
	elapsed time.Duration // that op has measured itself; 0: its processor time counts
}

// growthSecret is the secret of the nodes. Users need a cluster that has one.
const growthSecret = "GROWTHBENCHMARKSECRET234567"

func (n *growthNode) start(ctx context.Context, s *system) (err error) {
	n.system, s.env = s, []string{secretenv.RWVariable + "=" + growthSecret}
	if n.dns, err = testcluster.FreeAddr(); err != nil {
		return err
	}

	p, err := s.startProcess(n.bench.doozerd, "-l", "127.0.0.1:0", "-w", "127.0.0.1:0", "-dns", n.dns, "-dns-open",
		"-members", "1", "-recover", filepath.Join(s.dir, "journal"))
	if err != nil {
		return err
	}
	if n.node, err = p.AwaitNode(ctx); err != nil {
		return err
	}

	n.Client, err = n.dialNode(growthSecret)
	return err
}

// dialNode returns a client that is closed with the node.
func (n *growthNode) dialNode(secret string) (*client.Client, error) {
	c, err := client.Config{Pinned: true, Secret: secret}.Dial(n.ctx, n.node.Addr)
	if err == nil {
		n.clients = append(n.clients, c)
	}
	return c, err
}

// measure returns the microseconds of processor time that one operation takes in all processes, or
// the time that the operation has measured itself.
func (n *growthNode) measure(times int) (float64, error) {
	if n.reset != nil {
		if err := n.reset(); err != nil {
			return 0, err
		}
	}

	n.elapsed = 0
	before := n.processorTime()
	for range times {
		n.calls++
		if err := n.op(n.calls - 1); err != nil {
			return 0, err
		}
	}

	if n.elapsed > 0 {
		return inMicros(n.elapsed), nil
	}
	return inMicros(n.processorTime()-before) / float64(times), nil
}

// processorTime returns the user and system time of this process, of the commands that it has run,
// and of n.procs.
func (n *growthNode) processorTime() (sum time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		if syscall.Getrusage(who, &u) == nil {
			sum += time.Duration(u.Utime.Nano() + u.Stime.Nano())
		}
	}

	for _, p := range n.procs {
		sum += processorTimeOf(p.Cmd.Process.Pid)
	}
	return sum
}

// processorTimeOf returns the user and system time of a process, or 0. Only Linux has clocks for other
// processes. Its files count in steps of 10 ms.
func processorTimeOf(pid int) time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(int32(^pid<<3|2), &t) != nil { // as clock_getcpuclockid
		return 0
	}
	return time.Duration(t.Nano())
}

// tool returns the path of a program that is next to doozerd.
func (n *growthNode) tool(name string) string {
	return filepath.Join(filepath.Dir(n.bench.doozerd), name)
}

// runTool runs a program that is next to doozerd, and returns its output.
func (n *growthNode) runTool(name string, args ...string) ([]byte, error) {
	out, err := n.command(n.tool(name), args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", name, err, exit.Stderr)
	}
	return out, err
}

// await waits until a condition holds, for startTime at most.
func (n *growthNode) await(condition string, holds func() bool) error {
	return await(n.ctx, n.procs[len(n.procs)-1], condition, holds)
}

// commit applies steps 0 to n-1 in large transactions.
func (n *growthNode) commit(steps int, add func(t *client.Txn, i int)) error {
	return commitAll(n.ctx, n.Client, steps, add)
}

// commitAll calls add with 0 to n-1, and commits the steps in large transactions. One call may add two
// steps.
func commitAll(ctx context.Context, c *client.Client, n int, add func(t *client.Txn, i int)) error {
	for i := 0; i < n; {
		t := new(client.Txn)
		for ; i < n && t.Len() < client.MostSteps-1; i++ {
			add(t, i)
		}
		if _, err := c.Commit(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// write sets files 0 to n-1. The value is the address of a server.
func (n *growthNode) write(files int, path func(i int) string) error {
	return n.commit(files, func(t *client.Txn, i int) {
		t.Set(path(i), client.Clobber, fmt.Appendf(nil, "10.%d.%d.%d:80", byte(i>>16), byte(i>>8), byte(i)))
	})
}

// numbered returns a function that puts a number into a format.
func numbered(format string) func(i int) string {
	return func(i int) string { return fmt.Sprintf(format, i) }
}

// changeOthers makes changes of files that no operation reads.
func (n *growthNode) changeOthers(changes int) error {
	return n.write(changes, func(i int) string { return fmt.Sprint("/other/", i%1000) })
}
