package files

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
)

// durableFiles match the files in which backups report the revision up to which everything is on
// disk.
const durableFiles = ctl.Backups + "/*"

// firstReportLimit is how long wait-durable waits without -t if no backup has reported. Its help
// states this time.
const firstReportLimit = 10 * time.Second

// WaitDurableVerb is "doozer wait-durable".
var WaitDurableVerb = subcmd.Verb{
	Name: "wait-durable", Args: "<rev> [glob]", Min: 1, Max: 2, Waits: true, Formats: "json",
	Brief: "wait until a backup has a change",
	Help: `Waits until a backup has everything up to <rev> on disk. Prints the backup's
report file, and the revision in it.

    $ doozer wait-durable $(echo v | doozer set /precious -1)
    /ctl/backup/a 30585600016392

- "doozer-backup run -report" writes these files. The glob selects among them,
  and defaults to ` + durableFiles + `.
- Pass the revision of a write. "doozer rev" can print that of a node's pulse,
  which even a lossless recovery can drop.
- If the backup is dead, the wait lasts until -t.
- Exit status 22: no backup has reported within 10 s, or -t. 4: a recovery or
  restore lost the revision, or no record reaches back that far.
`,
	Run:      waitDurable,
	Complete: subcmd.ByPosition(subcmd.OneOf(), subcmd.TreePath),
}

func waitDurable(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	want, err := subcmd.ParseRev(args[0])
	if err != nil {
		return err
	}

	glob := subcmd.GlobOf(subcmd.ArgOr(args, 1, durableFiles))
	report, err := untilDurable(ctx, inv, glob, *want)
	if err != nil {
		return err
	}
	rev := parseReport(string(report.Value))
	return inv.PrintLine(entry{Path: report.Path, Rev: &rev}, "%s %d", report.Path, rev)
}

// untilDurable waits until a backup has saved the revision want, and returns the file in which the
// backup reports that. The wait continues in a cluster that was recovered or restored from this one. It
// fails in an unrelated cluster, whose backups say nothing about the revision.
func untilDurable(ctx context.Context, inv *subcmd.Invocation, glob string, want int64) (client.File, error) {
	var before lineage.Place
	var moved error // the error of the previous wait, whose cluster was replaced
	for {
		now, h, err := readHistory(ctx, inv)
		switch {
		case err != nil:
			return client.File{}, err
		case moved != nil && !h.Succeeds(before):
			return client.File{}, moved
		case h.FateOf(want) == lineage.Lost:
			return client.File{}, lostError(want)
		case h.FateOf(want) == lineage.Unknown:
			return client.File{}, fmt.Errorf("%w: revision %d may be lost: this cluster has no record of it",
				client.ErrTooLate, want)
		}

		report, err := awaitReport(ctx, inv, glob, now, want)
		if !errors.Is(err, client.ErrOtherCluster) {
			return report, err
		}
		before, moved = h.Place(now), err
	}
}

// readHistory returns the present revision, and what its tree says about earlier clusters.
func readHistory(ctx context.Context, inv *subcmd.Invocation) (now int64, h lineage.History, err error) {
	for {
		now, err = inv.PresentRev(ctx)
		if err != nil || now == 0 {
			return now, h, err
		}
		h, err = lineage.ReadHistory(lineage.HistoryFiles, func(path string) ([]byte, int64, error) {
			return inv.Client.Get(ctx, path, client.At(now))
		})
		if !errors.Is(err, client.ErrOtherCluster) {
			return now, h, err
		}
	}
}

// awaitReport waits until a backup reports revision want or later. now is the current revision. Unlike
// untilDurable, it fails if the cluster is replaced.
func awaitReport(
	ctx context.Context, inv *subcmd.Invocation, glob string, now, want int64,
) (report client.File, err error) {
	isEnough := func(value string) bool { return parseReport(value) >= want }

	reported := false
	if now > 0 {
		for f, err := range inv.Client.Walk(ctx, glob, client.At(now)) {
			if err != nil || isEnough(string(f.Value)) {
				return f, err
			}
			reported = true
		}
	}

	from := now + 1
	if !reported {
		if from, err = awaitFirstReport(ctx, inv, glob, from); err != nil {
			return report, err
		}
	}
	ev, err := subcmd.AwaitChange(ctx, inv.Client, glob, from, isEnough)
	return client.File{Path: ev.Path, Value: ev.Value}, err
}

// awaitFirstReport returns the first revision, from a given one on, at which a backup reports.
func awaitFirstReport(ctx context.Context, inv *subcmd.Invocation, glob string, from int64) (rev int64, err error) {
	if inv.Limit == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, firstReportLimit)
		defer cancel()
	}
	ev, err := inv.Client.Wait(ctx, glob, from)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no backup reports to %s (doozer-backup help run): %w", glob, client.ErrNoEnt)
	}
	return ev.Rev, err
}

// parseReport returns the revision that a backup reports. It returns math.MinInt64 for text that is not
// a number.
func parseReport(value string) int64 {
	rev, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil {
		return math.MinInt64
	}
	return rev
}

// lostError is the error for a revision that a recovery or restore has lost: it lies after the last
// saved revision of the old cluster, and before the first revision of the new one.
type lostError int64

func (e lostError) Error() string {
	return fmt.Sprintf("too late: revision %d was lost in a recovery or restore", int64(e))
}

func (e lostError) Unwrap() error { return client.ErrTooLate }
