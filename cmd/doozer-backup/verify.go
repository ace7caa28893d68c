package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
)

func verifyVerb() verb {
	return verb{
		name: "verify", args: "-d DIR|SNAP...", most: -1,
		brief:   "check a journal or snapshots",
		journal: true,
		help: `Reads a whole journal, or snapshots, and prints what is damaged or missing. In a
journal it also checks each snapshot against the previous one and its changes.

    $ doozer-backup verify -d /var/lib/doozer
    note: changes after revision 812, up to 17200, are missing
    2 segments, 2 snapshots, 73400320 bytes: 0 damaged or missing, 1 note

- A "note" is harmless: the changes are a recorded gap, are in another file, or
  may still be written.
- Exit status 65: damage was found, or the copy is partial. A running backup
  repairs damage in its newest tree.
`,
		setup: func(fs *flag.FlagSet) action {
			var t findings
			fs.BoolVar(&t.acceptsPartial, "partial", false, acceptPartialHelp)
			return func(ctx context.Context, e *env, args []string) error {
				args = e.moveSnapshotToArgs(args)
				if e.dir == "" {
					return t.verifySnapshots(ctx, e, args)
				}
				if err := noArgs(args); err != nil {
					return err
				}
				return t.verifyJournal(ctx, e)
			}
		},
	}
}

// partialCopy returns the error for a snapshot or a backup that was saved without all permissions.
func partialCopy(path string) error {
	return fmt.Errorf("%s is partial: it lacks the files that its login could not read (-partial accepts that)", path)
}

// findings counts the damage (harms) and the harmless irregularities (notes) that verify has found.
type findings struct {
	harms, notes   int
	acceptsPartial bool // a partial copy is a note
}

func (t *findings) printFinding(e *env, err error, harmless bool) {
	word := "damage"
	if harmless {
		word = "note"
		t.notes++
	} else {
		t.harms++
	}
	e.bar.clear()
	fmt.Fprintf(e.out, "%s: %s\n", word, cli.PrintableText(err.Error()))
	e.out.Flush() // e.out keeps a write error, so the final Flush reports it
}

// printTotals prints how much was found, and returns errDamaged if there is damage.
func (t *findings) printTotals(e *env, what string) error {
	fmt.Fprintf(e.out, "%s: %d damaged or missing, %s\n", what, t.harms, cli.Plural(t.notes, "note", "notes"))
	if t.harms > 0 {
		return errDamaged
	}
	return nil
}

func (t *findings) verifyJournal(ctx context.Context, e *env) error {
	a, err := e.openArchive()
	if err != nil {
		return err
	}

	bar := e.startProgress("verifying", a.Bytes())
	defer bar.done()
	for f, err := range a.Verify(bar.journalProgress(ctx)) {
		if err != nil {
			return err
		}
		t.printFinding(e, f.Err, f.Harmless)
	}

	bar.done()
	if t.harms > 0 && journal.InUse(e.dir) {
		// Ask the running writer to verify and repair the journal now. If the request fails, as without
		// write permission, the writer's next regular check finds the damage.
		_ = writer.RequestScrub(fsenv.OS{}, e.dir)
	}
	if writer.IsPartial(fsenv.OS{}, e.dir) {
		t.printFinding(e, partialCopy(e.dir), t.acceptsPartial)
	}

	var whose string
	switch id, err := journal.ReadID(e.dir); {
	case err == nil:
		whose = "journal " + id + ": "
	case !errors.Is(err, journal.ErrNoID):
		t.printFinding(e, err, false)
	}
	return t.printTotals(e, whose+fmt.Sprintf("%s, %s, %d bytes", cli.Plural(len(a.Segments), "segment", "segments"),
		cli.Plural(len(a.Snapshots), "snapshot", "snapshots"), a.Bytes()))
}

func (t *findings) verifySnapshots(ctx context.Context, e *env, paths []string) error {
	if len(paths) == 0 {
		return usageError("which journal (-d DIR), or which snapshots?")
	}
	var size int64
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		size += info.Size()
		if info.Mode().IsRegular() { // a pipe can be opened only once
			fsenv.DropCache(fsenv.OS{}, path)
		}
	}

	bar := e.startProgress("verifying", size)
	defer bar.done()
	// others collects the errors for files that are not Doozer snapshots, such as tar archives. They do
	// not count as damage.
	var others error
	n := 0
	for _, path := range paths {
		noteHead := func(h *journal.Head) {
			if h.Partial {
				t.printFinding(e, partialCopy(path), t.acceptsPartial)
			}
		}
		for _, err := range readSnapshot(path, bar.journalProgress(ctx), noteHead) {
			switch {
			case err == nil:
				n++
			case errors.As(err, new(*journal.FormatError)):
				others = errors.Join(others, err)
			case isDamage(err), errors.Is(err, journal.ErrNotJournal):
				t.printFinding(e, err, false)
			default:
				return err
			}
		}
	}
	bar.done()
	if others != nil {
		return others
	}
	return t.printTotals(e, fmt.Sprintf("%s, %s, %d bytes", cli.Plural(len(paths), "snapshot", "snapshots"),
		cli.Plural(n, "file", "files"), size))
}
