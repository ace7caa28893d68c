package undocmd

import (
	"bytes"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
)

// printPatch prints changes at or below a root in git's format, with names relative to the root.
// Unprintable characters are escaped only at a terminal.
func (cmd *Command) printPatch(root string, changes []undo.Change) error {
	// Deletions come first, because they can free a path for a new file or directory.
	deleted := filter(changes, func(c undo.Change) bool { return !c.Want.Exists() })
	var onlyTTL []string
	for _, c := range slices.Concat(deleted, filter(changes, func(c undo.Change) bool { return c.Want.Exists() })) {
		if c.Is.Exists() && c.Want.Exists() && bytes.Equal(c.Is.Value, c.Want.Value) {
			onlyTTL = append(onlyTTL, c.Path)
			continue
		}
		name := strings.TrimPrefix(undo.Rebase(c.Path, root, "/"), "/")
		if c.Path == root {
			name = path.Base(root)
		}
		text := patchText(name, c.Is, c.Want)
		if cmd.IsTerminal {
			text = cli.PrintableText(text)
		}
		if _, err := io.WriteString(cmd.Out, text); err != nil {
			return err
		}
	}
	if len(onlyTTL) > 0 {
		cmd.report("left out, as a patch has no TTLs: %s", listText(onlyTTL, maxListed))
	}
	return nil
}

// emptyBlob is git's hash of an empty file. The program patch needs it to recognize that a header
// without hunks creates or deletes an empty file.
const emptyBlob = "e69de29"

// patchText returns the patch that turns one state of a file into another.
func patchText(name string, a, b undo.File) string {
	text, from, to := fmt.Sprintf("diff --git a/%s b/%[1]s\n", name), "a/"+name, "b/"+name
	index := ""
	switch {
	case !a.Exists():
		text, from, index = text+"new file mode 100644\n", "/dev/null", "0000000.."+emptyBlob
	case !b.Exists():
		text, to, index = text+"deleted file mode 100644\n", "/dev/null", emptyBlob+"..0000000"
	}
	hunks := diffLines(a.Value, b.Value)
	if hunks == "" {
		return text + "index " + index + "\n"
	}
	return text + "--- " + from + "\n+++ " + to + "\n" + hunks
}

// diffLines returns the hunks of a unified diff, or "" for equal values.
func diffLines(a, b []byte) string {
	lines := diff.Diff("", a, "", b)
	if at := bytes.Index(lines, []byte("\n@@ ")); at >= 0 {
		return string(lines[at+1:])
	}
	return ""
}
