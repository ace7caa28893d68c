package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// durableFiles match the files in which backups report the revision up to which everything is on
// disk.
const durableFiles = ctl.Backups + "/*"

// firstReportLimit is how long wait-durable waits without -t if no backup has reported. Its help
// states this time.
const firstReportLimit = 10 * time.Second

var waitDurableVerb = verb{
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
	run:      waitDurable,
	complete: byPosition(oneOf(), treePath),
}

func waitDurable(ctx context.Context, inv *invocation, args []string) error {
	want, err := parseRev(args[0])
	if err != nil {
		return err
	}

	glob := argOr(args, 1, durableFiles)
	id, _, err := inv.client.Get(ctx, ctl.ID, client.Local())
	if err != nil {
		return err
	}

	report, err := inv.untilDurable(ctx, glob, *want)
	for errors.Is(err, client.ErrOtherCluster) && inv.isRestored(ctx, &id) { // the backup may have had that revision
		report, err = inv.untilDurable(ctx, glob, *want)
	}

	if err != nil {
		return err
	}
	rev := parseReport(string(report.Value))
	return inv.printLine(entry{Path: report.Path, Rev: &rev}, "%s %d", report.Path, rev)
}

// isRestored reports whether the present cluster has the files of the one with that id. If so, it
// replaces id by that of the present one. The backups of any other cluster say nothing about the
// revision.
func (inv *invocation) isRestored(ctx context.Context, id *[]byte) bool {
	for _, path := range originFiles {
		origin, _, err := inv.client.Get(ctx, path, client.Local())
		if err != nil || !strings.HasPrefix(string(origin), string(*id)+" ") {
			continue
		}
		*id, _, err = inv.client.Get(ctx, ctl.ID, client.Local())
		return err == nil
	}
	return false
}

// originFiles name earlier clusters, each with its last revision that was saved. The first start
// from a restored journal is a recovery, which replaces Origin. Restored still names the restore.
var originFiles = []string{ctl.Origin, ctl.Restored}

// untilDurable waits until a backup has revision want, and returns the file that says so.
func (inv *invocation) untilDurable(ctx context.Context, glob string, want int64) (report client.File, err error) {
	now, err := inv.presentRev(ctx)
	if err != nil {
		return report, err
	}
	isEnough := func(value string) bool { return parseReport(value) >= want }

	reported := false
	if now > 0 {
		for _, path := range originFiles {
			origin, begun, err := inv.client.Get(ctx, path, client.At(now))
			if path == ctl.Restored && errors.Is(err, client.ErrPermission) {
				continue // nodes of older releases hide it from users
			}
			if err != nil {
				return report, err
			}
			if isLost(string(origin), begun, want) {
				return report, lostError(want)
			}
		}
		for f, err := range inv.client.Walk(ctx, glob, client.At(now)) {
			if err != nil || isEnough(string(f.Value)) {
				return f, err
			}
			reported = true
		}
	}

	from := now + 1
	if !reported {
		if from, err = inv.awaitFirstReport(ctx, glob, from); err != nil {
			return report, err
		}
	}
	ev, err := inv.awaitChange(ctx, glob, from, isEnough)
	return client.File{Path: ev.Path, Value: ev.Value}, err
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
		err = fmt.Errorf("no backup reports to %s (doozer-backup help run): %w", glob, client.ErrNoEnt)
	}
	return ev.Rev, err
}

// parseReport returns the revision that a backup reports. Other text is below every revision.
func parseReport(value string) int64 {
	rev, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil {
		return math.MinInt64
	}
	return rev
}

// bootRevs is the highest number of revisions that a restored cluster uses before it writes
// ctl.Origin. The original cluster ended much further below.
const bootRevs = 16

// lostError is the error for a revision that is above what was saved of a cluster that died, and
// below where the one that was made from it begins.
type lostError int64

func (e lostError) Error() string {
	return fmt.Sprintf("too late: revision %d was lost with the cluster that this one was made from", int64(e))
}

func (e lostError) Unwrap() error { return client.ErrTooLate }

// isLost reports whether a revision was lost. origin is the value of ctl.Origin, and begun its
// revision.
func isLost(origin string, begun, rev int64) bool {
	var id string
	var saved int64
	if n, _ := fmt.Sscan(origin, &id, &saved); n < 2 {
		return false // it was not restored
	}
	return rev > saved && rev < begun-bootRevs
}
