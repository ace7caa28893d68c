package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
)

func statusVerb() verb {
	return verb{
		name: "status", args: "-d DIR", brief: "print the state of doozer-backup run",
		journal: true, json: true,
		help: `Prints the revision on disk, the lag behind the cluster, the oldest restorable
revision, and the last verification.

    $ doozer-backup status -d /var/lib/doozer

- Exit status 65: the backup is not running, is failing, exceeds -max-lag, or is
  partial.
`,
		setup: func(fs *flag.FlagSet) action {
			maxLag := duration(time.Minute)
			fs.Var(&maxLag, "max-lag", "the `time` that the backup may lag")
			partial := fs.Bool("partial", false, acceptPartialHelp)
			return func(_ context.Context, e *env, _ []string) error {
				h, err := readStatus(e.dir)
				if err != nil {
					return err
				}
				if err := e.printStatus(h); err != nil {
					return err
				}
				if trouble := h.FindTrouble(journal.Locked(e.dir), time.Duration(maxLag), time.Now()); trouble != nil {
					return fmt.Errorf("%w: %w", errUnwell, trouble)
				}
				if !*partial && writer.IsPartial(fsenv.OS{}, e.dir) {
					return fmt.Errorf("%w: %w", errUnwell, partialCopy(e.dir))
				}
				return nil
			}
		},
	}
}

// readStatus reads the status file of the journal in dir. Its errors explain the likely cause to the
// user.
func readStatus(dir string) (*status.Journal, error) {
	if dir == "" {
		return nil, usageError("which journal? (-d DIR)")
	}
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", errNoFolder, err)
	}

	h, err := status.Read(fsenv.OS{}, dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%s: the status file is %w: doozer-backup run is not running there, or has just started",
			dir, journal.ErrMissing)
	case errors.Is(err, status.ErrIncomplete):
		return nil, fmt.Errorf("%w: %s is not written yet: is the disk full?",
			errUnwell, filepath.Join(dir, status.FileName))
	}
	return h, err
}

func (e *env) printStatus(h *status.Journal) error {
	if e.json {
		return h.WriteJSON(e.out)
	}
	who := cmp.Or(strings.TrimSpace(h.Cluster+" "+h.ID), "not known yet")
	if h.Node != "" {
		who += ", by way of " + h.Node
	}

	fmt.Fprintf(e.out, "cluster    %s\n", cli.PrintableValue(who))
	if h.Journal != "" {
		fmt.Fprintf(e.out, "journal    %s, from which the node recovers; reported up to %d\n",
			cli.PrintableValue(h.Journal), h.Reported)
	}

	fmt.Fprintf(e.out, "durable    %d, as of %s\n", h.Durable, showTime(cmp.Or(h.LastContact, h.Updated)))
	if h.LastContact.IsZero() {
		fmt.Fprintf(e.out, "lag        %d revisions, %.1f s\n", h.LagRevs, h.LagSeconds)
	} else {
		fmt.Fprintf(e.out, "lag        %d revisions, %.1f s since the last contact\n",
			h.LagRevs, h.Updated.Sub(h.LastContact).Seconds())
	}
	fmt.Fprintf(e.out, "snapshot   %d, of %s\n", h.Snapshot, showTime(h.SnapshotTime))
	_, err := fmt.Fprintf(e.out, "gaps       %d, %d of them since it was started\n", h.JournalGaps, h.Gaps)
	if h.Verification != (proto.Verification{}) {
		fmt.Fprintf(e.out, "oldest     %d, of %s\n", h.Oldest, showTime(h.OldestTime))
		_, err = fmt.Fprintf(e.out, "verified   %s\n", status.VerifiedText(h.Verification))
	}
	return err
}

// errUnwell is the error of the verb status if the backup is not running, is failing, or lags.
var errUnwell = errors.New("not well")
