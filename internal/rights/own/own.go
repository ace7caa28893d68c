// Package own tells a tool how much it may do. Trying a request instead would leave a refusal in the
// audit log.
package own

import (
	"context"
	"errors"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// Rights returns the rights of a client.
func Rights(ctx context.Context, c *client.Client) (proto.Rights, error) {
	if st, err := c.Status(ctx); err == nil && st.Rights != "" {
		return st.Rights, nil
	}

	// Nodes up to release 1.2.0 tell only by refusing.
	_, _, err := c.Stat(ctx, ctl.Users, client.Local())
	if !errors.Is(err, client.ErrPermission) {
		return proto.RightsAdmin, err
	}
	_, _, err = c.Stat(ctx, ctl.Sessions, client.Local())
	if !errors.Is(err, client.ErrPermission) {
		return proto.RightsReader, err
	}
	return proto.RightsRules, nil
}
