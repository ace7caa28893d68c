package main

import (
	"context"

	"github.com/ha/doozer/internal/api"
)

// roleAttrs returns the attributes of the log line "doozerd serves" that say whether the node votes. A
// node that has joined with only -peers follows, which surprises an operator who wanted another member.
func roleAttrs(ctx context.Context, node api.Node) []any {
	status, err := node.Status(ctx)
	switch {
	case err != nil: // the node is ending
		return nil
	case status.Member:
		return []any{"role", "member"}
	case status.Recovery.Spare != "":
		return []any{"role", "follower", "why", status.Recovery.Spare}
	}
	return []any{"role", "follower", "why",
		"no slot is free, so this node does not vote: doozer members add SLOT makes it a member"}
}
