// This file has the code for nodes and clients of older releases.

package bulk

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// fitsOneTxn reports whether one transaction can write all of files. In a cluster of format 0, it
// applies the limits of older releases.
func fitsOneTxn(files []*plannedFile, format int) bool {
	size, names, steps, paths := 0, 0, 0, 0
	for _, f := range files {
		size += len(f.Value)
		names += strings.Count(f.Path, "/")
		paths += len(f.Path)
		steps++
		// Allow two more steps: one for the file's entry in ctl.Links, and one to check its session.
		if f.Session != "" || f.Lifetime > 0 || f.Expires {
			size += len(f.Session) + len("for 8784h0m0s")
			names += strings.Count(ctl.Links+f.Path+ctl.Sessions+"/", "/")
			paths += len(ctl.Links + f.Path + ctl.Sessions + f.Session)
			steps += 2
		}
	}
	return undo.Size{Steps: steps, Values: size, Names: names, Paths: paths}.Within(undo.LimitsOf(format))
}

// exportOmitsSessionFiles reports whether a JSON export of path omits session files. An export of the
// root omits them, because the import of release 98bc8ec3 does not support sessions.
func exportOmitsSessionFiles(path string) bool { return path == "/" }

// mayBeOldLock reports whether a file can be the lock of a client from 2011. Such a file has no entry in
// ctl.Links, and belongs to the session that its value names.
func mayBeOldLock(path string) bool { return strings.HasPrefix(path, store.OldLockDir+"/") }
