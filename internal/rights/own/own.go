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
	if err := tryListing(ctx, c, ctl.Users); !errors.Is(err, client.ErrPermission) {
		return proto.RightsAdmin, err
	}
	if err := tryListing(ctx, c, ctl.Sessions); !errors.Is(err, client.ErrPermission) {
		return proto.RightsReader, err
	}
	return proto.RightsRules, nil
}

func tryListing(ctx context.Context, c *client.Client, dir string) error {
	for _, err := range c.Walk(ctx, dir+"/*", client.Local()) {
		return err
	}
	return nil
}
