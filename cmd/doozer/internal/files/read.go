package files

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/servingtime"
	"github.com/ha/doozer/internal/text/etcdkey"
)

// GetVerb is "doozer get".
var GetVerb = subcmd.Verb{
	Name: "get", Args: "<path>", Min: 1, Max: 1, AtRev: true, AtNode: true, Formats: "json, raw",
	Brief: "print a file",
	Help: `Prints a line "<rev> <len>", then the value and a newline.

    $ doozer get /message
    17 13
    hello, world
    $ doozer get -at "yesterday 14:00" /message
    9 5
    hello

- -o raw prints the bare value. -o json prints "path", "rev" and "value", or
  "base64" if it is not UTF-8.
- Exit status 22: no such file. 21: it is a directory.
`,
	Run: printOneFile,
}

func printOneFile(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	value, rev, err := inv.Client.Get(ctx, args[0], inv.ReadOptions()...)
	if err != nil {
		return err
	}
	if rev == client.Missing {
		return fmt.Errorf("get %s: %w%s", args[0], client.ErrNoEnt, etcdKeyHint(ctx, inv, args[0]))
	}
	return printFile(inv, fmt.Sprint(rev), client.File{Path: args[0], Value: value, Rev: rev})
}

// etcdKeyHint returns a suffix for a "no such file" error if key exists in the etcd keyspace, or "". It
// uses Search instead of Get, because a node would log a forbidden Get as a refusal.
func etcdKeyHint(ctx context.Context, inv *subcmd.Invocation, key string) string {
	name := etcdkey.Encode(key)
	search := client.Search{Glob: etcdkey.Dir + "/*", From: name, To: name + "%", Limit: 1, NoValues: true}
	page, err := inv.Client.Search(ctx, search, client.Local())
	if err != nil || len(page.Files) == 0 {
		return ""
	}
	return "; etcd's key of that name is the file " + page.Files[0].Path
}

// StatVerb is "doozer stat".
var StatVerb = subcmd.Verb{
	Name: "stat", Args: "<path>", Min: 1, Max: 1, AtRev: true, AtNode: true, Formats: "json", TakesDir: true,
	Brief: "print a file's revision and length",
	Help: `Prints "<rev> <len>" for a file, or "d <entries>" for a directory.

    $ doozer stat /message
    17 13
    $ doozer stat /ctl
    d 3

- The remaining TTL goes to standard error.
- -o json adds the creation revision and write count, if known, and the TTL as
  "lifetime_ms" and "time_left_ms".
- Exit status 22: no such path.
`,
	Run: statPath,
}

func statPath(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	length, rev, err := inv.Client.Stat(ctx, args[0], inv.ReadOptions()...)
	if err != nil {
		return err
	}
	switch {
	case rev == client.Missing:
		return fmt.Errorf("stat %s: %w", args[0], client.ErrNoEnt)
	case rev == client.Dir:
		return inv.PrintLine(entry{Path: args[0], Dir: &length}, "d %d", length)
	}

	var lifetime servingtime.Lifetime
	if inv.Rev == nil { // a read of a past revision has no remaining TTL
		if lifetime.Left, lifetime.Whole, err = inv.Client.TimeLeft(ctx, args[0], inv.ReadOptions()...); err != nil {
			return err
		}
	}
	if inv.Format == subcmd.InJSON {
		return printFileStat(ctx, inv, args[0], rev, length, lifetime)
	}
	inv.Printf("%d %d\n", rev, length)
	return reportTimeLeft(inv, args[0], lifetime)
}

// reportTimeLeft prints a file's remaining TTL on standard error. Scripts parse standard output, so that
// has the same form with and without a TTL.
func reportTimeLeft(inv *subcmd.Invocation, path string, l servingtime.Lifetime) error {
	err := inv.Out.Flush()
	if l.Whole > 0 {
		inv.Report("%s has %v left of its TTL of %v", path, l.Left.Truncate(time.Second), l.Whole)
	}
	return err
}

// printFileStat prints a file as JSON. If the file has just been deleted, it prints only the revision
// and the length that the caller has read.
func printFileStat(
	ctx context.Context, inv *subcmd.Invocation, path string, rev int64, length int, l servingtime.Lifetime,
) error {
	e := entry{Path: path, Rev: &rev, Len: &length, LifetimeJSON: l.ToJSON()}
	f, _, err := inv.Client.GetFile(ctx, path, inv.ReadOptions()...)
	if err != nil {
		return err
	}
	if f.Rev != client.Missing {
		rev, length, e.Created, e.Writes = f.Rev, len(f.Value), f.Created, f.Writes
	}
	return inv.PrintJSON(e)
}

// FindVerb is "doozer find".
var FindVerb = subcmd.Verb{
	Name: "find", Args: "[glob]", Max: 1, AtRev: true, AtNode: true, Formats: "json",
	Brief: "print the paths of files",
	Help: `Prints the path of each file that matches the glob, or of every file, sorted
bytewise within each directory.

    $ doozer find '/config/**'
    /config/db/host
    /config/db/port

- In a glob, ? matches one character of a name, * any number, and ** also
  matches slashes. A path stands for itself and all files below it.
- On a terminal, /ctl appears only if you give a glob.
`,
	Run: findFiles,
}

func findFiles(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	files := inv.Client.WalkInfo(ctx, subcmd.GlobArg(args), inv.ReadOptions()...)
	return printWalk(inv, args, files, func(f client.FileInfo) string { return f.Path },
		func(f client.FileInfo) error { return printFound(inv, f) })
}

func printFound(inv *subcmd.Invocation, f client.FileInfo) error {
	return inv.PrintLine(entry{Path: f.Path, Rev: &f.Rev, Len: &f.Len}, "%s", f.Path)
}

// WalkVerb is "doozer walk".
var WalkVerb = subcmd.Verb{
	Name: "walk", Args: "[glob]", Max: 1, AtRev: true, AtNode: true, Formats: "json, raw",
	Brief: "print files",
	Help: `Prints a line "<path> <rev> <len>", then the value and a newline, for each file
that "doozer find" lists.

    $ doozer walk '/config/db/*'
    /config/db/host 21 9
    localhost
    /config/db/port 22 4
    5432

- -o json prints one object per line, as get does. -o raw concatenates the
  values.
`,
	Run: printFiles,
}

func printFiles(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	files := inv.Client.Walk(ctx, subcmd.GlobArg(args), inv.ReadOptions()...)
	return printWalk(inv, args, files, func(f client.File) string { return f.Path }, func(f client.File) error {
		return printFile(inv, fmt.Sprintf("%s %d", inv.Paint(subcmd.PathColor, f.Path), f.Rev), f)
	})
}

// hidesCtl reports whether a verb omits /ctl. It does so if the output is a terminal and the user gave
// no path or glob. A program that reads the output gets all files.
func hidesCtl(inv *subcmd.Invocation, args []string) bool { return len(args) == 0 && inv.Terminal }

// printWalk calls print for the files of a walk over the glob in args.
func printWalk[F any](
	inv *subcmd.Invocation, args []string, files iter.Seq2[F, error], pathOf func(F) string, print func(F) error,
) error {
	hides, hidden := hidesCtl(inv, args), 0
	for f, err := range files {
		if err != nil {
			return err
		}
		if hides && ctl.Contains(pathOf(f)) {
			hidden++
		} else if err := print(f); err != nil {
			return err
		}
	}

	return reportHidden(inv, hidden, "doozer "+inv.Verb.Name+" '/**'")
}

// reportHidden says how many of the cluster's own files were left out, after the output, and which
// command prints them.
func reportHidden(inv *subcmd.Invocation, files int, all string) error {
	if files == 0 {
		return nil
	}
	err := inv.Out.Flush()
	inv.Report("left out %s of the cluster itself, below %s (%s prints all)", subcmd.FilesText(files), ctl.Dir, all)
	return err
}

// TreeVerb is "doozer tree".
var TreeVerb = subcmd.Verb{
	Name: "tree", Args: "[path]", Max: 1, AtRev: true, AtNode: true, Formats: "json", TakesDir: true,
	Brief: "draw a directory tree",
	Help: `Draws everything below the path, or below the root.

    $ doozer tree /config
    /config
    ├── db
    │   ├── host
    │   └── port
    └── title

- On a terminal, /ctl appears only if you give a path.
- -o json prints the files as find does.
`,
	Run: drawTree,
}

func drawTree(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	t, err := inv.FindSubtree(ctx, subcmd.ArgOr(args, 0, "/"))
	if err != nil {
		return err
	}
	var files []client.FileInfo
	for f, err := range inv.Client.OneFile().WalkInfo(ctx, t.Glob(), t.At...) {
		if err != nil {
			return subcmd.NameRequest("tree "+t.Path, err)
		}
		files = append(files, f)
	}
	all := len(files)
	if hidesCtl(inv, args) {
		files = slices.DeleteFunc(files, func(f client.FileInfo) bool { return ctl.Contains(f.Path) })
	}

	if inv.Format == subcmd.InJSON {
		for _, f := range files {
			printFound(inv, f)
		}
	} else {
		drawSubtree(inv, t, files)
	}
	return reportHidden(inv, all-len(files), "doozer tree /")
}

// drawSubtree draws files as a tree, and prints how many there are.
func drawSubtree(inv *subcmd.Invocation, t *subcmd.Subtree, files []client.FileInfo) {
	dirs := 0
	if t.Single {
		inv.Printf("%s\n", t.Path)
	} else {
		inv.Printf("%s\n", inv.Paint(dirColor, t.Path))
		dirs = drawDirectory(inv, subcmd.DirPrefix(t.Path), "", files)
	}
	inv.Printf("\n%s, %s\n", cli.Plural(dirs, "directory", "directories"), subcmd.FilesText(len(files)))
}

// drawDirectory draws the entries of a directory, and returns how many directories it has drawn.
// files are all files below it, in order, so the files of one entry are neighbours.
func drawDirectory(inv *subcmd.Invocation, dir, indent string, files []client.FileInfo) (dirs int) {
	for len(files) > 0 {
		name, _, deeper := strings.Cut(files[0].Path[len(dir):], "/")
		n := 1
		for n < len(files) && strings.HasPrefix(files[n].Path, dir+name+"/") {
			n++
		}

		branch, more := "├── ", "│   "
		if n == len(files) {
			branch, more = "└── ", "    "
		}
		if deeper {
			inv.Printf("%s%s\n", indent+branch, inv.Paint(dirColor, name))
			dirs += 1 + drawDirectory(inv, dir+name+"/", indent+more, files[:n])
		} else {
			inv.Printf("%s%s\n", indent+branch, name)
		}
		files = files[n:]
	}
	return dirs
}

// GetdirVerb is "doozer getdir".
var GetdirVerb = subcmd.Verb{
	Name: "getdir", Args: "<dir>", Min: 1, Max: 1, AtRev: true, AtNode: true, Formats: "json", TakesDir: true,
	Brief: "print the names in a directory",
	Help: `Prints the names in a directory, sorted bytewise.

    $ doozer getdir /config/db
    host
    port

- Exit status 22: no such directory. 20: it is a file.
`,
	Run: listDirectory,
}

func listDirectory(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	for name, err := range inv.Client.Getdir(ctx, args[0], inv.ReadOptions()...) {
		if err != nil {
			return err
		}
		inv.PrintLine(map[string]string{"name": name, "path": subcmd.DirPrefix(args[0]) + name}, "%s", name)
	}
	return nil
}
