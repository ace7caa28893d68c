package admin

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
)

// This file finds which of a user's two secrets programs still rely on.

// neverUsed is the time since the latest use of a secret that no client has used.
const neverUsed = time.Duration(math.MaxInt64)

// useOf returns the time since the latest use of a user's secret at any node, and the number of connections
// that are logged in with it.
func useOf(uses []proto.SecretUse, u *rights.User, secret int) (last time.Duration, open int64) {
	last = neverUsed
	for _, use := range uses {
		if use.User == u.Name && use.ID == u.Secrets[secret].ID {
			last = min(last, time.Duration(use.LastMS)*time.Millisecond)
			open += use.Open
		}
	}
	return last, open
}

// whyNeeded says why programs may rely on one of a user's two secrets. It returns "" if no client is
// connected with the secret, and it is not the one that was used last. uses is nil if the nodes have not reported.
func whyNeeded(uses []proto.SecretUse, u *rights.User, secret int) string {
	id := u.Secrets[secret].ID
	if uses == nil {
		return fmt.Sprintf("not all nodes report whether the secret %s of %s is in use", id, u.Name)
	}
	last, open := useOf(uses, u, secret)
	otherLast, _ := useOf(uses, u, 1-secret)
	switch {
	case open > 0:
		return fmt.Sprintf("clients are connected with the secret %s of %s (connections: %d)", id, u.Name, open)
	case last != neverUsed && last <= otherLast:
		return fmt.Sprintf("a client has used the secret %s of %s %v ago", id, u.Name, last.Round(time.Second))
	}
	return ""
}

// readSecretUses returns proto.Load.Secrets.
func (c *userChange) readSecretUses(ctx context.Context) ([]proto.SecretUse, error) {
	list, err := c.inv.Client.Clients(ctx)
	if err != nil {
		return nil, err
	}
	return list.Secrets, nil
}

// confirmRemoval returns an error if programs may rely on a secret, unless the administrator accepts that.
func (c *userChange) confirmRemoval(ctx context.Context, u *rights.User, secret int) error {
	if c.inv.Force {
		return nil
	}
	uses, err := c.readSecretUses(ctx)
	why := whyNeeded(uses, u, secret)
	switch {
	case err != nil || why == "":
		return err
	case cli.IsTerminal(c.inv.In):
		return c.inv.Confirm(ctx, "Programs may lose their access: "+why+". Remove it?", "nothing was removed")
	}
	return subcmd.Mismatchf("%s: give the secret %s to all programs, or add -f to remove it anyway", why, u.Secrets[1-secret].ID)
}

// refuseThirdSecret returns the error for a user that has no room for another secret. Its advice names a
// secret that is not in use.
func (c *userChange) refuseThirdSecret(ctx context.Context, u *rights.User) error {
	uses, err := c.readSecretUses(ctx)
	if err != nil {
		return err
	}
	full := fmt.Sprintf("%s has two secrets, %s and %s", u.Name, u.Secrets[0].ID, u.Secrets[1].ID)
	for i, s := range slices.Backward(u.Secrets) { // if neither was used, the newer one is the less likely to be deployed
		if whyNeeded(uses, u, i) == "" {
			return subcmd.Mismatchf(`%s: first remove the one that is not in use, with "doozer user secret %s remove %s"`,
				full, u.Name, s.ID)
		}
	}
	return subcmd.Mismatchf(`%s, and both may be in use: move all programs to one of them, and remove the other `+
		`with "doozer user secret %s remove <id>"`, full, u.Name)
}
