package client

import (
	"strings"

	"github.com/ha/doozer/proto"
)

func hasWildcard(glob string) bool { return strings.ContainsAny(glob, "*?") }

// globBelow returns the glob of all files below a directory.
func globBelow(dir string) string { return strings.TrimSuffix(dir, "/") + "/**" }

// OneFile returns a client for whose walks, searches, watches, waits and mirrors a path without wildcards stands
// only for the file at that path, and not also for the files below it.
//
//	ev, err := c.OneFile().Wait(ctx, "/leader", rev+1)
//
// The new client shares the connection of c. Close of either closes both.
func (c *Client) OneFile() *Client {
	exact := *c
	exact.oneFile = true
	return &exact
}

// meansBelow reports whether a program's glob is a path that also stands for all files below it. Only such a path
// needs the verbs LIST and FOLLOW, which nodes of release 1.11.0 lack.
func (c *Client) meansBelow(glob string) bool { return !c.oneFile && !hasWildcard(glob) }

// listVerb returns the verb for a program's walk.
func (c *Client) listVerb(glob string) proto.Request_Verb {
	if c.meansBelow(glob) {
		return proto.Request_LIST
	}
	return proto.Request_WALK
}
