package client

import (
	"context"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
)

// A directory in place of a glob stands for all files below it. The protocol's globs match only files, so
// the client asks what a path without wildcards is, and then sends "/dir/**".

func hasWildcard(glob string) bool { return strings.ContainsAny(glob, "*?") }

// globBelow returns the glob of all files below a directory.
func globBelow(dir string) string { return strings.TrimSuffix(dir, "/") + "/**" }

// kindOf returns the revision of the file at path, Dir or Missing. A path that the node refuses counts as
// missing, so that the request which follows reports the refusal in its own words.
func (c *Client) kindOf(ctx context.Context, path string, opts ...ReadOption) (rev int64, err error) {
	_, rev, err = c.Stat(ctx, path, opts...)
	if conn.IsAny(err, ErrBadPath, ErrNotDir, ErrPermission) {
		return Missing, nil
	}
	return rev, err
}

// isDirectory reports whether a glob is the path of a directory. opts are those of a read that has found
// no file.
func (c *Client) isDirectory(ctx context.Context, glob string, opts ...ReadOption) (bool, error) {
	if hasWildcard(glob) {
		return false, nil
	}
	rev, err := c.kindOf(ctx, glob, opts...)
	return rev == Dir, err
}

// watchedGlob returns the glob to send for the changes from revision from on, or from now on if that is 0.
// A path stands for a directory if it is one now, or was one just before that revision. But if a file of
// that name has changed since then, the caller means the file.
func (c *Client) watchedGlob(ctx context.Context, glob string, from int64) (string, error) {
	if hasWildcard(glob) {
		return glob, nil
	}
	if from == 0 {
		if isDir, err := c.isDirectory(ctx, glob); !isDir {
			return glob, err
		}
		return globBelow(glob), nil
	}

	// A watch from a given revision needs no quorum, so these reads are local.
	kind, err := c.kindOf(ctx, glob, Local())
	if err != nil || kind > 0 {
		return glob, err
	}
	now, err := c.Rev(ctx, Local())
	if err == nil && kind == Missing && 1 < from && from <= now { // the last file may have been deleted
		if kind, err = c.kindOf(ctx, glob, At(from-1)); isTooLate(err) {
			return glob, nil // the history may begin with revision from
		}
	}
	if err != nil || kind != Dir {
		return glob, err
	}
	if from <= now {
		for _, err := range c.conns.Replies(ctx, c.conns.Cluster(), &conn.WatchCursor{Glob: glob, From: from, Until: &now}) {
			return glob, err
		}
	}
	return globBelow(glob), nil
}
