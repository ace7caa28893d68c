package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"
)

// The part "firstcalls" of the section "rest" measures the call that ends a rest. A cluster that
// saves work at rest may have let its read leases expire, or may not have noticed a failure.
const (
	firstCallsPart  = "firstcalls"
	firstCallsTitle = "after a minute of rest, ms"
)

const (
	firstCallRest = time.Minute
	firstCallGap  = 300 * time.Millisecond // between the calls of two clusters
	freezeLead    = 20 * time.Millisecond  // from the freeze to the call: too short for a timeout
)

// startsAtOnce is how many clusters start together. A start mostly waits.
const startsAtOnce = 5

// The member that freezes, counted from the leader. The client uses the member between the two.
const (
	noneFrozen     = -1
	leaderFrozen   = 0
	followerFrozen = 2
)

func firstCallRow(k kind, isFrozen bool) string {
	if isFrozen {
		return fmt.Sprintf("the first %s, with a frozen member", k)
	}
	return fmt.Sprint("the first ", k)
}

// firstCall is a cell of the table. It has a cluster of its own, because one call ends a rest.
type firstCall struct {
	start  starter
	column int
	kind   kind
	frozen int

	system *system
	client libraryClient
	leader int
	took   time.Duration
}

// planFirstCalls returns the columns, and the calls in the order of the rows.
func (b *bench) planFirstCalls() (columns []string, calls []*firstCall) {
	columns = append([]string{b.name}, rival(b, []string{failedFollower, failedLeader}, []string{b.old.name})...)
	other := rival(b, startSecureEtcd, b.old.shipped())
	for _, frozen := range []int{noneFrozen, followerFrozen} {
		for _, k := range []kind{writes, reads} {
			calls = append(calls, &firstCall{start: b.shipped(), column: 1, kind: k, frozen: frozen},
				&firstCall{start: other, column: 2, kind: k, frozen: frozen})
			if frozen != noneFrozen && !b.hasOld() {
				calls = append(calls, &firstCall{start: other, column: 3, kind: k, frozen: leaderFrozen})
			}
		}
	}
	return columns, calls
}

func (b *bench) measureFirstCalls(ctx context.Context, t *table) error {
	for round := range b.rounds {
		b.printProgress("%s: round %d of %d, %s", restSection, round+1, b.rounds, firstCallsPart)
		columns, calls := b.planFirstCalls()
		t.columns = append(t.columns[:1], columns...)
		if err := makeFirstCalls(ctx, b.disk, calls, firstCallRest); err != nil {
			return err
		}
		for _, c := range calls {
			t.add(firstCallRow(c.kind, c.frozen != noneFrozen), c.column, c.took.Seconds()*1e3)
		}
	}
	return nil
}

// makeFirstCalls lets all clusters rest at the same time, and then makes one call after the other.
func makeFirstCalls(ctx context.Context, folder string, calls []*firstCall, rest time.Duration) error {
	started, errs := make([]systems, len(calls)), make([]error, len(calls))
	for batch := 0; batch < len(calls) && errors.Join(errs...) == nil; batch += startsAtOnce {
		var starting sync.WaitGroup
		for i := batch; i < min(batch+startsAtOnce, len(calls)); i++ {
			starting.Go(func() { started[i], errs[i] = startSystems(ctx, folder, calls[i].connect) })
		}
		starting.Wait()
	}
	defer slices.Concat(started...).kill()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if err := pauseFor(ctx, rest); err != nil {
		return err
	}
	for _, c := range calls {
		if err := errors.Join(c.measure(ctx), pauseFor(ctx, firstCallGap)); err != nil {
			return fmt.Errorf("%s, %s: %w", c.system.name, firstCallRow(c.kind, c.frozen != noneFrozen), err)
		}
	}
	return nil
}

// connect starts the cluster, and connects the client to one member. Doozer's client is pinned, so it
// sends nothing during the rest, and cannot move to the member that will freeze.
func (c *firstCall) connect(ctx context.Context, s *system) (err error) {
	c.system = s
	if err := c.start(ctx, s); err != nil {
		return err
	}
	if c.leader, err = s.findLeader(ctx); err != nil {
		return err
	}
	if addr := s.addrs[c.member(1)]; s.cluster == nil {
		c.client, err = s.dial(ctx, addr)
	} else {
		cfg := s.user.doozerConfig()
		cfg.Pinned = true
		var pinned doozerClient
		pinned.Client, err = cfg.Dial(ctx, addr)
		c.client = pinned
	}
	if err != nil {
		return err
	}
	s.clients = append(s.clients, c.client)
	return c.callUntilAnswered(ctx) // the connection's first call can have costs of its own
}

// member returns the index of a member, by its distance from the leader.
func (c *firstCall) member(afterLeader int) int {
	return (c.leader + afterLeader) % len(c.system.procs)
}

// measure freezes the member, if any, and times the call.
func (c *firstCall) measure(ctx context.Context) error {
	if c.system.readTerm != nil { // the figure would be in the wrong column
		if leader, err := c.system.findLeader(ctx); err != nil || leader != c.leader {
			return errors.Join(errors.New("the leader has changed during the rest"), err)
		}
	}
	if c.frozen != noneFrozen {
		p := c.system.procs[c.member(c.frozen)]
		p.SignalGroup(syscall.SIGSTOP)
		defer p.SignalGroup(syscall.SIGCONT)
	}
	if err := pauseFor(ctx, freezeLead); err != nil {
		return err
	}
	begun := time.Now()
	err := c.callUntilAnswered(ctx)
	c.took = time.Since(begun)
	return err
}

// callUntilAnswered repeats a call after killTimeout, as the loads do after a kill. Otherwise a write
// that etcd has sent to a frozen leader would show only etcd's timeout.
func (c *firstCall) callUntilAnswered(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for {
		err := c.callOnce(ctx)
		if err == nil || errors.Is(err, errWrong) || pauseFor(ctx, retryAfter) != nil {
			return err
		}
	}
}

func (c *firstCall) callOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	if c.kind == writes {
		return c.client.set(ctx, filePath(0), fileValue(0))
	}
	value, err := c.client.get(ctx, filePath(0))
	if err == nil && string(value) != string(fileValue(0)) {
		err = fmt.Errorf("%w: the file has the value %q", errWrong, value)
	}
	return err
}
