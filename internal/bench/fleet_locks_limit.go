package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// With the flag -sizes, the table "fleetlocks" only has the largest fleet of each language that loses no
// lock in a rolling restart. The programs have the addresses of all nodes.

var errLostLock = errors.New("a program has lost its lock")

// setSizes parses the flag -sizes.
func (o *lockFleetOptions) setSizes(list string) error {
	o.sizes = nil
	for item := range strings.SplitSeq(list, ",") {
		size, err := strconv.Atoi(item)
		if err != nil || size < 1 {
			return fmt.Errorf("%q is not a number of programs", item)
		}
		o.sizes = append(o.sizes, size)
	}
	return nil
}

// findLargestSize returns the largest size for which all rounds of run succeed, or 0. It begins with the
// largest one, because a fleet that is too large mostly costs only a part of one round.
func findLargestSize(sizes []int, rounds int, run func(size int) error) (int, error) {
	for _, size := range slices.Backward(slices.Sorted(slices.Values(sizes))) {
		var err error
		for round := 0; round < rounds && err == nil; round++ {
			err = run(size)
		}
		if !errors.Is(err, errLostLock) {
			return size, err
		}
	}
	return 0, nil
}

// measureLargestFleets adds a row for each selected language. Each round gets a new cluster and fleet.
func (b *bench) measureLargestFleets(ctx context.Context, t *table, scripts map[string][]string) error {
	t.counted, t.columns = true, []string{"a rolling restart", "the largest fleet that loses no lock"}
	t.once, t.method = true, fmt.Sprintf(" of the sizes %v, with up to %d restarts each", b.lockFleets.sizes, b.rounds)
	for _, kind := range clientLanguages() {
		if !b.lockFleets.kinds.selects(kind) {
			continue
		}
		size, err := findLargestSize(b.lockFleets.sizes, b.rounds, func(size int) error {
			r := b.newLockRun(lockFleet{size, kind, noBalancer}, nil, scripts, new(lockResult))
			return r.runOnCluster(ctx, r.rollUntilLoss)
		})
		if err != nil {
			return err
		}
		t.add(kind, 1, float64(size))
	}
	return nil
}

// rollUntilLoss starts the programs, and restarts the nodes in turn. It returns errLostLock at the first
// loss, since an overloaded fleet takes minutes to recover.
func (r *lockRun) rollUntilLoss(ctx context.Context) error {
	defer r.killHolders()
	err := r.startHolders(ctx)
	if err == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			for r.countEvents(lostEvent) == 0 && pauseFor(ctx, reportPeriod) == nil {
			}
			cancel()
		}()
		// In the pause, each program renews its session, and so learns the size of the fleet.
		err = cmp.Or(pauseFor(ctx, holderLease/3), r.countHandshakes(ctx), r.measureFault(ctx, rollingRestart()))
	}
	if r.countEvents(lostEvent) > 0 {
		r.bench.printProgress("%v: %v", r.fleet, errLostLock)
		return errLostLock
	}
	return err
}
