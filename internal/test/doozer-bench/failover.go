package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
)

// The table "failover" shows how a few Go clients leave a node that has failed. Each client has one
// role, because a client that reads or renews notices a fault sooner than one that only watches.
const (
	failoverClients = 10 // of each role
	failoverTime    = time.Minute
	failoverFile    = configDir + "/failover"
)

// nodeFault is a way in which one node fails.
type nodeFault struct {
	title  string
	signal syscall.Signal
}

// measureFailover kills and freezes one node after the other.
func (b *bench) measureFailover(ctx context.Context, t *table) error {
	all, err := startSystems(ctx, b.disk, b.shipped())
	if err != nil {
		return err
	}
	defer all.kill()

	t.counted = true
	for i, fault := range []nodeFault{{"is killed", syscall.SIGKILL}, {"hangs", syscall.SIGSTOP}} {
		t.columns, t.goals = append(t.columns, fault.title), append(t.goals, goal{row: locksLostRow, column: 1 + i})
		for round := range b.rounds {
			f := &failover{nodes: all[0], victim: round % len(all[0].procs)}
			if err := f.measure(ctx, fault.signal, t.column(1+i)); err != nil {
				return fmt.Errorf("a node %s: %w", fault.title, err)
			}
		}
	}
	return nil
}

const locksLostRow = "most locks lost"

// failover is the clients of a node that is about to fail.
type failover struct {
	nodes   *system
	victim  int
	clients []*client.Client // of all roles
	readers []*client.Client
	watches []*client.Watch
	locks   []*client.Lock
}

// measure sends a signal to the victim. The node returns after a lease, when each session has been
// renewed elsewhere or is lost.
func (f *failover) measure(ctx context.Context, signal syscall.Signal, add record) error {
	ctx, cancel := context.WithTimeout(ctx, failoverTime)
	defer cancel()
	defer func() {
		for _, c := range f.clients {
			c.Close()
		}
	}()
	writer, err := f.dialAt(ctx, (f.victim+1)%len(f.nodes.addrs))
	for i := 0; i < failoverClients && err == nil; i++ { // the fault hits all phases of renewals and keepalives
		err = errors.Join(f.addClients(ctx), pauseFor(ctx, fleetLease/3/failoverClients))
	}
	if err != nil {
		return err
	}

	for _, c := range f.clients {
		if c != writer && c.Addr() != f.nodes.addrs[f.victim] {
			return fmt.Errorf("%w to a client, which has moved to %s before it", errNoFault, c.Addr())
		}
	}
	p := f.nodes.procs[f.victim]
	signalNodes(signal, p)
	begun := time.Now()
	if err := errors.Join(f.timeClients(ctx, writer, add), pauseFor(ctx, fleetLease-time.Since(begun))); err != nil {
		return err
	}
	lost := slices.DeleteFunc(f.locks, func(l *client.Lock) bool { return l.Err() == nil })
	add(locksLostRow, float64(len(lost)))

	if signal == syscall.SIGKILL {
		return f.nodes.replace(ctx, f.victim)
	}
	signalNodes(syscall.SIGCONT, p)
	return f.nodes.awaitMember(ctx, f.victim)
}

// dialAt returns a client that knows all nodes, and has chosen the given one.
func (f *failover) dialAt(ctx context.Context, node int) (*client.Client, error) {
	for {
		c, err := f.nodes.user.doozerConfig().Dial(ctx, uriOf(f.nodes.addrs))
		if err != nil {
			return nil, err
		}
		if c.Addr() == f.nodes.addrs[node] {
			f.clients = append(f.clients, c)
			return c, nil
		}
		c.Close()
	}
}

// addClients adds a reader, a watcher and the holder of a lock.
func (f *failover) addClients(ctx context.Context) (err error) {
	var reader, watcher, holder *client.Client
	for _, c := range []**client.Client{&reader, &watcher, &holder} {
		if *c, err = f.dialAt(ctx, f.victim); err != nil {
			return err
		}
	}
	w, err := watcher.Watch(ctx, failoverFile, 0)
	if err != nil {
		return err
	}
	session, err := holder.NewSession(ctx)
	if err != nil {
		return err
	}
	lock, err := session.Lock(ctx, programsDir+"/"+session.Name())
	f.readers, f.watches, f.locks = append(f.readers, reader), append(f.watches, w), append(f.locks, lock)
	return err
}

// timeClients adds the times until each reader has an answer, and each watcher a new change.
func (f *failover) timeClients(ctx context.Context, writer *client.Client, add record) error {
	var read, watched [failoverClients]float64
	begun, waiting := time.Now(), newGroup(ctx)
	waiting.start(func(ctx context.Context) error { return doozerClient{writer}.set(ctx, failoverFile, nil) })
	for i := range failoverClients {
		waiting.start(func(ctx context.Context) error {
			_, _, err := f.readers[i].Get(ctx, filePath(i))
			read[i] = time.Since(begun).Seconds() * 1e3
			return err
		})
		waiting.start(func(context.Context) error {
			_, err := f.watches[i].Next()
			watched[i] = time.Since(begun).Seconds() * 1e3
			return err
		})
	}
	err := waiting.wait()
	add("a read, median, ms", median(read[:]))
	add("longest read, ms", slices.Max(read[:]))
	add("a change reaches a watcher, median, ms", median(watched[:]))
	add("longest time until it does, ms", slices.Max(watched[:]))
	return err
}
