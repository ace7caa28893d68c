package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
)

// A registration tells a node with the verb REGISTER that its instance exists, and how its check went. The node
// writes, moves or keeps the instance's file, and its answer says when to repeat the request.

var (
	errReplacedAtNode = &Error{Code: proto.Response_OTHER, Reason: proto.ReasonReplaced}
	// errNotUnlisted means that a drained instance stays listed until its session ends.
	errNotUnlisted = &Error{Code: proto.Response_OTHER, Reason: proto.ReasonNotUnlisted}
)

// Predecessor returns the instance that another running program has registered under an id, or nil. It is for
// a program that wants to prove its server before it replaces that one, as "doozer register" does.
//
// Predecessor writes nothing. It fails if [Client.Register] would be refused, and with [ErrReplaced] if
// Config.NoReplace or Config.ReplaceAbandoned would leave the id to its owner.
func (c *Client) Predecessor(ctx context.Context, service, id string, value []byte) (*proto.Predecessor, error) {
	service = services.Dir(service)
	path := service + "/" + id
	err := checkInstance(service, id, value)
	var state proto.RegistrationState
	if err == nil {
		state, err = c.sendRegistration(ctx, path, nil, &proto.Registration{Value: value, DryRun: true})
	}
	if err != nil {
		return nil, fmt.Errorf("register %s: %w", path, err)
	}
	return state.Predecessor, nil
}

// sendRegistration sends one REGISTER request. s is nil in a dry run. The error does not name the path.
func (c *Client) sendRegistration(
	ctx context.Context, path string, s *Session, q *proto.Registration,
) (state proto.RegistrationState, _ error) {
	switch {
	case c.cfg.ReplaceAbandoned:
		q.Take = proto.TakeAbandoned
	case c.cfg.NoReplace:
		q.Take = proto.TakeFree
	}
	cl := c.pooledCall(proto.Request_REGISTER)
	cl.SetPath(path)
	cl.Msg.Value, _ = json.Marshal(q) // this type cannot fail
	if s != nil {
		cl.Msg.Session = &s.name
	}

	reply, err := c.do(ctx, cl)
	switch {
	case errors.Is(err, errReplacedAtNode):
		return state, ErrReplaced
	case errors.Is(err, ErrNoEnt) && s != nil:
		s.stop(ErrSessionLost)
		return state, s.Err()
	case err != nil:
		return state, cmp.Or(errors.Unwrap(err), err)
	}
	if err := json.Unmarshal(reply.Value, &state); err != nil {
		return state, fmt.Errorf("the node's answer: %w", err)
	}
	return state, nil
}

// nextRequest returns the request for the present value and health, and clears the signal in r.wished.
func (r *Registration) nextRequest() *proto.Registration {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.wished:
	default:
	}

	q := &proto.Registration{Value: r.value, Since: r.answer.Rev}
	switch {
	case r.unhealthy != "":
		q.Check, q.Output = proto.CheckFailing, r.unhealthy
	case r.warning != "":
		q.Check, q.Output = proto.CheckWarning, r.warning
	case r.check != nil:
		q.Check = proto.CheckPassing
	}
	return q
}

// sendRequest registers the present value and health with the current session.
func (r *Registration) sendRequest(ctx context.Context) error {
	q, from := r.nextRequest(), r.client.conns.Cluster()
	r.mayBeListed = r.mayBeListed || q.Check != proto.CheckFailing // the answer can get lost
	state, err := r.client.sendRegistration(ctx, r.path, r.session, q)
	if err != nil {
		return err
	}

	r.logChanges(&state)
	r.answer, r.answerFrom, r.mayBeListed = state, from, state.Listed
	if state.Watch != r.path {
		r.unlistedPath = state.Watch
	}
	if !r.written || r.refusal != nil { // only this goroutine writes these fields
		r.changeState(func() { r.written, r.refusal = true, nil })
	}
	return nil
}

// logChanges logs how an answer differs from the previous one.
func (r *Registration) logChanges(next *proto.RegistrationState) {
	const drained = string(services.Drained)
	log, previous := r.client.cfg.Log, &r.answer
	if next.Warning != "" && next.Warning != previous.Warning {
		r.mistakes.warn(clientlog.Unusable, "path", r.path, "why", next.Warning)
	}
	if next.Notice != "" && next.Notice != previous.Notice {
		r.mistakes.warn("callers get a service without its metadata", "path", r.path, "why", next.Notice)
	}
	switch was, is := previous.State == drained, next.State == drained; {
	case is && !was:
		log.Info(clientlog.Drained, "path", r.path)
	case was && !is:
		log.Info(clientlog.Undrained, "path", r.path)
	}
	if next.Listed != previous.Listed {
		log.Debug(clientlog.Listing, "path", r.path, "listed", next.Listed)
	}
}

// repeatRequests sends the request again whenever r.answer may be outdated. It returns only with an error.
func (r *Registration) repeatRequests(ctx context.Context) error {
	for {
		if err := r.repeatWhileFileStays(ctx); err != nil {
			return err
		}
	}
}

// repeatWhileFileStays is repeatRequests with one watch. It returns nil when an answer names another file.
func (r *Registration) repeatWhileFileStays(ctx context.Context) error {
	path := r.answer.Watch
	w, err := r.client.watchFile(ctx, r.answerFrom, path, r.answer.Rev)
	if err != nil {
		return err
	}
	defer w.close()
	for err == nil && r.answer.Watch == path {
		if err = r.awaitWork(w); err == nil {
			err = r.sendRequest(ctx)
		}
	}
	return err
}

// awaitWork waits until the watched file changes after the latest answer, the value or the health changes, or
// the time that the answer names has passed. If the watch ends first, it returns why.
func (r *Registration) awaitWork(w *fileWatch) error {
	var again <-chan time.Time
	if r.answer.AgainMS > 0 {
		again = time.After(time.Duration(r.answer.AgainMS) * time.Millisecond)
	}
	for w.latest.Load() <= r.answer.Rev {
		select {
		case <-w.changed:
		case <-w.ended:
			return w.err
		case <-r.wished:
			return nil
		case <-again:
			return nil
		}
	}
	return nil
}

// fileWatch follows the revision of one file. It is a watch, and no WAIT, because a watch keeps its position
// within the nodes' history while nothing changes. So a failover costs one request.
type fileWatch struct {
	watch   *Watch
	latest  atomic.Int64  // the revision of the latest change, or 0
	changed chan struct{} // cap 1: signals a change of the field latest
	ended   chan struct{} // closed when err is final
	err     error
}

// watchFile follows the changes of a file after a revision of a cluster, until ctx ends. If the node no longer
// has them, it asks no other node, because that would move the client's other requests too.
func (c *Client) watchFile(ctx context.Context, from *conn.Cluster, path string, after int64) (*fileWatch, error) {
	cursor := &conn.WatchCursor{Glob: path, From: after + 1, Shown: after, NoMove: true, Unlisted: true}
	watch, err := c.newWatch(ctx, from, cursor)
	if err != nil {
		return nil, err
	}
	w := &fileWatch{watch: watch, changed: make(chan struct{}, 1), ended: make(chan struct{})}
	go func() {
		defer close(w.ended)
		for ev, err := range watch.All() {
			if w.err = err; err == nil {
				w.latest.Store(ev.Rev)
				notify(w.changed)
			}
		}
	}()
	return w, nil
}

func (w *fileWatch) close() {
	w.watch.Close()
	<-w.ended
}
