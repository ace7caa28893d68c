package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ha/doozer/proto"
)

// Rules returns the rules of the client's own user, and of its groups. It works without a majority. If all
// nodes run a release before 1.12.0, the error is [ErrOldNodes].
func (c *Client) Rules(ctx context.Context) (*proto.UserRules, error) {
	r, err := c.do(ctx, c.pooledCall(proto.Request_RULES))
	if err != nil {
		return nil, err
	}
	rules := new(proto.UserRules)
	if err := json.Unmarshal(r.Value, rules); err != nil {
		return nil, fmt.Errorf("rules: %w", err)
	}
	return rules, nil
}
