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
	Closing    time.Duration // the limit for releasing a lock or session, which otherwise expires
	Completion time.Duration // how long tab completion waits for the cluster
	Node       time.Duration // the limit for one answer of a node, as in status, members and deldir -f
	// Drain is how long to wait for a service instance to react to a drain or undrain. After a failover,
	// the instance's watch can take 10 s to resume.
	Drain     time.Duration
	Keepalive time.Duration // the setting for the client's liveness checks of its node: see client.Config.Keepalive

	// Retry is the pause before template and exec first repeat a step that has failed.
	Retry time.Duration

	// Silence is how long a node may go without hearing from a quorum before status shows it as not
	// writable. A healthy node hears from the others many times a second.
	Silence time.Duration

	// The following fields are the delays before doozer tells the user why it is waiting.
	// Away delays "the cluster is unreachable", and the notes that drain and register are waiting. A
	// failover is usually faster.
	Away   time.Duration
	Quorum time.Duration // delays "no quorum yet"
	Future time.Duration // delays the note that -r is in the future; a lagging node catches up sooner
	Hook   time.Duration // delays the note that a hook is still running

	// QuorumLimit is the time until a verb that does not wait for a quorum gives up: about as long as a
	// read takes to fail without quorum. Quorum <= QuorumLimit.
	QuorumLimit time.Duration
}

// DefaultTimeouts returns the timeouts that apply outside of tests.
func DefaultTimeouts() Timeouts {
	return Timeouts{
		Closing:     2 * time.Second,
		Completion:  500 * time.Millisecond,
		Node:        2 * time.Second,
		Drain:       15 * time.Second,
		Keepalive:   client.DefaultKeepalive,
		Retry:       time.Second,
		Silence:     time.Second,
		Away:        2 * time.Second,
		Quorum:      time.Second,
		Future:      time.Second,
		Hook:        10 * time.Second,
		QuorumLimit: 6 * time.Second,
	}
}

// quorumTrips is the number of measured network round trips that WithQuorumLimit adds to its timeout.
const quorumTrips = 4

// WithQuorumLimit returns a context for calls that need a quorum, which is canceled with the given cause
// once limit has passed. If the calls take long, it measures the round trips to the node and between the
// members, and extends the limit by a multiple of them. So only a slow network extends the wait.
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

// These constants control retries after transient errors.
const (
	Attempts = 8                      // the most attempts for one write
	Pause    = 100 * time.Millisecond // the delay between two attempts
)

// Grace is how long the requests of import and cp may continue after a signal. bench allows twice that
// time to delete each of its files.
const Grace = 5 * time.Second

// timeMargin is how far the times of changes can be out of order: a change gets its time before
// its revision.
const timeMargin = time.Minute
