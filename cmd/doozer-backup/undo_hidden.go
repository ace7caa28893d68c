package main

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// A restricted user's backup lacks the files that the user may not read, and does not record which. The
// code here detects such hidden files, so that undo does not mistake them for new files and delete them.

// runningCluster is what checkSaved has to know about the cluster that undo changes.
type runningCluster struct {
	lineage.Cluster
	restored int64      // the revision of the cluster's latest restore, or 0
	source   ctl.Source // the cluster and revision from which it was restored

	users      []*rights.User
	hidesUsers bool // this client lacks permission to list the users
}

// hiddenFiles returns the present files that a saved tree lacks, although they existed at its revision.
// It ignores files that belong to a session.
func (c *runningCluster) hiddenFiles(saved *journal.Tree, is undo.Tree) (paths []string) {
	// Restoring an older state can revive a deleted file with its old creation revision, so the file may
	// not have existed when the tree was saved. Such a file counts as hidden only if a user's permissions
	// explain its absence.
	isRestored := saved.Head.Id != c.ID && (!c.Recovered || c.restored > saved.Head.Rev)
	mayBeRevived := isRestored && (c.source.Cluster != saved.Head.Id || c.source.Rev < saved.Head.Rev)
	mayBeHidden := func(string) bool { return true }
	if mayBeRevived {
		mayBeHidden = c.hiddenFromSaver(saved)
	}

	for path, f := range is {
		since := f.Rev
		if mayBeHidden(path) {
			since = cmp.Or(f.Created, f.Rev)
		}
		if _, isSaved := saved.Files[path]; !isSaved && since <= saved.Head.Rev && f.Session == "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// hiddenFromSaver returns a function that reports whether the client that made the backup may have
// lacked permission to read a file.
func (c *runningCluster) hiddenFromSaver(saved *journal.Tree) func(file string) bool {
	missesFile := func(u *rights.User) bool {
		for path := range saved.Files {
			if !mayRead(u, path) {
				return true
			}
		}
		return false
	}
	if widest, err := rights.Parse(ctl.GroupMark+"all", []byte("write /**")); err == nil && missesFile(widest) {
		// The backup has a file that even the widest rule does not make readable, so no restricted user
		// made the backup.
		return func(string) bool { return false }
	}
	if len(c.users) == 0 {
		return func(string) bool { return c.hidesUsers }
	}

	savers := slices.DeleteFunc(slices.Clone(c.users), func(u *rights.User) bool { return u.IsAdmin() || missesFile(u) })
	if len(savers) > 0 {
		return func(file string) bool {
			return slices.ContainsFunc(savers, func(u *rights.User) bool { return !mayRead(u, file) })
		}
	}

	// None of the current restricted users can have made the backup. So it was made with the read-only
	// secret, or by a user that no longer exists, as after the restore of a state without users. Assume
	// that the backup's client could read only the directories that appear in the backup.
	seen := map[string]bool{}
	for file := range saved.Files {
		for dir := path.Dir(file); !seen[dir]; dir = path.Dir(dir) {
			seen[dir] = true
		}
	}
	return func(file string) bool { return !seen[path.Dir(file)] }
}

func mayRead(u *rights.User, path string) bool {
	ok, _ := u.May(rights.Read, path)
	return ok
}

func readRunningCluster(ctx context.Context, c *client.Client) (cluster runningCluster, failure error) {
	get := func(path string) ([]byte, int64) {
		value, rev, err := c.Get(ctx, path)
		if failure == nil {
			failure = err
		}
		return value, rev
	}
	cluster.Cluster = lineage.Parse(get)
	cluster.source = ctl.Source{Cluster: cluster.From, Rev: cluster.FromRev}
	source, restored := get(ctl.Restored)
	if cluster.restored = restored; cluster.Recovered {
		cluster.source = ctl.ParseOrigin(source)
	}

	var err error
	cluster.users, err = readUsers(ctx, c)
	if cluster.hidesUsers = errors.Is(err, client.ErrPermission); cluster.hidesUsers {
		err = nil
	}
	return cluster, cmp.Or(failure, err)
}

// readUsers returns the users of a cluster, with the rules of their groups.
func readUsers(ctx context.Context, c *client.Client) (users []*rights.User, err error) {
	var files []store.File
	for f, err := range c.Walk(ctx, ctl.Users+"/*") {
		if err != nil {
			return nil, err
		}
		files = append(files, store.File{Path: f.Path, Value: f.Value, Rev: 1})
	}
	st, err := store.Restore(store.Config{}, 1, 1, slices.Values(files))
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if name := path.Base(f.Path); !rights.IsGroup(name) {
			users = append(users, rights.UserIn(st.View(), name))
		}
	}
	return users, nil
}
