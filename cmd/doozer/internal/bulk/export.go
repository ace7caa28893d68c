package bulk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/localfile"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/undo"
)

// ExportVerb is "doozer export".
var ExportVerb = subcmd.Verb{
	Name: "export", Args: "<path> <dir|file.jsonl|->", Min: 2, Max: 2, TakesDir: true,
	AtRev: true, AtNode: true, CleansUpOnSignal: true, SavesTree: true,
	Force: "overwrite existing files",
	Brief: "save to a local directory, or as JSON",
	Help: `Saves a file or directory to a local directory. To a .jsonl file or standard
output (-), export writes one JSON object per line.

    $ doozer export /config conf.d
    3 files at revision 24
    $ doozer export /config/db -
    {"path":"/host","rev":21,"value":"localhost"}

- Fields: "path", "rev", and "value", or "base64" if it is not UTF-8. A TTL
  appears in "event", as in "set for 10m0s". Session files have "session".
- Paths are relative to <path>, so import with the same <path> restores the
  files.
- /ctl is exported only if <path> is in /ctl. An export of /, or to a directory,
  omits session files.
- -exclude leaves files out, as in "doozer cp". The export records each glob, in
  a line with "exclude" or in the file .doozer=exclude. So an import of it, or
  of a subdirectory, spares those files, even with -delete. That file is at the
  top of the export, so a copy of a subdirectory lacks the record.
- Without -f the target must be new or an empty directory. A file named "." or
  ".." cannot be saved in a directory, and nothing is written then.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var mode cli.FileMode
		flags.Var(&mode, "mode", cli.FileModeHelp)
		var exclude excluder
		exclude.addFlag(flags)
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			return exportFiles(ctx, inv, args[0], args[1], mode, &exclude)
		}
	},
	Complete: subcmd.ByPosition(subcmd.TreePath, subcmd.LocalFile),
}

func exportFiles(ctx context.Context, inv *subcmd.Invocation, from, to string, mode cli.FileMode, exclude *excluder) error {
	if err := checkTarget(to, inv.Force); err != nil {
		return err
	}
	t, err := readToCopy(ctx, inv, from)
	if err != nil {
		return err
	}
	if t.Single {
		t.Path = cmp.Or(t.Path[:strings.LastIndexByte(t.Path, '/')], "/")
	}
	if err := exclude.bindPaths(t.Path, t.Path); err != nil {
		return err
	}
	maps.DeleteFunc(t.files, func(path string, _ undo.File) bool { return exclude.excludes(path) })
	t.exclusions = exclude.toRecord(t.Path)
	exclude.reportUnmatched(inv)

	folder := to != "-" && !isLines(to)
	// A local directory cannot record a file's session. An export of the root is for another cluster, where
	// these sessions do not exist.
	if folder || from == "/" {
		all := len(t.files)
		maps.DeleteFunc(t.files, func(_ string, f undo.File) bool { return f.Session != "" })
		if n := all - len(t.files); n > 0 {
			inv.Report("left out, as they belong to sessions: %s", subcmd.FilesText(n))
		}
	}
	limited := 0
	for _, f := range t.files {
		if f.Lifetime > 0 {
			limited++
		}
	}
	if folder && limited > 0 {
		inv.Report("a directory does not keep the TTL of %s: a .jsonl file does", subcmd.FilesText(limited))
	}

	switch {
	case to == "-":
		return t.writeLines(cli.JSONOutput(inv.Out, inv.Terminal))
	case folder:
		err = t.writeFolder(ctx, to, mode)
	default:
		err = t.writeLinesFile(to, mode)
	}
	if err != nil {
		return err
	}
	return inv.Printf("%s at revision %d\n", subcmd.FilesText(len(t.files)), t.Rev)
}

// writeLinesFile replaces a file as a whole. If the name is a link, it replaces the link's target.
func (t *sourceTree) writeLinesFile(name string, mode cli.FileMode) error {
	var text bytes.Buffer
	if err := t.writeLines(&text); err != nil {
		return err
	}
	name, err := localfile.ResolveLinks(name)
	if err != nil {
		return err
	}
	return localfile.Replace(name, mode, text.Bytes(), nil)
}

func isLines(name string) bool { return strings.HasSuffix(name, ".jsonl") }

// checkTarget returns an error, before any work is done, if the target exists and force is false. An
// export to a directory accepts an empty one.
func checkTarget(to string, force bool) error {
	if to == "-" || force {
		return nil
	}
	var err error
	if isLines(to) {
		_, err = os.Lstat(to)
	} else {
		var names []os.DirEntry
		if names, err = os.ReadDir(to); err == nil && len(names) == 0 {
			return nil
		}
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		return subcmd.UsageError(to + " already exists: -f overwrites it")
	}
	return err
}

// exportedFile is one line of a JSON export.
type exportedFile struct {
	Path    string `json:"path"`
	Rev     int64  `json:"rev"`
	Event   string `json:"event,omitempty"`   // carries the TTL, as in "set for 10m0s"
	Session string `json:"session,omitempty"` // the session that owns the file
	jsonlines.Body
}

// writeExclusions writes a line of JSON for each exclusion.
func (t *sourceTree) writeExclusions(w io.Writer) error {
	enc := jsonlines.NewEncoder(w)
	for _, x := range t.exclusions {
		if err := enc.Encode(x); err != nil {
			return err
		}
	}
	return nil
}

// writeLines writes the export as JSON lines. The exclusions come first, so a truncated export has them.
func (t *sourceTree) writeLines(w io.Writer) error {
	if err := t.writeExclusions(w); err != nil {
		return err
	}
	enc := jsonlines.NewEncoder(w)
	for _, name := range t.sortedPaths() {
		f := t.files[name]
		e := exportedFile{Path: t.relativePath(name), Rev: f.Rev, Body: jsonlines.NewBody(f.Value), Session: f.Session}
		if f.Lifetime > 0 {
			e.Event = jsonlines.SetFor(f.Lifetime)
		}
		if err := enc.Encode(e); err != nil {
			return err
		}
	}
	return nil
}

// writeFolder writes the files into a local directory. Neither file names nor symbolic links can make it
// write outside that directory.
func (t *sourceTree) writeFolder(ctx context.Context, folder string, mode cli.FileMode) error {
	names := t.sortedPaths()
	for _, name := range names {
		if p := t.relativePath(name); path.Clean(p) != p {
			return subcmd.ErrorLike(client.ErrBadPath, "nothing was written: %s: a local file cannot have that name; export to a .jsonl file", name)
		}
	}

	if err := os.MkdirAll(folder, mode.OfFolder()); err != nil {
		return err
	}
	root, err := os.OpenRoot(folder)
	if err != nil {
		return err
	}
	defer root.Close()

	if err := t.writeExcludeFile(root, mode); err != nil {
		return nothingWritten(err)
	}
	for i, name := range names {
		err := subcmd.InterruptionError(ctx)
		if err == nil {
			err = writeIn(root, t.relativePath(name)[1:], mode, t.files[name].Value)
		}
		if err != nil {
			return fmt.Errorf("only %d of %s were written: %w", i, subcmd.FilesText(len(t.files)), err)
		}
	}
	if len(t.exclusions) == 0 && !t.Single { // the directory now has the files that an earlier export has excluded
		if err := root.Remove(excludeFile); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// writeExcludeFile records the exclusions in a local directory, if there are any. They replace an earlier
// record, but the export of a single file adds to it.
func (t *sourceTree) writeExcludeFile(root *os.Root, mode cli.FileMode) error {
	var text bytes.Buffer
	if err := t.writeExclusions(&text); err != nil || text.Len() == 0 {
		return err
	}
	if old, err := root.Stat(excludeFile); t.Single && err == nil && old.Mode().IsRegular() {
		earlier, err := root.ReadFile(excludeFile)
		if err != nil || bytes.Contains(earlier, text.Bytes()) {
			return err
		}
		text.Write(earlier)
	}
	return writeIn(root, excludeFile, mode, text.Bytes())
}

// writeIn writes a file. It does not open an existing file that is not regular, such as a pipe:
// that could block.
func writeIn(root *os.Root, name string, mode cli.FileMode, value []byte) error {
	name = filepath.FromSlash(name)
	old, err := root.Stat(name)
	if err == nil && !old.Mode().IsRegular() {
		return localfile.NotRegular(filepath.Join(root.Name(), name))
	}
	if err := root.MkdirAll(filepath.Dir(name), mode.OfFolder()); err != nil {
		return err
	}

	if err := root.WriteFile(name, value, cli.OwnerOnly); err != nil {
		return err
	}
	if mode.Asked != 0 {
		return root.Chmod(name, mode.Asked)
	}
	return nil
}
