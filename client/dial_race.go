package client

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// attempt is the result of dialing one address.
type attempt struct {
	addr    string
	conn    *conn
	cluster string            // the name of the node's cluster, if it could be read
	nodes   map[string]string // addresses of that cluster's nodes, by id; nil if known already
	quorum  bool              // the node reached a majority
	err     error
}

// race dials several addresses, and chooses one connection.
type race struct {
	dialer  *dialer
	addrs   []string         // the addresses not tried yet
	links   map[string]*link // by address: connections that putNearFirst has begun
	more    <-chan []string  // receives more addresses once; nil: none will follow
	isFit   func(*conn) bool // if not nil, only a node with a majority for which it returns true can win
	results chan attempt
	running map[string]time.Time // by address: the start of the attempt
	stagger *time.Timer          // until the next address is tried in parallel
	latest  *link                // of the latest attempt

	spare    attempt          // the best answer from a node without a majority, or of another cluster
	enough   <-chan time.Time // when to accept the spare
	failures failures
}

// dialAny connects to one of addrs. It tries a near one first, and then the others in order. It
// starts the next attempt when one fails or takes long. The more attempts are running, the sooner
// the next one starts.
//
// The first node wins that answers, belongs to the client's cluster and reaches a majority. If
// there is none, the second choice is a node without a majority, and the last one a node of another
// cluster. If isFit is not nil, only a node with a majority for which it returns true is accepted.
func (d *dialer) dialAny(ctx context.Context, addrs []string, fit func(*conn) bool) (*conn, error) {
	return d.dialAmong(ctx, addrs, nil, fit)
}

// dialAmong is dialAny for addresses of which some arrive later, once, on the channel more. It
// waits for those only when no other is left.
func (d *dialer) dialAmong(
	ctx context.Context,
	addrs []string,
	more <-chan []string,
	fit func(*conn) bool,
) (*conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &race{
		dialer: d, addrs: addrs, more: more, isFit: fit,
		results: make(chan attempt, len(addrs)), running: make(map[string]time.Time),
		stagger: time.NewTimer(dialStagger),
	}
	defer r.closeRest()

	r.putNearFirst(ctx)
	for r.startNext(ctx); len(r.running) > 0 || r.more != nil; {
		select {
		case <-r.stagger.C:
			pause := r.budgetPause()
			if pause > 0 {
				r.stagger.Reset(pause)
				continue
			}
		case others := <-r.more:
			r.addrs, r.more = append(r.addrs, others...), nil
		case <-r.enough:
			return r.chooseSpare(), nil
		case a := <-r.results:
			if r.takeAttempt(ctx, a) {
				return d.chooseAttempt(a), nil
			}
			if len(r.running) == 0 && len(r.addrs) > 0 && r.spare.conn == nil {
				sleep(ctx, d.roundTime()/time.Duration(max(2, len(addrs)-1))-time.Since(r.latest.begun))
			}
		}
		r.startNext(ctx)
	}

	if r.spare.conn != nil {
		return r.chooseSpare(), nil
	}
	return nil, r.failureReason(ctx)
}

// chooseAttempt returns the connection of an attempt, after noting what the node said about its
// cluster.
func (d *dialer) chooseAttempt(a attempt) *conn {
	d.setCluster(a.cluster)
	d.nodes.setFirstList(a.nodes)
	return a.conn
}

// startNext starts the next attempt, if there is an address left.
func (r *race) startNext(ctx context.Context) {
	if len(r.addrs) == 0 || ctx.Err() != nil {
		return
	}
	addr := r.addrs[0]
	r.addrs = r.addrs[1:]
	r.running[addr] = time.Now()
	r.stagger.Reset(max(minStagger, (dialStagger+r.dialer.slack())/time.Duration(len(r.running))))
	l := r.takeLink(ctx, addr)
	r.latest = l
	go func() { r.results <- r.dialer.dialOver(ctx, l) }()
}

// budgetPause returns how much longer the latest attempt runs before the next one: see dialBudget.
// After an outage, a client of a large fleet has no budget.
func (r *race) budgetPause() time.Duration {
	slack := r.dialer.slack()
	mayRedial := slack <= maxDialSlack && !r.dialer.budget.isSpent(time.Now())
	if mayRedial || r.latest == nil || r.latest.asProbe().state != probeAnswered {
		return 0
	}
	return max(slowStagger, 2*slack) - time.Since(r.latest.begun)
}

// takeAttempt handles the result of an attempt, and reports whether it wins.
func (r *race) takeAttempt(ctx context.Context, a attempt) bool {
	begun := r.running[a.addr]
	delete(r.running, a.addr)
	switch {
	case a.err != nil:
		if ctx.Err() == nil || time.Since(begun) > slowAnswer {
			r.dialer.nodes.noteFailure(a.addr)
		}
		r.failures = append(r.failures, a.err)
	case r.isFit != nil && !r.isFit(a.conn):
		a.conn.close(ErrClosed)
	case a.quorum && r.dialer.isOurs(a.conn):
		return true
	case !a.quorum && r.isFit != nil:
		r.dropAttempt(a)
	default:
		r.keepSpare(a)
	}
	return false
}

// keepSpare keeps an attempt as the spare if it is better than the current one.
func (r *race) keepSpare(a attempt) {
	switch {
	case r.spare.conn == nil:
		r.enough = time.After(quorumWait)
	case r.isBetter(a, r.spare):
		r.dropAttempt(r.spare)
	default:
		r.dropAttempt(a)
		return
	}
	r.spare = a
}

// isBetter prefers nodes of the client's own cluster, and then nodes with a majority.
func (r *race) isBetter(a, b attempt) bool {
	if ours := r.dialer.isOurs(a.conn); ours != r.dialer.isOurs(b.conn) {
		return ours
	}
	return a.quorum && !b.quorum
}

// dropAttempt closes a connection that is not used.
func (r *race) dropAttempt(a attempt) {
	a.conn.close(ErrClosed)
	if !a.quorum {
		r.failures = append(r.failures, a.conn.wrapError(ErrNoQuorum))
	}
}

// chooseSpare chooses the spare.
func (r *race) chooseSpare() *conn {
	a := r.spare
	r.spare = attempt{}
	return r.dialer.chooseAttempt(a)
}

// failureReason returns why no attempt won. Refusals by the client itself come first, then refusals
// of the nodes, then errors of connections.
func (r *race) failureReason(ctx context.Context) error {
	var refused, denied, answered failures
	for _, err := range r.failures {
		if _, ok := errors.AsType[notAdmittedError](err); ok {
			refused = append(refused, err)
		}
		if errors.Is(err, ErrPermission) {
			denied = append(denied, err)
		}
		if isAnswer(err) && !isAny(err, ErrNoQuorum, ErrFull, ErrReadonly) {
			answered = append(answered, err)
		}
	}

	switch {
	case ctx.Err() != nil:
		return unreachableError(append(refused, ctx.Err()))
	case 2*len(denied) > len(r.failures):
		// A few refusals of the secret prove nothing about the nodes that did not answer: they may
		// come from another cluster at an old address.
		return deniedError{denied[len(denied)-1]}
	case len(refused) == 0 && len(answered) > 0:
		return answered[0]
	case len(r.failures) == 0:
		return fmt.Errorf("%w: no other node is known", ErrUnreachable)
	}
	return unreachableError(r.failures)
}

// deniedError is the error of a round in which most nodes refused the secret.
type deniedError struct{ error }

func (e deniedError) Unwrap() error { return e.error }

// closeRest closes the connections that did not win, including those of attempts that are still
// running.
func (r *race) closeRest() {
	r.dialer.dropLinks(r.links)
	if r.spare.conn != nil {
		r.spare.conn.close(ErrClosed)
	}
	for addr, begun := range r.running {
		if time.Since(begun) > slowAnswer {
			r.dialer.nodes.noteFailure(addr)
		}
	}

	n := len(r.running)
	if n == 0 {
		return
	}

	r.dialer.stragglers.Go(func() {
		for range n {
			if a := <-r.results; a.conn != nil {
				a.conn.close(ErrClosed)
			}
		}
	})
}
