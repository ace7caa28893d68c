package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/store"
)

func importVerb() verb {
	return verb{
		name: "import", args: "<dir|file.jsonl|-> <path>", min: 2, max: 2, tidies: true, formats: "json", durable: true,
		brief: "write a folder's files into the tree",
		help: `Writes the files of a folder below <path>, and prints how many. It also reads
JSON objects, one a line, from a file or from standard input (-), as export and
"doozer-backup export" print them. They have "path", which is taken as below
<path>, and "value" or "base64", and can have "ttl", a lifetime as in 10m. The
output of "consul kv export", "etcdctl get -w json" and ZooKeeper's
"zkSnapShotToolkit.sh -d" is read, too, and the nodes of a running ZooKeeper, as
zookeeper://10.0.0.5:2181 or zookeeper://10.0.0.5:2181/app. For keys that have
no equal, see https://github.com/ha/doozer/blob/main/doc/moving.md.

    $ doozer import conf.d /config
    3 files written, 0 there already, 0 skipped

- If any path, value or line is wrong, or a file exists with another value,
  nothing is written. Up to ten errors are printed.
- Files that exist with the same value are fine, so an interrupted import can be
  repeated. -f overwrites other values, and -n keeps them. Without -f no write
  of another client is overwritten, even if it comes during the import.
- Up to 128 files, of 1 MiB together, are written by one transaction: all or
  none. A larger import stops at the first error, and lists which files were
  written and which were not. The exit status is that of this error.
- Files of sessions that do not live in this cluster are left out.
- A symbolic link in the folder is an error, since it can lead out of the
  folder. The folder itself can be named by a link.
- Names consist of letters, digits and . - _ : @ % + and , without spaces.
`,
		setup: func(flags *flag.FlagSet) action {
			var p bulkWrite
			p.addFlags(flags)
			flags.StringVar(&p.dirValue, "dir-value", "", "if a directory has a value, write it to the file `name` in it")
			return func(ctx context.Context, inv *invocation, args []string) error {
				if err := p.collectFiles(ctx, inv, args[0], args[1]); err != nil {
					return err
				}
				if err := p.prepare(ctx, inv); err != nil {
					return err
				}
				p.leftOut.print(inv.errs)
				return p.writeFiles(ctx, inv)
			}
		},
		complete: func(c *completing, args []string, word string) []string {
			if len(args) == 1 {
				return c.completePath(word)
			}
			c.files = len(args) == 0
			return nil
		},
	}
}

// collectFiles reads all files that will be written below dir.
func (p *bulkWrite) collectFiles(ctx context.Context, inv *invocation, from, dir string) error {
	if err := checkPath(dir, true); err != nil {
		return err
	}
	p.dir = dir
	under := strings.TrimSuffix(dir, "/")
	var err error
	switch info, statErr := os.Stat(from); {
	case strings.HasPrefix(from, zooKeeperScheme):
		err = p.readZooKeeper(ctx, from, under)
	case from == "-":
		err = p.readLines(inv.readStdin(ctx), "standard input", under)
	case statErr != nil:
		err = statErr
	case info.IsDir():
		err = p.readFolder(ctx, from, under)
	default:
		err = p.readLines(openFile(ctx, from), from, under)
	}
	if err == nil {
		err = p.placeDirValues()
	}
	return nothingWritten(err)
}

func cpVerb() verb {
	return verb{
		name: "cp", args: "<from> <to>", min: 2, max: 2, atRev: true, tidies: true, formats: "json", durable: true,
		brief: "copy a file, or all below a directory",
		help: `Copies a file to the path <to>, or all files below a directory to below <to>.
Prints how many files were written. With -at or -r it copies an old state.

    $ doozer cp /config /config-old
    3 files written, 0 there already, 0 skipped
    $ doozer cp -at "yesterday 14:00" /config /config-yesterday
    3 files written, 0 there already, 0 skipped

- Existing files and failed writes are treated as by import.
- A copy of the root leaves out /ctl.
- Copies have the lifetimes of the files. In a copy of a directory, files of a
  session that lives, such as registered servers, belong to it, too.
`,
		setup: func(flags *flag.FlagSet) action {
			var p bulkWrite
			p.addFlags(flags)
			return func(ctx context.Context, inv *invocation, args []string) error {
				return p.copySubtree(ctx, inv, args[0], args[1])
			}
		},
		complete: func(c *completing, args []string, word string) []string {
			if len(args) > 1 {
				return nil
			}
			return c.completePath(word)
		},
	}
}

func (p *bulkWrite) copySubtree(ctx context.Context, inv *invocation, from, to string) error {
	if err := checkPath(to, true); err != nil {
		return err
	}
	p.dir = to
	t, err := inv.readSubtree(ctx, from)
	if err != nil {
		return err
	}
	t.leaveCtl()
	if err := inv.readLives(ctx, t); err != nil {
		return err
	}
	for _, f := range t.files {
		path, lives := to, t.lives[f.Path]
		if t.single {
			lives.session = "" // the copy of one value, such as an address, is to stay
		} else {
			path = dirPrefix(to) + t.relativePath(f.Path)[1:]
		}
		p.addFile(path, f.Path, f.Value, lives)
	}
	if err := p.prepare(ctx, inv); err != nil {
		return err
	}
	return p.writeFiles(ctx, inv)
}

// placeDirValues finds the files that are directories, too. Other stores allow that, Doozer does not. If the user has
// chosen a name with -dir-value, such a value becomes a file of that name in the directory. Otherwise it is an error.
// Directories without a value are dropped, because they exist as soon as there is a file in them.
func (p *bulkWrite) placeDirValues() error {
	hasFiles, marked := make(map[string]bool), make(map[string]bool)
	for _, f := range p.files {
		marked[f.path] = marked[f.path] || f.isDir
		if f.isDir && len(f.value) == 0 {
			continue
		}
		for d := f.path; d != ""; {
			if d = d[:strings.LastIndex(d, "/")]; hasFiles[d] {
				break // and those above it, too
			}
			hasFiles[d] = true
		}
	}
	var wrong problems
	var kept []plannedFile
	for _, f := range p.files {
		switch {
		case f.isDir && len(f.value) == 0:
			if !hasFiles[f.path] {
				p.leftOut.emptyDirs++
			}
			continue
		case !hasFiles[f.path] && !marked[f.path]:
		case p.dirValue == "":
			wrong.add(fmt.Errorf("%s: %s has a value, but is a directory, too (-dir-value NAME writes the value to a file in it): %w",
				f.from, dirPrefix(f.path), client.ErrNotDir))
		default:
			f.path = dirPrefix(f.path) + p.dirValue
		}
		kept = append(kept, f)
	}
	p.files = kept
	return wrong.err()
}

// leftOut counts what a source has and Doozer does not.
type leftOut struct{ session, flags, emptyDirs int }

// print says what is left out.
func (l leftOut) print(w io.Writer) {
	line := func(n int, format, one, many string) {
		if n > 0 {
			fmt.Fprintf(w, "doozer: left out, "+format+"\n", cli.Plural(n, one, many))
		}
	}
	line(l.session, "as they belong to sessions that do not live here: %s", "file", "files")
	line(l.flags, "as Doozer has none: the flags of %s", "key", "keys")
	line(l.emptyDirs, "as Doozer has no empty directories: %s", "directory", "directories")
}

// readFolder reads the files of a folder until ctx ends. The folder can be a link. The error lists everything that
// cannot be written.
func (p *bulkWrite) readFolder(ctx context.Context, folder, under string) error {
	folder, err := filepath.EvalSymlinks(folder)
	if err != nil {
		return err
	}
	var wrong problems
	err = filepath.WalkDir(folder, func(name string, d fs.DirEntry, err error) error {
		if err == nil {
			err = interruptionError(ctx)
		}
		if err != nil || d.IsDir() {
			return err
		}
		rel, err := filepath.Rel(folder, name)
		if err == nil {
			err = p.readFile(name, under+"/"+filepath.ToSlash(rel), d.Type())
		}
		wrong.add(err)
		return nil
	})
	if err != nil {
		return err
	}
	return wrong.err()
}

// readFile adds a regular file. Everything else, such as a link, is an error.
func (p *bulkWrite) readFile(name, path string, mode fs.FileMode) error {
	switch {
	case mode&fs.ModeSymlink != 0:
		return dataError(name + " is a symbolic link, and none is followed")
	case !mode.IsRegular():
		return dataError(name + " is neither a file nor a folder")
	}
	if err := checkPath(path, false); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	value, err := readValue(name)
	if err == nil {
		p.addFile(path, name, value, life{})
	}
	return err
}

// readValue reads a file that can be a value.
func readValue(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	value, err := io.ReadAll(io.LimitReader(f, store.LargestValue+1))
	if err == nil && len(value) > store.LargestValue {
		err = fmt.Errorf("%s: %w", name, client.ErrValueTooLarge)
	}
	return value, err
}
