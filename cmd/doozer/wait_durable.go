package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// durableFiles match the files in which backups report the revision up to which everything is on disk.
const durableFiles = ctl.Backups + "/*"

// firstReportLimit is how long wait-durable waits without -t if no backup has reported. Its help states this time.
const firstReportLimit = 10 * time.Second

func waitDurableVerb() verb {
	return verb{
		name: "wait-durable", args: "<rev> [glob]", min: 1, max: 2, waits: true, formats: "json",
		brief: "wait until a change is on disk",
		help: `Waits until a backup has revision <rev>, and all before it, on disk. Prints the
file in which the backup reports that, and the revision that it reports.

    $ doozer wait-durable $(echo v | doozer set /precious -1)
    /ctl/backup/a 30585600016392

- "doozer-backup run -report" writes these files. The glob selects some of them;
  without it all count, ` + durableFiles + `.
- It also waits for a backup that has died. -t limits that.
- If no backup has reported, it waits for the first report: 10 seconds, or for
  the time of -t. A backup that was just started needs a moment.
- Exit status 22: no backup reports anything.
- After a restore, a revision of the old cluster counts as durable if it was
  saved. Exit status 4: it was lost.
`,
		run: waitDurable,
	}
}

func waitDurable(ctx context.Context, inv *invocation, args []string) error {
	want, err := parseRev(args[0])
	if err != nil {
		return err
	}
	glob := durableFiles
	if len(args) > 1 {
		glob = args[1]
	}
	id, _, err := inv.client.Get(ctx, ctl.ID, client.Local())
	if err != nil {
		return err
	}
	path, rev, err := inv.untilDurable(ctx, glob, *want)
	for errors.Is(err, client.ErrOtherCluster) && inv.isRestored(ctx, &id) { // the backup may have had that revision
		path, rev, err = inv.untilDurable(ctx, glob, *want)
	}
	if err != nil {
		return err
	}
	if inv.format == inJSON {
		return inv.printJSON(entry{Path: path, Rev: &rev})
	}
	_, err = fmt.Fprintln(inv.out, path, rev)
	return err
}

// isRestored reports whether the present cluster has the files of the one with that id. If so, it replaces id by that of the
// present one. The backups of any other cluster say nothing about the revision.
func (inv *invocation) isRestored(ctx context.Context, id *[]byte) bool {
	origin, _, err := inv.client.Get(ctx, ctl.Origin, client.Local())
	if err != nil || !bytes.HasPrefix(origin, append(slices.Clone(*id), ' ')) {
		return false
	}
	*id, _, err = inv.client.Get(ctx, ctl.ID, client.Local())
	return err == nil
}

// untilDurable waits until a backup has revision want, and returns the file that says so.
func (inv *invocation) untilDurable(ctx context.Context, glob string, want int64) (path string, rev int64, err error) {
	now, err := inv.presentRev(ctx)
	if err != nil {
		return "", 0, err
	}
	reported := false
	if now > 0 {
		if err := checkLost(ctx, inv.client, now, want); err != nil {
			return "", 0, err
		}
		path, rev, reported, err = durableAt(ctx, inv.client, glob, now, want)
		if err != nil || path != "" {
			return path, rev, err
		}
	}
	from := now + 1
	if !reported {
		if from, err = inv.awaitFirstReport(ctx, glob, from); err != nil {
			return "", 0, err
		}
	}
	return durableAfter(ctx, inv.client, glob, from, want)
}

// durableAt looks for a backup that has revision want as of revision at. reported is whether any backup has reported.
func durableAt(ctx context.Context, c *client.Client, glob string, at, want int64) (path string, rev int64, reported bool, err error) {
	for f, err := range c.Walk(ctx, glob, client.At(at)) {
		if err != nil {
			return "", 0, reported, err
		}
		reported = true
		if rev, ok := parseReport(f.Value, want); ok {
			return f.Path, rev, true, nil
		}
	}
	return "", 0, reported, nil
}

// awaitFirstReport returns the first revision, from a given one on, at which a backup reports.
func (inv *invocation) awaitFirstReport(ctx context.Context, glob string, from int64) (rev int64, err error) {
	if inv.limit == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, firstReportLimit)
		defer cancel()
	}
	ev, err := inv.client.Wait(ctx, glob, from)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errNoBackup(glob)
	}
	return ev.Rev, err
}

func errNoBackup(glob string) error {
	return fmt.Errorf("no backup reports to %s (doozer-backup help run): %w", glob, client.ErrNoEnt)
}

// durableAfter waits until a backup reports, at revision from or later, that it has revision want.
func durableAfter(ctx context.Context, c *client.Client, glob string, from, want int64) (path string, rev int64, err error) {
	w, err := c.Watch(ctx, glob, from)
	if err != nil {
		return "", 0, err
	}
	defer w.Close()
	for {
		ev, err := w.Next()
		if err != nil {
			return "", 0, err
		}
		if rev, ok := parseReport(ev.Value, want); ok {
			return ev.Path, rev, nil
		}
	}
}

// parseReport returns the revision that a backup reports, and whether it is at least want. Other text is no revision.
func parseReport(value []byte, want int64) (rev int64, ok bool) {
	rev, err := strconv.ParseInt(strings.TrimSpace(string(value)), 10, 64)
	return rev, err == nil && rev >= want
}

// bootRevs is the highest number of revisions that a restored cluster uses before it writes ctl.Origin. The original
// cluster ended much further below.
const bootRevs = 16

// lostError is a revision that is above what was saved of a cluster that died, and below where the one that was
// made from it begins.
type lostError int64

func (e lostError) Error() string {
	return fmt.Sprintf("too late: revision %d was lost with the cluster that this one was made from", int64(e))
}

func (e lostError) Unwrap() error { return client.ErrTooLate }

// checkLost is an error if, as of revision at, a revision is one of those that were lost.
func checkLost(ctx context.Context, c *client.Client, at, rev int64) error {
	origin, begun, err := c.Get(ctx, ctl.Origin, client.At(at))
	if err != nil {
		return err
	}
	if isLost(string(origin), begun, rev) {
		return lostError(rev)
	}
	return nil
}

// isLost reports whether a revision was lost. origin is the value of ctl.Origin, and begun its revision.
func isLost(origin string, begun, rev int64) bool {
	var id string
	var saved int64
	if n, _ := fmt.Sscan(origin, &id, &saved); n < 2 {
		return false // it was not restored
	}
	return rev > saved && rev < begun-bootRevs
}
