package undocmd

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// TimeText returns a time so that a person notices a wrong zone or day: in the zone of this
// machine, in UTC, and as an age.
func TimeText(t, now time.Time) string {
	return fmt.Sprintf("%s (%s, %v ago)", t.In(now.Location()).Format("2006-01-02 15:04:05 MST"),
		t.UTC().Format(time.RFC3339), max(0, now.Sub(t).Round(time.Second)))
}

// These limits shorten the diff before a confirmation, since nobody reads thousands of differences.
const (
	maxDiffs     = store.MaxSteps // a larger plan shows only someDiffs diffs and a summary
	someDiffs    = 10
	maxDiffBytes = 256 << 10 // if the diffs are longer in total, a summary is shown
	maxListed    = 20        // the most paths that a message or a summary lists
)

// printDiffs prints how each file differs.
func printDiffs(w io.Writer, changes []undo.Change) error {
	for _, c := range changes {
		if _, err := io.WriteString(w, DiffText(c)); err != nil {
			return err
		}
	}
	return nil
}

// printOverview shows the changes that a command is about to make. Values can be secrets, so only a
// terminal gets them: any other writer is probably a log. created is the phrase for files that are missing
// now.
func printOverview(w io.Writer, changes []undo.Change, created string) {
	describe := DiffText
	if !cli.IsTerminal(w) {
		describe = func(c undo.Change) string { return nameChange(c, created) }
	}
	printShortened(w, changes, created, describe)
}

// nameChange returns a line that says what happens to a file, without its values.
func nameChange(c undo.Change, created string) string {
	what := "to change"
	switch {
	case !c.Is.Exists():
		what = created
	case !c.Want.Exists():
		what = "to delete"
	}
	return cli.PrintableText(what + ": " + c.Path + "\n")
}

// printShortened prints the description of each change, or a summary if they are too many or too long.
func printShortened(w io.Writer, changes []undo.Change, created string, describe func(undo.Change) string) {
	most := len(changes)
	if most > maxDiffs {
		most = someDiffs
	}
	var texts []string
	size := 0
	for _, c := range changes[:most] {
		text := describe(c)
		if size += len(text); size > maxDiffBytes {
			texts = texts[:min(len(texts), someDiffs)]
			break
		}
		texts = append(texts, text)
	}

	io.WriteString(w, strings.Join(texts, ""))
	switch len(texts) {
	case len(changes):
		return
	case 0:
		fmt.Fprintln(w, "The difference is too long: -dry-run prints all. In total:")
	default:
		fmt.Fprintf(w, "... and %s more: -dry-run prints all. In total:\n", filesText(len(changes)-len(texts)))
	}
	printSummary(w, changes, created)
}

// printSummary prints how many files are created, changed and deleted in each of the directories with
// the most changes.
func printSummary(w io.Writer, changes []undo.Change, created string) {
	// Each file is counted for the directory that undo.Change.Dir returns.
	type counts struct{ created, changed, deleted int }
	byDir := make(map[string]counts)
	for _, c := range changes {
		dir := c.Dir()
		n := byDir[dir]
		switch {
		case !c.Is.Exists():
			n.created++
		case !c.Want.Exists():
			n.deleted++
		default:
			n.changed++
		}
		byDir[dir] = n
	}

	dirs := slices.Sorted(maps.Keys(byDir))
	total := func(dir string) int { return byDir[dir].created + byDir[dir].changed + byDir[dir].deleted }
	slices.SortStableFunc(dirs, func(a, b string) int { return total(b) - total(a) })
	for _, dir := range dirs[:min(len(dirs), maxListed)] {
		n := byDir[dir]
		fmt.Fprintf(w, "    %s: %d %s, %d to change, %d to delete\n", dir, n.created, created, n.changed, n.deleted)
	}
	if len(dirs) > maxListed {
		fmt.Fprintf(w, "    and %s\n", cli.Plural(len(dirs)-maxListed, "other directory", "other directories"))
	}
}

// question returns what to ask before the changes are made.
func question(changes []undo.Change) string {
	deleted := countDeletions(changes)
	written := filesText(len(changes) - deleted)
	switch {
	case deleted == 0:
		return "Write " + written + "?"
	case deleted == len(changes):
		return "Delete " + filesText(deleted) + "?"
	case onlyMoveBack(changes):
		return "Move " + written + " back?"
	}
	return fmt.Sprintf("Write %s, and delete %d?", written, deleted)
}

// onlyMoveBack reports whether the changes are pairs, each of which takes a moved file back to its old path.
func onlyMoveBack(changes []undo.Change) bool {
	oldPaths := make(map[string]bool)
	for i := range changes {
		if c := &changes[i]; !c.Want.Exists() {
			oldPaths[c.Needs()] = true
		}
	}
	isOtherWrite := func(c undo.Change) bool { return c.Want.Exists() && !oldPaths[c.Path] }
	deleted := countDeletions(changes)
	return len(changes) == 2*deleted && !slices.ContainsFunc(changes, isOtherWrite)
}

func countDeletions(changes []undo.Change) (n int) {
	for i := range changes {
		if !changes[i].Want.Exists() {
			n++
		}
	}
	return n
}

// DiffText returns the unified diff from c.Is to c.Want, which is safe to print. For binary values it
// shows only the lengths.
func DiffText(c undo.Change) string {
	return cli.PrintableText(diffFiles(c.Path, c.Path, c.Is, c.Want))
}

// diffFiles returns the header and the hunks of the diff between two states of a file, as "diff -u"
// does.
func diffFiles(pathA, pathB string, a, b undo.File) string {
	names := fmt.Sprintf("--- %s, %s\n+++ %s, %s\n", pathA, stateName(a), pathB, stateName(b))
	is, was := a.Value, b.Value
	if !utf8.Valid(is) || !utf8.Valid(was) {
		return names + fmt.Sprintf("binary: %d bytes, then %d\n", len(is), len(was))
	}
	if !bytes.HasSuffix(is, []byte("\n")) && !bytes.HasSuffix(was, []byte("\n")) {
		is, was = endLine(is), endLine(was) // avoids "No newline at end of file" on both sides
	}
	return names + diffLines(is, was)
}

// endLine returns a copy of a text with a line feed, unless the text is empty.
func endLine(text []byte) []byte {
	if len(text) == 0 {
		return nil
	}
	return append(bytes.Clone(text), '\n')
}

func stateName(f undo.File) string {
	name := fmt.Sprint("revision ", f.Rev)
	switch f.Rev {
	case store.Missing:
		return "missing"
	case undo.Unwritten:
		name = "new"
	}
	if f.Lifetime > 0 {
		name += fmt.Sprint(", with a lifetime of ", f.Lifetime)
	}
	return name
}

func filesText(n int) string { return cli.Plural(n, "file", "files") }

// listText returns the first few of some paths.
func listText(paths []string, most int) string {
	if len(paths) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(paths[:most], ", "), len(paths)-most)
	}
	return strings.Join(paths, ", ")
}

// ListText joins paths for a message. It names at most maxListed of them, and counts the others.
func ListText(paths []string) string { return listText(paths, maxListed) }
