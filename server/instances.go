package server

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
)

// serveRegister lists or unlists an instance of a service.
func (c *conn) serveRegister(i int32) error {
	if !c.call.All(proto.HasPath) {
		return missingArg("path")
	}
	q := &services.Registration{Path: string(c.call.Path), Session: string(c.call.Session)}
	if err := json.Unmarshal(c.call.Value, &q.Registration); err != nil {
		return fmt.Errorf("the value of REGISTER is not a registration in JSON: %w", err)
	}
	if !q.DryRun && !c.call.All(proto.HasSession) {
		return missingArg("session")
	}
	return c.serveInstances(i, c.newInstances(), func(ctx context.Context, in *api.Instances) (any, int64, error) {
		state, err := in.Register(ctx, q)
		if err != nil {
			return nil, 0, err
		}
		return state, state.Rev, nil
	})
}

// serveDrain drains or undrains instances of services.
func (c *conn) serveDrain(i int32) (err error) {
	var q proto.DrainRequest
	if err := json.Unmarshal(c.call.Value, &q); err != nil {
		return fmt.Errorf("the value of DRAIN is not a request in JSON: %w", err)
	}
	if !q.DryRun && !c.allows(access.Write) {
		return errNoAccess
	}
	in := c.newInstances()
	if in.Write.ID, err = c.writeID(); err != nil {
		return err
	}
	return c.serveInstances(i, in, func(ctx context.Context, in *api.Instances) (any, int64, error) {
		result, err := in.Drain(ctx, q, nil)
		if err != nil {
			return nil, 0, err
		}
		return result, result.Rev, nil
	})
}

var errLargeAnswer = otherError("the request was carried out, but its answer is too large to be sent")

// newInstances returns the server of the current request, which is about instances of services.
func (c *conn) newInstances() *api.Instances {
	return &api.Instances{
		Node: c.cfg.Node, Store: c.cfg.Store, Holder: &c.memory,
		Write: api.Write{Who: c.who, Author: c.author, ToDisk: c.call.Durable},
	}
}

// serveInstances calls serve in a goroutine of its own, and sends its answer as JSON. The request pays for the
// memory of a stream, but does not count among the watches: a node that has too many still takes registrations
// and drains.
func (c *conn) serveInstances(
	i int32, in *api.Instances, serve func(context.Context, *api.Instances) (answer any, rev int64, _ error),
) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return context.Canceled // No client is left to read this error.
	}
	if err := c.srv.limits.ReserveWatch(&c.memory, api.WatchBytes); err != nil {
		return err
	}
	c.requests.all[i].reserved = api.WatchBytes

	path := c.callPath()
	c.running.Go(func() {
		answer, rev, err := serve(c.ctx, in)
		r := reply{flags: valid | done, rev: rev}
		if err == nil {
			r.value, err = json.Marshal(answer)
		}
		if len(r.value) > proto.MaxValue {
			err = errLargeAnswer
		}
		if r.err = withPath(err, path); err == nil && in.Write.ToDisk {
			r.flags |= isDurable
		}
		c.mu.Lock()
		c.requests.all[i].recorded = err == nil && in.Outcome.Recorded
		c.mu.Unlock()
		c.awaitFinish(i, &r)
	})
	return nil
}
