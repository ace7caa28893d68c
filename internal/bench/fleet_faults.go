package main

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// fleetFault is a step of a drill.
type fleetFault struct {
	name  string                              // that -faults selects
	title string                              // in the rows
	cause func(*drill, context.Context) error // it calls measureUpdate once
}

// The titles and the times of the faults.
const (
	killFault   = "a kill"
	rollFault   = "a rolling restart"
	pauseFault  = "a pause of 13 s"
	outageFault = "an outage of 10 s"
	hangFault   = "a hang of 30 s"

	rollGap    = 2 * time.Second // from the return of one node to the stop of the next
	pauseTime  = 13 * time.Second
	outageTime = 10 * time.Second
	hangTime   = 30 * time.Second
)

// fleetFaults returns the faults in the order of a drill.
func fleetFaults() []fleetFault {
	return []fleetFault{
		{"kill", killFault, (*drill).killOne},
		{"roll", rollFault, (*drill).restartEach},
		{"pause", pauseFault, (*drill).pauseAll},
		{"outage", outageFault, (*drill).killAll},
		{"hang", hangFault, (*drill).hangOne},
	}
}

// chooseVictim returns the node with the most clients. It also returns a client
// of the other nodes, so that the operator's own failover does not count. The caller closes it.
func (d *drill) chooseVictim(ctx context.Context) (node int, others *operator, err error) {
	if err := untilDone(ctx, func(ctx context.Context) (err error) {
		node, err = d.nodes.findBusiest(ctx)
		return err
	}); err != nil {
		return 0, nil, err
	}
	others, err = dialOperator(ctx, d.nodes.at(slices.Delete(slices.Clone(d.nodes.addrs), node, node+1)...))
	return node, others, err
}

// killOne kills a node. It stays down until all mirrors are current.
func (d *drill) killOne(ctx context.Context) error {
	node, others, err := d.chooseVictim(ctx)
	if err != nil {
		return err
	}
	defer others.Close()
	return errors.Join(endNodes(ctx, d.nodes.procs[node:node+1], syscall.SIGKILL), d.measureUpdate(ctx, others),
		d.nodes.startAgain(node))
}

// hangOne freezes a node, which leaves its connections open. The change comes while it hangs.
func (d *drill) hangOne(ctx context.Context) error {
	node, others, err := d.chooseVictim(ctx)
	if err != nil {
		return err
	}
	defer others.Close()
	signalNodes(syscall.SIGSTOP, d.nodes.procs[node])
	measuring := newGroup(ctx)
	measuring.start(func(ctx context.Context) error { return d.measureUpdate(ctx, others) })
	err = pauseFor(ctx, hangTime)
	signalNodes(syscall.SIGCONT, d.nodes.procs[node])
	return errors.Join(err, measuring.wait())
}

// restartEach restarts one node after the other. Like an operator, it does not wait for the fleet.
func (d *drill) restartEach(ctx context.Context) error {
	for node := range d.nodes.procs {
		if node > 0 {
			if err := errors.Join(d.awaitNode(ctx, node-1), pauseFor(ctx, rollGap)); err != nil {
				return err
			}
		}
		if err := endNodes(ctx, d.nodes.procs[node:node+1], syscall.SIGTERM); err != nil {
			return err
		}
		if err := d.nodes.startAgain(node); err != nil {
			return err
		}
	}
	return d.measureUpdate(ctx, d.cluster)
}

// pauseAll freezes all nodes for a while.
func (d *drill) pauseAll(ctx context.Context) error {
	signalNodes(syscall.SIGSTOP, d.nodes.procs...)
	err := pauseFor(ctx, pauseTime)
	signalNodes(syscall.SIGCONT, d.nodes.procs...)
	return errors.Join(err, d.measureUpdate(ctx, d.cluster))
}

// killAll kills all nodes, and starts them after a while.
func (d *drill) killAll(ctx context.Context) error {
	err := errors.Join(endNodes(ctx, d.nodes.procs, syscall.SIGKILL), pauseFor(ctx, outageTime))
	for node := 0; node < len(d.nodes.procs) && err == nil; node++ {
		err = d.nodes.startAgain(node)
	}
	if err != nil {
		return err
	}
	return d.measureUpdate(ctx, d.cluster)
}

// signalNodes sends a signal to nodes and their journals.
func signalNodes(signal syscall.Signal, nodes ...*testcluster.Process) {
	for _, p := range nodes {
		p.SignalGroup(signal)
	}
}
