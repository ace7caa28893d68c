package main

import (
	"context"
	"sync/atomic"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/supported"
)

// checkNode returns a *supported.TooOldError if c is connected to a node whose release is not supported.
// Such a node silently ignores parts of the gateway's requests. The check needs no quorum, and every user
// may make it.
func checkNode(ctx context.Context, c *client.Client) error {
	id, err := c.Self(ctx)
	if err != nil {
		return err
	}
	addr := c.Addr()
	release, _, err := c.Get(ctx, ctl.NodeFile(id, ctl.Version), client.Local())
	if err != nil {
		return err
	}
	return supported.Check(addr, string(release))
}

// oldNodes tracks whether the cluster has a node whose release is not supported. Any connection of the
// gateway can fail over to such a node, so each call then has to check its node.
type oldNodes struct{ exist atomic.Bool }

// follow reads the releases of all nodes, and keeps o up to date until ctx ends.
func (o *oldNodes) follow(ctx context.Context, c *client.Client) error {
	m, err := c.Mirror(ctx, ctl.NodeFile("*", ctl.Version))
	if err != nil {
		return err
	}
	o.note(m.View())
	go func() {
		defer m.Close()
		for releases, err := range m.Views(ctx) {
			if err == nil {
				o.note(releases)
			}
		}
	}()
	return nil
}

// note updates o from the files that name the nodes' releases.
func (o *oldNodes) note(releases *client.View) {
	exist := false
	for f := range releases.All() {
		exist = exist || supported.Check("", string(f.Value)) != nil
	}
	o.exist.Store(exist)
}

// check is checkNode, but sends no request while all nodes are supported.
func (o *oldNodes) check(ctx context.Context, c *client.Client) error {
	if !o.exist.Load() {
		return nil
	}
	return checkNode(ctx, c)
}
