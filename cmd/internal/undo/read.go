package undo

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Selects reports whether the file at a path is one of the tree at root. The root of all files
// leaves out those of the cluster itself.
func Selects(root, path string) bool {
	return Contains(root, path) && ctl.Contains(root) == ctl.Contains(path)
}

// readTree reads a file, or all files below a directory, at a revision. There can be none.
func readTree(ctx context.Context, c *client.Client, root string, rev int64) (Tree, error) {
	at, t := client.Past(rev), make(Tree)
	glob := root
	switch _, kind, err := c.Get(ctx, root, at); { // Stat would need all files of a directory at once
	case errors.Is(err, client.ErrIsDir):
		glob = globBelow(root)
	case errors.Is(err, client.ErrNotDir), err == nil && kind == client.Missing:
		return t, nil
	case err != nil:
		return nil, err
	}

	for f, err := range c.Walk(ctx, glob, at) {
		if err != nil {
			return nil, err
		}
		if Selects(root, f.Path) {
			t[f.Path] = File{Value: f.Value, Rev: f.Rev, Created: f.Created, Fields: f.Fields}
		}
	}

	if ctl.Contains(root) {
		return t, nil
	}
	return t, readLives(ctx, c, t, glob, at)
}

func globBelow(dir string) string { return strings.TrimSuffix(dir, "/") + "/**" }

// readLives adds their lifetimes and sessions to the files of a tree, which match a glob.
func readLives(ctx context.Context, c *client.Client, t Tree, glob string, at client.ReadOption) error {
	claims := make(map[string][]string) // the files of each session, if that exists
	for path, f := range t {
		if strings.HasPrefix(path, store.OldLockDir+"/") {
			claims[string(f.Value)] = append(claims[string(f.Value)], path)
		}
	}

	if _, err := store.CompileGlob(ctl.Links + glob); err == nil { // otherwise the path is too long for a link
		for link, err := range c.Walk(ctx, ctl.Links+glob, at) {
			if errors.Is(err, client.ErrPermission) {
				break // the user sees no links there
			}
			if err != nil {
				return err
			}

			path, text := strings.TrimPrefix(link.Path, ctl.Links), string(link.Value)
			f, exists := t[path]
			if lifetime, ok := ctl.ParseLifetime(text); ok && exists {
				f.Lifetime = lifetime
				t[path] = f
			} else if exists {
				claims[text] = append(claims[text], path)
			}
		}
	}

	// Users with rules cannot list sessions, so each is asked for by its name.
	names := slices.Collect(maps.Keys(claims))
	var mu sync.Mutex // for t
	return forEach(len(names), func(i int) error {
		owns, err := ownsFiles(ctx, c, names[i], at)
		if !owns {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, path := range claims[names[i]] {
			f := t[path]
			f.Session = names[i]
			t[path] = f
		}
		return nil
	})
}

// ownsFiles reports whether a session lives, or has ended and its files are about to be deleted.
// The name can be any text.
func ownsFiles(ctx context.Context, c *client.Client, name string, at client.ReadOption) (bool, error) {
	for _, dir := range []string{ctl.Sessions, ctl.Ended} {
		path := dir + "/" + name
		if strings.Contains(name, "/") || store.CheckPath(path) != nil {
			return false, nil
		}
		if _, rev, err := c.Stat(ctx, path, at); err != nil || rev > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// hasRules reports whether the client may do less than everything.
func hasRules(ctx context.Context, c *client.Client) (bool, error) {
	_, _, err := c.Stat(ctx, ctl.Users)
	if errors.Is(err, client.ErrPermission) {
		return true, nil
	}
	return false, err
}

// askedTogether is how many paths fit into one transaction, however deep they are.
const askedTogether = store.MaxTxnNames/store.MaxNames - 1

// dropReadOnly moves the changes that the user may not make to p.readOnly.
func (p *plan) dropReadOnly(ctx context.Context, c *client.Client) error {
	denied := make([]bool, len(p.changes))
	err := forEach((len(p.changes)+askedTogether-1)/askedTogether, func(lot int) error {
		end := min((lot+1)*askedTogether, len(p.changes))
		for next := lot * askedTogether; next < end; next++ {
			allowed, err := countWritable(ctx, c, p.changes[next:end])
			if next += allowed; err != nil || next == end {
				return err
			}
			denied[next] = true
		}
		return nil
	})

	var kept []change
	for i, ch := range p.changes {
		if denied[i] {
			p.readOnly = append(p.readOnly, ch.path)
		} else {
			kept = append(kept, ch)
		}
	}
	p.changes = kept
	return err
}

// countWritable returns how many of the first files a user with rules may write.
//
// Users cannot read their rules, but a node names the first step of a transaction that they deny.
// The last step here is denied to all of them, so nothing is proposed. It can never hold either, so
// nothing is written for a user that has become an administrator.
func countWritable(ctx context.Context, c *client.Client, changes []change) (int, error) {
	t := new(client.Txn)
	for i := range changes {
		t.Del(changes[i].path, client.Missing)
	}
	_, err := c.Commit(ctx, t.Check(ctl.Users, math.MaxInt64))
	if step, ok := client.FailedStep(err); ok && errors.Is(err, client.ErrPermission) {
		return step, nil
	}
	return len(changes), err
}

// atOnce is how many requests forEach has open.
const atOnce = 16

// forEach calls do for 0 <= i < n, from several goroutines, until a call returns an error.
func forEach(n int, do func(i int) error) error {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var workers sync.WaitGroup
	for range min(n, atOnce) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && failure.Load() == nil; i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					failure.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	workers.Wait()

	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}
