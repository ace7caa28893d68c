package undo

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Source reads a cluster with the permissions of one user. Several goroutines can call RevOf and Files
// at once. The planner tells store.ErrTooLate, store.ErrNoEnt and rights.ErrDenied from other errors.
type Source interface {
	// RevOf returns the revision that a file had at revision at, or store.Missing, or store.Dir.
	RevOf(ctx context.Context, path string, at int64) (int64, error)

	// Files returns the files that matched a glob at revision at, without their TTLs and sessions.
	Files(ctx context.Context, glob string, at int64) (Tree, error)

	// ListsSessions reports whether the planner should list all sessions with one call of Files when it
	// needs many of them. Users with rules cannot list sessions, and have to ask for each by its name.
	ListsSessions(ctx context.Context) bool

	// LastChange returns the revision of the latest write or deletion at or below a path.
	LastChange(ctx context.Context, path string) (int64, error)

	// FirstKept returns a revision from which on the node has all changes in memory, so that a search
	// needs no journal.
	FirstKept(ctx context.Context) int64

	// Now returns the time of the cluster.
	Now(ctx context.Context) time.Time

	// History yields the changes that match a glob, from revision upTo down to revision from. Revision
	// upTo must have such a change. If the history ends earlier, the last result is store.ErrTooLate.
	History(ctx context.Context, glob string, from, upTo int64) iter.Seq2[Event, error]

	// Log returns a page of the changes of a root. Unlike History it also searches the journal.
	Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error)
}

// Event is a write or a deletion.
type Event struct {
	Path   string
	Rev    int64
	Fields []byte
	Del    bool
}

// isExpiry reports whether the cluster has deleted a file because its TTL or its session has ended.
func (ev Event) isExpiry() bool {
	return ev.Del && origin.TimeOf(ev.Fields) != 0 && origin.Of(ev.Fields).Author == ""
}

// timeOfCommand returns the time of the change, or zero for an expiry, which is not a command.
func (ev Event) timeOfCommand() time.Time {
	if ev.isExpiry() {
		return time.Time{}
	}
	return origin.Of(ev.Fields).Time
}

// ReadTree reads the files of a root at a revision. A missing root gives an empty tree.
func ReadTree(ctx context.Context, src Source, root string, at int64) (Tree, error) {
	glob := root
	if !IsGlob(root) {
		rev, err := src.RevOf(ctx, root, at)
		switch {
		case err != nil:
			return nil, err
		case rev == store.Missing:
			return Tree{}, nil
		case rev == store.Dir:
			glob = globBelow(root)
		}
	}

	t, err := src.Files(ctx, glob, at)
	if err != nil || ctl.Contains(root) {
		return t, err
	}
	maps.DeleteFunc(t, func(path string, _ File) bool { return ctl.Contains(path) })
	return t, readTTLsAndSessions(ctx, src, t, glob, at)
}

// readFile reads one file at a revision.
func readFile(ctx context.Context, src Source, path string, at int64) (File, error) {
	t, err := ReadTree(ctx, src, path, at)
	return t[path], err
}

// fewSessions is the largest number of sessions that are looked up one by one. For more, it is cheaper
// to list all sessions.
const fewSessions = 4 * atOnce

// readTTLsAndSessions fills in Lifetime and Session for the files of t, which were read with glob.
func readTTLsAndSessions(ctx context.Context, src Source, t Tree, glob string, at int64) error {
	claims := make(map[string][]string) // by session name: the files that the session owns, if it exists
	for path, f := range t {
		if strings.HasPrefix(path, store.OldLockDir+"/") {
			claims[string(f.Value)] = append(claims[string(f.Value)], path)
		}
	}

	// a path too long for ctl.Links has no TTL or session there
	if _, err := store.CompileGlob(ctl.Links + glob); err == nil {
		links, err := src.Files(ctx, ctl.Links+glob, at)
		if err != nil && !errors.Is(err, rights.ErrDenied) { // links that the user may not read count as missing
			return err
		}
		for name, link := range links {
			path, text := strings.TrimPrefix(name, ctl.Links), string(link.Value)
			f, exists := t[path]
			if lifetime, ok := ctl.ParseLifetime(text); ok && exists {
				f.Lifetime = lifetime
				f.ttlSetAt = origin.Of(link.Fields).Time.UnixMilli()
				t[path] = f
			} else if exists {
				f.ownedSince = link.Created
				t[path] = f
				claims[text] = append(claims[text], path)
			}
		}
	}

	names := slices.Collect(maps.Keys(claims))
	var living Tree
	if len(names) > fewSessions && src.ListsSessions(ctx) {
		living, _ = src.Files(ctx, ctl.Sessions+"/*", at) // after an error, ownsFiles looks up each session
	}
	var mu sync.Mutex // guards t
	return ForEach(len(names), func(i int) error {
		owns, err := ownsFiles(ctx, src, living, names[i], at)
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

// ownsFiles reports whether a session lives, or has ended and its files are about to be deleted. The
// name can be any text. living is an optional cache of the files in ctl.Sessions.
func ownsFiles(ctx context.Context, src Source, living Tree, name string, at int64) (bool, error) {
	if living[ctl.Sessions+"/"+name].Exists() {
		return true, nil
	}
	for _, dir := range []string{ctl.Sessions, ctl.Ended} {
		path := dir + "/" + name
		if strings.Contains(name, "/") || store.CheckPath(path) != nil {
			return false, nil
		}
		rev, err := src.RevOf(ctx, path, at)
		if rev > 0 || (err != nil && !errors.Is(err, rights.ErrDenied)) {
			return err == nil, err
		}
	}
	return false, nil
}

// atOnce is the number of concurrent calls in ForEach.
const atOnce = 16

// ForEach calls do for 0 <= i < n, from several goroutines, until a call returns an error.
func ForEach(n int, do func(i int) error) error {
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
