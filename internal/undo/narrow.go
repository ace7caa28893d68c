package undo

// This file keeps a selective goal from reading the rest of the tree. For the undo of
// "mv /app/old/db /app/new/db" at "/", the root becomes /app, and only its two branches /app/old/db
// and /app/new/db are read.

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/rights"
)

// maxBranches is how many subtrees an undo reads separately, instead of reading their whole common
// directory. A move has two. The number is small because each read of an old state can take a pass
// through the journal.
const maxBranches = 4

// narrowRoot returns the deepest path at or below root that contains all of some paths. It stops
// early at a path that is a file at revision now, because the plan has to see that obstacle.
func narrowRoot(
	ctx context.Context, src Source, root string, paths iter.Seq[string], now int64,
) (narrowed string, isFile bool, _ error) {
	if IsGlob(root) {
		return root, false, nil
	}
	common := ""
	for path := range paths {
		if common == "" {
			common = path
		}
		for !Contains(common, path) {
			common = common[:max(1, strings.LastIndexByte(common, '/'))]
		}
	}

	for depth := depthOf(root); depth <= depthOf(common); depth++ {
		root = cutToDepth(common, depth)
		rev, err := src.RevOf(ctx, root, now)
		if rev > 0 || err != nil && !errors.Is(err, rights.ErrDenied) {
			return root, rev > 0, err
		}
	}
	return root, false, nil
}

// narrowTo narrows the goal's root to some files, and sets g.branches if the files are in only a few
// entries of that root.
func (g *Goal) narrowTo(ctx context.Context, src Source, paths []string) error {
	root, isFile, err := narrowRoot(ctx, src, g.Root, slices.Values(paths), g.Now)
	g.Root = root
	if err != nil || isFile || IsGlob(root) {
		return err
	}

	byEntry := make(map[string][]string)
	for _, path := range paths {
		entry := cutToDepth(path, depthOf(root)+1)
		byEntry[entry] = append(byEntry[entry], path)
		if entry == root || len(byEntry) > maxBranches {
			return nil
		}
	}
	for _, entry := range slices.Sorted(maps.Keys(byEntry)) {
		branch, _, err := narrowRoot(ctx, src, entry, slices.Values(byEntry[entry]), g.Now)
		if err != nil {
			return err
		}
		g.branches = append(g.branches, branch)
	}
	return nil
}

// readTree reads the files of the goal's branches at a revision, or else those of its whole root.
func (g *Goal) readTree(ctx context.Context, src Source, at int64) (Tree, error) {
	if g.branches == nil {
		return ReadTree(ctx, src, g.Root, at)
	}
	all := make(Tree)
	for _, branch := range g.branches {
		files, err := ReadTree(ctx, src, branch, at)
		if err != nil {
			return nil, err
		}
		if len(files) > len(all) { // copy only the smaller tree
			all, files = files, all
		}
		maps.Copy(all, files)
	}
	return all, nil
}
