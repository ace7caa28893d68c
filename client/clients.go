package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ha/doozer/proto"
)

// Clients returns the busiest clients of all nodes. It works without a majority. The error matches
// [ErrPermission] unless the caller is an administrator or a monitor.
func (c *Client) Clients(ctx context.Context) (*proto.Load, error) {
	r, err := c.do(ctx, c.pooledCall(proto.Request_CLIENTS))
	if err != nil {
		return nil, err
	}
	list := new(proto.Load)
	err = json.Unmarshal(r.Value, list)
	if err != nil {
		return nil, fmt.Errorf("clients: %w", err)
	}
	return list, nil
}
