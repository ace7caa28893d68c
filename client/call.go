package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// call is a request with one answer. Calls are reused, together with their channel.
type call struct {
	request
	reply reply
	done  chan bool // cap 2: receives true when reply is set, and before that false if the call is late

	// queuedOn has the first attempt already, which was sent with the login queuedWith: see queueCall.
	queuedOn   *conn
	queuedWith *login
}

// loginOn returns the login with which the call's next attempt on cn counts as sent.
func (cl *call) loginOn(cn *conn) *login {
	if cl.queuedOn != nil {
		return cl.queuedWith
	}
	return cn.login.Load()
}

// takeReply implements sink.
func (cl *call) takeReply(r reply) {
	cl.reply = r
	cl.done <- true
}

func newCall(verb proto.Request_Verb) *call {
	cl := &call{done: make(chan bool, 2)}
	cl.setVerb(verb)
	return cl
}

// localCall returns a read of a node's own copy, which needs no majority.
func localCall(verb proto.Request_Verb) *call {
	cl := newCall(verb)
	cl.msg.Local = &isTrue
	return cl
}

// localGet returns a localCall for a file.
func localGet(path string) *call {
	cl := localCall(proto.Request_GET)
	cl.setPath(path)
	return cl
}

// pooledCall returns a call for verb from the pool. freeCall returns the call to the pool.
func (c *Client) pooledCall(verb proto.Request_Verb) *call {
	cl, ok := c.calls.Get().(*call)
	if !ok {
		cl = newCall(verb)
	} else {
		cl.setVerb(verb)
	}
	if c.durable && cl.info.Does == verbs.Writes && verb != proto.Request_CHECKIN {
		cl.msg.Durable = &isTrue
	}
	return cl
}

func (c *Client) freeCall(cl *call) {
	cl.reply = reply{}
	cl.msg.Value, cl.msg.Steps = nil, nil
	c.calls.Put(cl)
}

// do makes a request. If a write may have reached a node but was not answered, its outcome is
// unknown.
func (c *Client) do(ctx context.Context, cl *call) (reply, error) {
	var r reply
	switch why := cl.reasonIn(ctx); {
	case why == nil:
		r = c.askNodes(ctx, cl)
	case why.err != nil:
		r.err = why.err
	default:
		cl.msg.Reason = why.text
		if r = c.askNodes(ctx, cl); r.err == nil && !r.has(proto.Response_REASON_KEPT) {
			why.isDropped.Store(true)
		}
	}

	if r.err != nil {
		if r.sent && !isAnswer(r.err) && !cl.repeatable() {
			r.err = unknownOutcome(r.err)
		}
		r.err = callError(cl.verb, cl.path, r.err)
	}
	c.freeCall(cl)
	return r, r.err
}

// askNodes sends the call to the current node, and to others if that node fails or refuses it,
// until there is an answer or no other node may be asked.
func (c *Client) askNodes(ctx context.Context, cl *call) reply {
	var began time.Time
	if c.conns.cfg.GiveUp != 0 { // reading the clock on every call would be costly
		began = time.Now()
	}
	cn := cl.queuedOn
	if cn == nil {
		cn, cl.hedges = c.conns.current.Load(), !c.conns.cfg.Pinned
	}
	for from, refusals, stale := c.conns.clusterOf(&cl.request, cn), 0, 0; ; {
		if err := cl.checkCluster(from, cn.cluster); err != nil && cl.queuedOn == nil {
			return reply{err: err}
		}
		var r reply
		if r, cn = c.conns.askNode(ctx, cn, cl); r.err == nil {
			// The answers to GET and SET lack the path, so the connection's reader cannot record the file.
			if cl.verb == proto.Request_GET || cl.verb == proto.Request_SET {
				cn.cluster.noteFile(cl.path, r.rev)
			}
			return r
		}

		var err error
		switch r.nextStep(cl.repeatable()) {
		case returnReply:
			if isUnknown(r.err) && !errors.Is(r.err, ErrNotDurable) {
				c.conns.suggestMove(cn) // the node may have lost its majority
			}
			return r
		case retryWithNewStamp:
			if cl.withoutID {
				return r
			}
			stale++
			cl.withoutID = stale >= maxStaleStamps
		case retryOnNextConn:
			cn, err = c.conns.nextConn(ctx, cn, cl.verb)
		case retryOnOtherNode:
			if refusals++; refusals == maxRefusals {
				return r
			}
			cn, err = c.findOtherNode(ctx, began, cn, cl, r.err)
		}
		if err != nil {
			return reply{err: err}
		}
		if cn == nil {
			return r
		}
	}
}

// findOtherNode is moveForCall, limited to Config.GiveUp since the call began. After that it
// returns nil, so that the refusal is the answer: it says more than a timeout.
func (c *Client) findOtherNode(ctx context.Context, began time.Time, from *conn, cl *call, why error) (*conn, error) {
	limit := c.conns.cfg.GiveUp
	if limit == 0 {
		return c.moveForCall(ctx, from, cl, why)
	}
	limited, cancel := context.WithDeadline(ctx, began.Add(limit))
	defer cancel()
	next, err := c.moveForCall(limited, from, cl, why)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, nil
	}
	return next, err
}

// moveForCall leaves a node that refused a call. It returns the connection to another one that may
// accept the call, or nil.
func (c *Client) moveForCall(ctx context.Context, from *conn, cl *call, why error) (*conn, error) {
	if !errors.Is(why, ErrTooLate) || cl.asksPastRev() {
		return c.conns.moveAway(ctx, from, why)
	}
	if cl.historyRev() == 0 || errors.Is(why, errRecovered) {
		return nil, nil
	}

	limited, cancel := context.WithTimeout(ctx, vainWaitTimeout)
	defer cancel()
	next, err := c.conns.moveForHistory(ctx, from, &cl.request, false)
	if next != nil || err != nil || cl.info.Does != verbs.Follows {
		return next, err
	}
	next, err = c.conns.moveForHistory(limited, from, &cl.request, true)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, nil
	}
	return next, err
}

// vainWaitTimeout is how long a WAIT that was refused with ErrTooLate waits for another node to start.
// It allows one more search for a node after an unsuccessful search.
const vainWaitTimeout = reconnect.FirstStay * 5 / 4

// maxRefusals is the number of nodes that may refuse a request before their refusal is the answer.
// Lost connections do not count.
const maxRefusals = 3

// maxStaleStamps is how often a write may be refused because its stamp (a node's token that accompanies
// the write's id) is too old. After that it is sent without an id. On a very slow link to a busy
// cluster, each stamp is stale when it arrives.
const maxStaleStamps = 2

// nextStep is what to do after an answer or a failure.
type nextStep int

const (
	returnReply     nextStep = iota // return the reply to the caller
	retryOnNextConn                 // send the request again on the next connection
	// the write's stamp (see writeID) was too old: resend with the fresh one from the refusal
	retryWithNewStamp
	retryOnOtherNode // the node refused, but another one may accept the request
)

// nextStep returns what to do after an answer. A request that is not repeatable is sent again only
// if the first attempt certainly had no effect.
func (r *reply) nextStep(repeatable bool) nextStep {
	switch {
	case !repeatable && isUnknown(r.err): // even if the error also matches a case below
		return returnReply
	case errors.Is(r.err, errStaleStamp):
		return retryWithNewStamp
	case isAny(r.err, ErrReadonly, ErrFull), repeatable && isAny(r.err, ErrNoQuorum, ErrTooLate):
		return retryOnOtherNode
	case errors.Is(r.err, ErrLost) && (repeatable || !r.sent):
		return retryOnNextConn
	}
	return returnReply
}

// historyRev returns the revision in the history that a read needs, if other nodes may be asked for
// it. Otherwise it returns 0.
func (q *request) historyRev() int64 {
	switch {
	case q.verb == proto.Request_WAIT:
		return max(q.rev, 1)
	case !q.repeatable() || q.msg.Rev == nil || q.msg.Local != nil:
		return 0
	}
	return max(q.rev, 0)
}

// roundTrip sends the call's request, and waits for the answer or for the end of the context or the
// connection. A denied request has had no effect, so it is repeated if there is a newer secret.
func (c *conn) roundTrip(ctx context.Context, cl *call) reply {
	sentWith := cl.loginOn(c)
	r := c.roundTripOnce(ctx, cl)
	if r.err != nil && errors.Is(r.err, ErrPermission) && c.logInAgain(ctx, sentWith) {
		return c.roundTripOnce(ctx, cl)
	}
	return r
}

func (c *conn) roundTripOnce(ctx context.Context, cl *call) reply {
	if cl.queuedOn != nil {
		cl.queuedOn, cl.queuedWith = nil, nil
	} else if _, err := c.sendRequest(ctx, &cl.request, cl, false); err != nil {
		return reply{err: err}
	}
	return c.awaitReply(ctx, cl)
}

// errLate interrupts the wait for the first attempt of a late call, so that the call can also be sent to
// another node. The first attempt stays open.
var errLate = errors.New("the node has not answered the call in the expected time")

// awaitReply waits for the answer to a call that was sent.
func (c *conn) awaitReply(ctx context.Context, cl *call) reply {
	for answered := false; !answered; {
		select {
		case answered = <-cl.done:
			if !answered && !cl.isRepeat {
				return reply{err: errLate}
			}
		case <-ctx.Done():
			if c.cancelRequest(cl.tag, cl) {
				cl.takeReply(reply{err: ctx.Err(), sent: true})
			}
			for !answered { // if the answer arrived before the cancellation, it counts
				answered = <-cl.done
			}
		}
	}
	// A success or ErrPermission counts as progress, and restarts the step timeout of ctx, if it has one.
	// Other refusals do not count, because they can repeat without limit.
	if cl.reply.err == nil || errors.Is(cl.reply.err, ErrPermission) {
		wait.NextStep(ctx)
	}
	return cl.reply
}

// callError adds the verb and path of a request to its error.
func callError(verb proto.Request_Verb, path string, err error) error {
	what := strings.ToLower(verb.String())
	if path != "" {
		what += " " + path
		isGlob := verb == proto.Request_WALK || verb == proto.Request_WAIT || verb == proto.Request_WATCH
		if verb != proto.Request_CHECKIN { // its path is only a name
			err = explainBadPath(err, path, isGlob)
		}
	}
	return fmt.Errorf("%s: %w", what, err)
}
