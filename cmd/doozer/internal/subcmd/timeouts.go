package subcmd

import (
	"context"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// Timeouts has the short times after which doozer stops waiting, or says that it waits. Users
// cannot change them. They are variables so that tests do not depend on a quick machine.
type Timeouts struct {
	Closing    time.Duration // to release something in the cluster. If that fails, it expires
	Completion time.Duration // how long a person who pressed the key waits for the cluster
	Node       time.Duration // for each answer of a node, or of the cluster, to status, members and deldir -f
	Drain      time.Duration // for a server to react to its mark. After a failover, its watch can take 10 s
	Keepalive  time.Duration // see client.Config.Keepalive

	// Silence is for how long a node that takes writes may hear nothing of a majority. When all is
	// well it hears all others many times in a second.
	Silence time.Duration

	// The times until doozer prints a note.
	Away   time.Duration // the cluster is out of reach. Usually another node is found sooner
	Quorum time.Duration // there is no quorum
	Future time.Duration // the revision of -r is still to come. A node that lags behind has it sooner
	Hook   time.Duration // a hook still runs

	// QuorumLimit is the time until a verb that does not wait for a quorum gives up: about as long
	// as a read takes. Quorum <= QuorumLimit.
	QuorumLimit time.Duration
}

// DefaultTimeouts returns the times that users get.
func DefaultTimeouts() Timeouts {
	return Timeouts{
		Closing:     2 * time.Second,
		Completion:  500 * time.Millisecond,
		Node:        2 * time.Second,
		Drain:       15 * time.Second,
		Keepalive:   client.DefaultKeepalive,
		Silence:     time.Second,
		Away:        2 * time.Second,
		Quorum:      time.Second,
		Future:      time.Second,
		Hook:        10 * time.Second,
		QuorumLimit: 6 * time.Second,
	}
}

// quorumTrips is the number of round trips that WithQuorumLimit allows for.
const quorumTrips = 4

// WithQuorumLimit returns a context for calls that need a quorum. It ends with cause after limit.
// If the calls take long, it measures the round trips to the node and between the members, and
// allows for these. So only a slow network extends the wait.
func (inv *Invocation) WithQuorumLimit(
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
	c := inv.Client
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

// A request that fails for a reason that may pass is repeated.
const (
	Attempts = 8                      // of a write
	Pause    = 100 * time.Millisecond // between two attempts
)

// Grace is the time to end after an interruption.
const Grace = 5 * time.Second

// timeMargin is how far the times of changes can be out of order: a change gets its time before
// its revision.
const timeMargin = time.Minute
