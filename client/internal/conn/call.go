package conn

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// Call is a request with one answer. Calls are reused, together with their channel.
type Call struct {
	Request
	reply Reply
	done  chan bool // cap 2: receives true when reply is set, and before that false if the call is late

	// queuedOn has the first attempt already, which was sent with the login queuedWith: see QueueCall.
	queuedOn   *Conn
	queuedWith *Login
}

// loginOn returns the login with which the call's next attempt on cn counts as sent.
func (cl *Call) loginOn(cn *Conn) *Login {
	if cl.queuedOn != nil {
		return cl.queuedWith
	}
	return cn.login.Load()
}

// takeReply implements sink.
func (cl *Call) takeReply(r Reply) {
	cl.reply = r
	cl.done <- true
}

// NewCall returns a call for verb that is not from the pool.
func NewCall(verb proto.Request_Verb) *Call {
	cl := &Call{done: make(chan bool, 2)}
	cl.SetVerb(verb)
	return cl
}

// localCall returns a read of a node's own copy, which needs no majority.
func localCall(verb proto.Request_Verb) *Call {
	cl := NewCall(verb)
	cl.Msg.Local = &isTrue
	return cl
}

// LocalGet returns a localCall for a file.
func LocalGet(path string) *Call {
	cl := localCall(proto.Request_GET)
	cl.SetPath(path)
	return cl
}

// PooledCall returns a call for verb from the pool. Manager.Do returns the call to the pool.
func (cm *Manager) PooledCall(verb proto.Request_Verb) *Call {
	cl, ok := cm.calls.Get().(*Call)
	if !ok {
		return NewCall(verb)
	}
	cl.SetVerb(verb)
	return cl
}

func (cm *Manager) freeCall(cl *Call) {
	cl.reply = Reply{}
	cl.Msg.Value, cl.Msg.Steps = nil, nil
	cm.calls.Put(cl)
}

// Do is Ask with the errors that a program gets: they name the verb and the path, and the outcome
// of a write is unknown if it may have reached a node but was not answered. The caller must not use cl afterwards.
func (cm *Manager) Do(ctx context.Context, cl *Call) (Reply, error) {
	r := cm.Ask(ctx, cl)
	if r.Err != nil {
		if r.sent && !IsAnswer(r.Err) && !cl.repeatable() {
			r.Err = UnknownOutcome(r.Err)
		}
		r.Err = CallError(cl.ShownVerb(), cl.Path, r.Err)
	}
	cm.freeCall(cl)
	return r, r.Err
}

// ShownVerb returns the verb that names the call in errors.
func (cl *Call) ShownVerb() proto.Request_Verb {
	switch cl.Verb {
	case proto.Request_COMMIT:
		return proto.Request_TXN
	case proto.Request_FOLLOW:
		return proto.Request_WAIT
	}
	return cl.Verb
}

// Ask sends the call to the current node, and to others if that node fails or refuses it,
// until there is an answer or no other node may be asked.
func (cm *Manager) Ask(ctx context.Context, cl *Call) Reply {
	var began time.Time
	if cm.cfg.GiveUp != 0 { // reading the clock on every call would be costly
		began = time.Now()
	}
	cl.setSender(cm.cfg)
	cn := cl.queuedOn
	if cn == nil {
		cn, cl.hedges = cm.current.Load(), !cm.cfg.Pinned
	}
	for from, refusals, stale := cm.clusterOf(&cl.Request, cn), 0, 0; ; {
		if err := cl.checkCluster(from, cn.Cluster); err != nil && cl.queuedOn == nil {
			return Reply{Err: err}
		}
		var r Reply
		if r, cn = cm.askNode(ctx, cn, cl); r.Err == nil {
			// The answers to GET and SET lack the path, so the connection's reader cannot record the file.
			if cl.Verb == proto.Request_GET || cl.Verb == proto.Request_SET {
				cn.Cluster.NoteFile(cl.Path, r.Rev)
			}
			return r
		}

		var err error
		switch r.nextStep(cl.repeatable()) {
		case returnReply:
			if IsUnknown(r.Err) && !errors.Is(r.Err, errs.NotDurable) {
				cm.SuggestMove(cn) // the node may have lost its majority
			}
			return r
		case retryWithNewStamp:
			if cl.withoutID {
				return r
			}
			stale++
			cl.withoutID = stale >= maxStaleStamps
		case retryOnNextConn:
			cn, err = cm.nextConn(ctx, cn, cl.isUrgent())
		case retryOnNewNode:
			// A registration repeats its request itself, and has to unlist an unhealthy server meanwhile.
			cn, err = cm.findNewNode(ctx, cn, cm.cfg.Patient && cl.Verb != proto.Request_REGISTER, cm.cfg.GiveUp)
		case retryOnOtherNode:
			if refusals++; refusals == MaxRefusals {
				return r
			}
			cn, err = cm.findOtherNode(ctx, began, cn, cl, r.Err)
		}
		if err != nil {
			return Reply{Err: err}
		}
		if cn == nil {
			return r
		}
	}
}

// QueueCall queues the first attempt of a read on cn, without writing it. The caller must flush cn, and
// then pass the call to Manager.Do. If cn does not take the call, it is then sent it as usual.
func (cm *Manager) QueueCall(ctx context.Context, cn *Conn, cl *Call) {
	if cl.checkCluster(cm.clusterOf(&cl.Request, cn), cn.Cluster) != nil {
		return
	}
	cl.hedges = !cm.cfg.Pinned
	cn.queueCall(ctx, cl)
}

// queueCall queues a call without writing it, and returns it. The caller must flush c, and then pass the call
// to roundTrip, which also reports why c has not taken it.
func (c *Conn) queueCall(ctx context.Context, cl *Call) *Call {
	cl.heldOn, cl.queuedWith = c, c.login.Load()
	if _, err := c.sendRequest(ctx, &cl.Request, cl, false); err == nil {
		cl.queuedOn = c
	}
	return cl
}

// findOtherNode is moveForCall, limited to Config.GiveUp since the call began. After that it
// returns nil, so that the refusal is the answer: it says more than a timeout.
func (cm *Manager) findOtherNode(ctx context.Context, began time.Time, from *Conn, cl *Call, why error) (*Conn, error) {
	limit := cm.cfg.GiveUp
	if limit == 0 {
		return cm.moveForCall(ctx, from, cl, why)
	}
	limited, cancel := context.WithDeadline(ctx, began.Add(limit))
	defer cancel()
	next, err := cm.moveForCall(limited, from, cl, why)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, nil
	}
	return next, err
}

// moveForCall leaves a node that refused a call. It returns the connection to another one that may
// accept the call, or nil.
func (cm *Manager) moveForCall(ctx context.Context, from *Conn, cl *Call, why error) (*Conn, error) {
	if !errors.Is(why, errs.TooLate) || cl.asksPastRev() {
		return cm.moveAway(ctx, from, why)
	}
	if cl.historyRev() == 0 || errors.Is(why, errs.Recovered) {
		return nil, nil
	}

	limited, cancel := context.WithTimeout(ctx, vainWaitTimeout)
	defer cancel()
	next, err := cm.moveForHistory(ctx, from, &cl.Request, false)
	if next != nil || err != nil || cl.info.Does != verbs.Follows {
		return next, err
	}
	next, err = cm.moveForHistory(limited, from, &cl.Request, true)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, nil
	}
	return next, err
}

// vainWaitTimeout is how long a WAIT that was refused with ErrTooLate waits for another node to start.
// It allows one more search for a node after an unsuccessful search.
const vainWaitTimeout = reconnect.FirstStay * 5 / 4

// MaxRefusals is the number of nodes that may refuse a request before their refusal is the answer.
// Lost connections do not count.
const MaxRefusals = 3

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
	retryOnNewNode   // the node is too old for the request, which was not sent
)

// nextStep returns what to do after an answer. A request that is not repeatable is sent again only
// if the first attempt certainly had no effect.
func (r *Reply) nextStep(repeatable bool) nextStep {
	switch {
	case !repeatable && IsUnknown(r.Err): // even if the error also matches a case below
		return returnReply
	case errors.Is(r.Err, errs.StaleStamp):
		return retryWithNewStamp
	case !r.sent && errors.Is(r.Err, errs.OldNodes):
		return retryOnNewNode
	case IsAny(r.Err, errs.Readonly, errs.Full), repeatable && IsAny(r.Err, errs.NoQuorum, errs.TooLate):
		return retryOnOtherNode
	case errors.Is(r.Err, ErrLost) && (repeatable || !r.sent):
		return retryOnNextConn
	}
	return returnReply
}

// asksPastRev reports whether a call is one of RevAt or LastChange.
func (cl *Call) asksPastRev() bool {
	return cl.Msg.Time != nil || cl.Msg.GetVerb() == proto.Request_REV && cl.Msg.Path != nil
}

// historyRev returns the revision in the history that a read needs, if other nodes may be asked for
// it. Otherwise it returns 0.
func (q *Request) historyRev() int64 {
	switch {
	case q.Verb == proto.Request_WAIT:
		return max(q.rev, 1)
	case !q.repeatable() || q.Msg.Rev == nil || q.Msg.Local != nil:
		return 0
	}
	return max(q.rev, 0)
}

// roundTrip sends the call's request, and waits for the answer or for the end of the context or the
// connection. A denied request has had no effect, so it is repeated after a new login.
func (c *Conn) roundTrip(ctx context.Context, cl *Call) Reply {
	sentWith := cl.loginOn(c)
	r := c.roundTripOnce(ctx, cl)
	if r.Err != nil && errors.Is(r.Err, errs.Permission) {
		if c.logInAgain(ctx, sentWith) {
			return c.roundTripOnce(ctx, cl)
		}
		r.Err = sentWith.explainDenial(r.Err)
	}
	return r
}

func (c *Conn) roundTripOnce(ctx context.Context, cl *Call) Reply {
	if cl.queuedOn != nil {
		cl.queuedOn, cl.queuedWith = nil, nil
	} else if _, err := c.sendRequest(ctx, &cl.Request, cl, false); err != nil {
		return Reply{Err: err}
	}
	return c.awaitReply(ctx, cl)
}

// errLate interrupts the wait for the first attempt of a late call, so that the call can also be sent to
// another node. The first attempt stays open.
var errLate = errors.New("the node has not answered the call in the expected time")

// awaitReply waits for the answer to a call that was sent.
func (c *Conn) awaitReply(ctx context.Context, cl *Call) Reply {
	for answered := false; !answered; {
		select {
		case answered = <-cl.done:
			if !answered && !cl.isRepeat {
				return Reply{Err: errLate}
			}
		case <-ctx.Done():
			if c.cancelRequest(cl.tag, cl) {
				cl.takeReply(Reply{Err: ctx.Err(), sent: true})
			}
			for !answered { // if the answer arrived before the cancellation, it counts
				answered = <-cl.done
			}
		}
	}
	// A success or ErrPermission counts as progress, and restarts the step timeout of ctx, if it has one.
	// Other refusals do not count, because they can repeat without limit.
	if cl.reply.Err == nil || errors.Is(cl.reply.Err, errs.Permission) {
		wait.NextStep(ctx)
	}
	return cl.reply
}
