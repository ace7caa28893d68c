package files

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// endSession deletes the file of a session, and says when its locks pass on.
func endSession(ctx context.Context, inv *subcmd.Invocation, file string, rev int64) error {
	entries, err := readEntries(ctx, inv.Client, path.Base(file))
	if err != nil {
		return err
	}
	for range subcmd.Attempts { // the deletion fails if the session sets its lock-delay at that moment
		if err = inv.Writer().Del(ctx, file, rev); rev != client.Clobber || !errors.Is(err, client.ErrRevMismatch) {
			break
		}
	}
	inv.ReportLockWait(entries)

	// The cluster deletes the entries of a live session a moment after its end, and one write frees only so many
	// of an ended one. The next command of a script has to find all locks free.
	for _, entry := range entries {
		if err == nil && inv.Now && ctl.LockByName(entry) != "" {
			err = inv.Writer().Del(ctx, entry, client.Clobber)
		}
	}
	return err
}

// readEntries returns the files of a session in the queues of locks, as far as the user may read them. The link
// of such a file names the session, or has a TTL while its holder has time to stop.
func readEntries(ctx context.Context, c *client.Client, session string) (entries []string, _ error) {
	for link, err := range c.Walk(ctx, ctl.Links+"/**") {
		if err != nil {
			return nil, err
		}
		file, owner := ctl.Linked(link.Path), string(link.Value)
		isRevoked := ctl.SessionOfLink(owner) == "" && !ctl.IsStray(file, owner)
		if ctl.LockOf(file, session) != "" && (isRevoked || owner == session) {
			entries = append(entries, file)
		}
	}
	return entries, nil
}

// hasLeftLocks reports whether file is that of an ended session, whose locks the user can still see.
func hasLeftLocks(ctx context.Context, c *client.Client, file string) bool {
	if !store.IsSession(file) {
		return false
	}
	session := path.Base(file)
	for lock, err := range c.Walk(ctx, store.OldLockDir+"/**") {
		if err == nil && string(lock.Value) == session {
			return true
		}
	}
	entries, _ := readEntries(ctx, c, session) // after an error, no lock is known
	return entries != nil
}

// refuseSessionName returns an error if arg is no path, but the name of a session, as "doozer locks" prints it.
func refuseSessionName(ctx context.Context, inv *subcmd.Invocation, arg string) error {
	file := ctl.Sessions + "/" + arg
	if strings.Contains(arg, "/") || store.CheckPath(file) != nil {
		return nil
	}
	command := "doozer rm "
	if inv.Now {
		command += "-now "
	}
	if _, rev, err := inv.Client.Stat(ctx, file); err != nil || rev <= 0 && !(inv.Now && hasLeftLocks(ctx, inv.Client, file)) {
		return nil
	}
	return subcmd.ErrorLike(client.ErrBadPath, "%s is a session, and not a path; to end it: %s%s", arg, command, file)
}
