package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ha/doozer/proto"
)

// ChangeDrains takes instances of services out of rotation, or puts them back, as "doozer drain" and
// "doozer undrain" do. The node moves the instances' files in the same transaction. A server that writes its
// file itself, as libraries of release 1.11.0 do, follows a moment later.
//
// If a guard refuses the request, the error is an [*Error] with the reason [proto.ReasonLastInstance] or
// [proto.ReasonUnknownInstance]. A dry run lists the instances concerned.
func (c *Client) ChangeDrains(ctx context.Context, q proto.DrainRequest) (*proto.DrainResult, error) {
	value, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	cl := c.pooledCall(proto.Request_DRAIN)
	cl.Msg.Value, cl.Idempotent = value, q.DryRun
	r, err := c.do(ctx, cl)
	if err != nil {
		return nil, err
	}
	result := new(proto.DrainResult)
	if err := json.Unmarshal(r.Value, result); err != nil {
		return nil, fmt.Errorf("the node's answer to DRAIN: %w", err)
	}
	return result, nil
}
