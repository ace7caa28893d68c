// This file has what doozer does for the sake of earlier builds: of nodes, of doozer itself, and of
// other clients.

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// fitsOneTxn reports whether one transaction can write all of files. In a cluster of format 0, it
// keeps to what nodes of older releases know.
func fitsOneTxn(files []*plannedFile, format int) bool {
	size, names, steps, paths := 0, 0, 0, 0
	for _, f := range files {
		size += len(f.Value)
		names += strings.Count(f.Path, "/")
		paths += len(f.Path)
		steps++
		if f.Session != "" || f.Lifetime > 0 || f.Expires { // it has a link, and a session is checked
			size += len(f.Session) + len("for 8784h0m0s")
			names += strings.Count(ctl.Links+f.Path+ctl.Sessions+"/", "/")
			paths += len(ctl.Links + f.Path + ctl.Sessions + f.Session)
			steps += 2
		}
	}
	return undo.Size{Steps: steps, Values: size, Names: names, Paths: paths}.Within(undo.LimitsOf(format))
}

// getFileIfSupported is GetFile. A node of an older release does not know that request: then the
// file's revision is client.Missing, and there is no error.
func (inv *invocation) getFileIfSupported(ctx context.Context, path string) (client.File, error) {
	f, _, err := inv.client.GetFile(ctx, path, inv.readOptions()...)
	if errors.Is(err, client.ErrUnknownVerb) {
		return client.File{}, nil
	}
	return f, err
}

// needsNewerRelease returns an error that says so if err is from a node of an older release, which
// does not know the request. Otherwise it returns nil. what is the user's request.
func needsNewerRelease(what string, err error) error {
	if !errors.Is(err, client.ErrUnknownVerb) {
		return nil
	}
	return fmt.Errorf("%s: all nodes need a newer release for this, and the one that answers has an older one", what)
}

// reportsStoreSize reports whether a status has the size of the store. That of an older release
// does not.
func reportsStoreSize(s *client.Status) bool { return s.Bytes > 0 }

// exportOmitsSessionFiles reports whether the JSON lines of an export of a path leave out files
// that belong to sessions. Those of the root do, since an import of release 98bc8ec3 knows no
// sessions.
func exportOmitsSessionFiles(path string) bool { return path == "/" }

// mayBeOldLock reports whether a file can be the lock of a client from 2011. Such a file has no
// link, and belongs to the session that its value names.
func mayBeOldLock(path string) bool { return strings.HasPrefix(path, store.OldLockDir+"/") }
