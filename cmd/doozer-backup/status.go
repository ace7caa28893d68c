package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/journal"
)

// stale is the age above which a status file belongs to a process that hangs. The tool writes one
// each second, or every five seconds while the cluster does not answer.
const stale = 15 * time.Second

func statusVerb() verb {
	return verb{
		name: "status", args: "-d DIR", brief: "print the state of doozer-backup run",
		journal: true, json: true,
		help: `Prints the revision up to which everything is on disk, and how far that is
behind the cluster.

    $ doozer-backup status -d /var/lib/doozer

- Exit status 65: the tool does not run, something fails, or it has been behind
  for longer than -max-lag.
`,
		setup: func(fs *flag.FlagSet) action {
			maxLag := duration(time.Minute)
			fs.Var(&maxLag, "max-lag", "the longest `time` to be behind the cluster")
			return func(_ context.Context, e *env, _ []string) error {
				h, err := readHealth(e.dir)
				if err != nil {
					return err
				}
				if err := e.printHealth(h); err != nil {
					return err
				}
				if trouble := h.findTrouble(journal.Locked(e.dir), time.Duration(maxLag), time.Now()); trouble != nil {
					return fmt.Errorf("%w: %w", errUnwell, trouble)
				}
				return nil
			}
		},
	}
}

func readHealth(dir string) (*health, error) {
	if dir == "" {
		return nil, usageError("which journal? (-d DIR)")
	}
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", errNoFolder, err)
	}

	path := filepath.Join(dir, statusName)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: a status is %w: doozer-backup run does not run there, or has just begun",
			dir, journal.ErrMissing)
	}
	if err != nil {
		return nil, err
	}

	h := new(health)
	if err := json.Unmarshal(b, h); err != nil { // a part of it, or nothing
		return nil, fmt.Errorf("%w: %s is not written yet: is the disk full?", errUnwell, path)
	}
	return h, nil
}

// findTrouble returns an error unless everything is fine. held is whether a process has locked the
// folder. It is also true if that is unknown, as for a user who cannot open the lock.
func (h *health) findTrouble(held bool, maxLag time.Duration, now time.Time) error {
	age := now.Sub(h.Updated)
	switch {
	case h.PID == 0 && held:
		return fmt.Errorf("it does not run, or has just begun: it ended at %s", showTime(h.Updated))
	case h.PID == 0:
		return fmt.Errorf("it does not run: it ended at %s", showTime(h.Updated))
	case !held:
		return fmt.Errorf("it does not run: its last sign of life was at %s", showTime(h.Updated))
	case age > stale:
		return fmt.Errorf("it hangs: its last sign of life was at %s", showTime(h.Updated))
	case len(h.Errors) > 0:
		return errors.New("failing: " + h.errorText())
	case h.Durable == 0:
		return errors.New("nothing is durable yet: the first snapshot is under way")
	case h.LagSeconds > maxLag.Seconds():
		return fmt.Errorf("it has been behind for %.0f s", h.LagSeconds)
	}
	return nil
}

func (e *env) printHealth(h *health) error {
	if e.json {
		return writeJSON(e.out, h)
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

	fmt.Fprintf(e.out, "durable    %d, as of %s\n", h.Durable, showTime(h.Updated))
	fmt.Fprintf(e.out, "lag        %d revisions, %.1f s\n", h.LagRevs, h.LagSeconds)
	fmt.Fprintf(e.out, "snapshot   %d, of %s\n", h.Snapshot, showTime(h.SnapshotTime))
	_, err := fmt.Fprintf(e.out, "gaps       %d, %d of them since it was started\n", h.JournalGaps, h.Gaps)
	return err
}

// errUnwell is the error of the verb status if the tool does not work as it should.
var errUnwell = errors.New("not well")
