package main

import (
	"context"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// timeouts has the short times after which doozer stops waiting, or says that it waits. Users
// cannot change them. They are variables so that tests do not depend on a quick machine.
type timeouts struct {
	closing    time.Duration // to release something in the cluster. If that fails, it expires
	completion time.Duration // how long a person who pressed the key waits for the cluster
	node       time.Duration // for each answer of a node, or of the cluster, to status, members and deldir -f
	keepalive  time.Duration // see client.Config.Keepalive

	// silence is for how long a node that takes writes may hear nothing of a majority. When all is
	// well it hears all others many times in a second.
	silence time.Duration

	// The times until doozer prints a note.
	away   time.Duration // the cluster is out of reach. Usually another node is found sooner
	quorum time.Duration // there is no quorum
	future time.Duration // the revision of -r is still to come. A node that lags behind has it sooner
	hook   time.Duration // a hook still runs

	// quorumLimit is the time until a verb that does not wait for a quorum gives up: about as long
	// as a read takes. quorum <= quorumLimit.
	quorumLimit time.Duration
}

func defaultTimeouts() timeouts {
	return timeouts{
		closing:     2 * time.Second,
		completion:  500 * time.Millisecond,
		node:        2 * time.Second,
		keepalive:   client.DefaultKeepalive,
		silence:     time.Second,
		away:        2 * time.Second,
		quorum:      time.Second,
		future:      time.Second,
		hook:        10 * time.Second,
		quorumLimit: 6 * time.Second,
	}
}

// withProbeLimit returns a context in which to dial one node and ask it. Each answer has the time
// timeouts.node. A lookup can take much longer, so the probe leaves a part of -t for the verb's result.
func (inv *invocation) withProbeLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := inv.timeouts.node
	ctx, cancel := wait.WithStepLimit(ctx, limit, context.DeadlineExceeded)
	end, ok := ctx.Deadline()
	if !ok {
		return ctx, cancel
	}
	ctx, stop := context.WithTimeout(ctx, max(limit, time.Until(end)*3/4))
	return ctx, func() { stop(); cancel() }
}

// quorumTrips is the number of round trips that withQuorumLimit allows for.
const quorumTrips = 4

// withQuorumLimit returns a context for calls that need a quorum. It ends with cause after limit.
// If the calls take long, it measures the round trips to the node and between the members, and
// allows for these. So only a slow network extends the wait.
func (inv *invocation) withQuorumLimit(
	ctx context.Context, limit time.Duration, cause error,
) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	end, timer := time.Now().Add(limit), time.AfterFunc(limit, func() { cancel(cause) })
	allowFor := func(roundTrip time.Duration) {
		if end = end.Add(quorumTrips * min(roundTrip, limit)); timer.Stop() {
			timer.Reset(time.Until(end))
		}
	}

	var measuring sync.WaitGroup
	c := inv.client
	measuring.Go(func() {
		if c == nil || !wait.Sleep(ctx, limit/8) {
			return
		}
		asked := time.Now()
		if _, err := c.Self(ctx); err == nil {
			allowFor(time.Since(asked))
		}
		if st, err := c.Status(ctx); err == nil {
			allowFor(slowestAnswer(st))
		}
	})
	return ctx, func() {
		cancel(nil)
		measuring.Wait()
		timer.Stop()
	}
}

// slowestAnswer returns the longest usual round trip from a node to a member that it hears.
func slowestAnswer(st *client.Status) (slowest time.Duration) {
	for _, m := range st.Members {
		if !m.Suspect {
			slowest = max(slowest, time.Duration(m.AnswerUS)*time.Microsecond)
		}
	}
	return slowest
}
