package main

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/served"
	"github.com/ha/doozer/internal/text/etcdkey"
)

var getVerb = verb{
	name: "get", args: "<path>", min: 1, max: 1, atRev: true, atNode: true, formats: "json, raw",
	brief: "print a file",
	help: `Prints a line "<rev> <len>", then the value and a newline.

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
	run: printOneFile,
}

func printOneFile(ctx context.Context, inv *invocation, args []string) error {
	value, rev, err := inv.client.Get(ctx, args[0], inv.readOptions()...)
	if err != nil {
		return err
	}
	if rev == client.Missing {
		return fmt.Errorf("get %s: %w%s", args[0], client.ErrNoEnt, inv.etcdKeyHint(ctx, args[0]))
	}
	return inv.printFile(fmt.Sprint(rev), client.File{Path: args[0], Value: value, Rev: rev})
}

// etcdKeyHint returns the end of an error about a path that is a key of etcd's clients, or "". It
// searches, because a node logs the refused read of a hidden file.
func (inv *invocation) etcdKeyHint(ctx context.Context, key string) string {
	name := etcdkey.Encode(key)
	search := client.Search{Glob: etcdkey.Dir + "/*", From: name, To: name + "%", Limit: 1, NoValues: true}
	page, err := inv.client.Search(ctx, search, client.Local())
	if err != nil || len(page.Files) == 0 {
		return ""
	}
	return "; etcd's key of that name is the file " + page.Files[0].Path
}

var statVerb = verb{
	name: "stat", args: "<path>", min: 1, max: 1, atRev: true, atNode: true, formats: "json",
	brief: "print a file's revision and length",
	help: `Prints "<rev> <len>" for a file, or "d <entries>" for a directory.

    $ doozer stat /message
    17 13
    $ doozer stat /ctl
    d 3

- The remaining TTL goes to standard error.
- -o json adds the creation revision and write count, if known, and the TTL as
  "lifetime_ms" and "time_left_ms".
- Exit status 22: no such path.
`,
	run: statPath,
}

func statPath(ctx context.Context, inv *invocation, args []string) error {
	length, rev, err := inv.client.Stat(ctx, args[0], inv.readOptions()...)
	if err != nil {
		return err
	}
	switch {
	case rev == client.Missing:
		return fmt.Errorf("stat %s: %w", args[0], client.ErrNoEnt)
	case rev == client.Dir:
		return inv.printLine(entry{Path: args[0], Dir: &length}, "d %d", length)
	}

	var lifetime served.Lifetime
	if inv.rev == nil { // the past has no time left
		if lifetime.Left, lifetime.Whole, err = inv.client.TimeLeft(ctx, args[0], inv.readOptions()...); err != nil {
			return err
		}
	}
	if inv.format == inJSON {
		return inv.printFileStat(ctx, args[0], rev, length, lifetime)
	}
	inv.printf("%d %d\n", rev, length)
	return inv.reportTimeLeft(args[0], lifetime)
}

// reportTimeLeft says how much of a lifetime is left, after the output. Scripts parse that output,
// so it is the same for all files.
func (inv *invocation) reportTimeLeft(path string, l served.Lifetime) error {
	err := inv.out.Flush()
	if l.Whole > 0 {
		inv.report("%s has %v left of its lifetime of %v", path, l.Left.Truncate(time.Second), l.Whole)
	}
	return err
}

// printFileStat prints a file as JSON. If the node has an older release, or the file has just been
// deleted, it prints only the revision and the length that the caller has read.
func (inv *invocation) printFileStat(ctx context.Context, path string, rev int64, length int, l served.Lifetime) error {
	e := entry{Path: path, Rev: &rev, Len: &length, LifetimeJSON: l.ToJSON()}
	f, err := inv.getFileIfSupported(ctx, path)
	if err != nil {
		return err
	}
	if f.Rev != client.Missing {
		rev, length, e.Created, e.Writes = f.Rev, len(f.Value), f.Created, f.Writes
	}
	return inv.printJSON(e)
}

var findVerb = verb{
	name: "find", args: "[glob]", max: 1, atRev: true, atNode: true, formats: "json",
	brief: "print the paths of files",
	help: `Prints the path of each file that matches the glob, or of every file, sorted
bytewise within each directory.

    $ doozer find '/config/**'
    /config/db/host
    /config/db/port

- In a glob, ? matches one character of a name, * any number, and ** also
  matches slashes.
- On a terminal, /ctl appears only if you give a glob.
`,
	run: findFiles,
}

func findFiles(ctx context.Context, inv *invocation, args []string) error {
	files := inv.client.WalkInfo(ctx, globArg(args), inv.readOptions()...)
	return printWalk(ctx, inv, args, files, func(f client.FileInfo) string { return f.Path }, inv.printFound)
}

func (inv *invocation) printFound(f client.FileInfo) error {
	return inv.printLine(entry{Path: f.Path, Rev: &f.Rev, Len: &f.Len}, "%s", f.Path)
}

var walkVerb = verb{
	name: "walk", args: "[glob]", max: 1, atRev: true, atNode: true, formats: "json, raw",
	brief: "print files",
	help: `Prints a line "<path> <rev> <len>", then the value and a newline, for each file
that "doozer find" lists.

    $ doozer walk '/config/db/*'
    /config/db/host 21 9
    localhost
    /config/db/port 22 4
    5432

- -o json prints one object per line, as get does. -o raw concatenates the
  values.
`,
	run: printFiles,
}

func printFiles(ctx context.Context, inv *invocation, args []string) error {
	files := inv.client.Walk(ctx, globArg(args), inv.readOptions()...)
	return printWalk(ctx, inv, args, files, func(f client.File) string { return f.Path }, func(f client.File) error {
		return inv.printFile(fmt.Sprintf("%s %d", inv.paint(pathColor, f.Path), f.Rev), f)
	})
}

// hidesCtl reports whether a verb leaves out the cluster's own files: for a person who has not said
// which files to show. A program gets all of them.
func (inv *invocation) hidesCtl(args []string) bool { return len(args) == 0 && inv.terminal }

// printWalk calls print for the files of a walk over the glob in args.
func printWalk[F any](
	ctx context.Context, inv *invocation, args []string,
	files iter.Seq2[F, error], pathOf func(F) string, print func(F) error,
) error {
	hides, hidden, found := inv.hidesCtl(args), 0, false
	for f, err := range files {
		if err != nil {
			return err
		}
		found = true
		if hides && ctl.Contains(pathOf(f)) {
			hidden++
		} else if err := print(f); err != nil {
			return err
		}
	}

	if !found {
		inv.warnOfDirectory(ctx, args)
	}
	return inv.reportHidden(hidden, "doozer "+inv.verb.name+" '/**'")
}

// reportHidden says how many of the cluster's own files were left out, after the output, and which
// command prints them.
func (inv *invocation) reportHidden(files int, all string) error {
	if files == 0 {
		return nil
	}
	err := inv.out.Flush()
	inv.report("left out %s of the cluster itself, below %s (%s prints all)", filesText(files), ctl.Dir, all)
	return err
}

var treeVerb = verb{
	name: "tree", args: "[path]", max: 1, atRev: true, atNode: true, formats: "json",
	brief: "draw a directory tree",
	help: `Draws everything below the path, or below the root.

    $ doozer tree /config
    /config
    ├── db
    │   ├── host
    │   └── port
    └── title

- On a terminal, /ctl appears only if you give a path.
- -o json prints the files as find does.
`,
	run: drawTree,
}

func drawTree(ctx context.Context, inv *invocation, args []string) error {
	t, err := inv.findSubtree(ctx, argOr(args, 0, "/"))
	if err != nil {
		return err
	}
	var files []client.FileInfo
	for f, err := range inv.client.WalkInfo(ctx, t.glob(), t.at...) {
		if err != nil {
			return nameRequest("tree "+t.path, err)
		}
		files = append(files, f)
	}
	all := len(files)
	if inv.hidesCtl(args) {
		files = slices.DeleteFunc(files, func(f client.FileInfo) bool { return ctl.Contains(f.Path) })
	}

	if inv.format == inJSON {
		for _, f := range files {
			inv.printFound(f)
		}
	} else {
		inv.drawSubtree(t, files)
	}
	return inv.reportHidden(all-len(files), "doozer tree /")
}

// drawSubtree draws files as a tree, and prints how many there are.
func (inv *invocation) drawSubtree(t *subtree, files []client.FileInfo) {
	dirs := 0
	if t.single {
		inv.printf("%s\n", t.path)
	} else {
		inv.printf("%s\n", inv.paint(dirColor, t.path))
		dirs = inv.drawDirectory(dirPrefix(t.path), "", files)
	}
	inv.printf("\n%s, %s\n", cli.Plural(dirs, "directory", "directories"), filesText(len(files)))
}

// drawDirectory draws the entries of a directory, and returns how many directories it has drawn.
// files are all files below it, in order, so the files of one entry are neighbours.
func (inv *invocation) drawDirectory(dir, indent string, files []client.FileInfo) (dirs int) {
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
			inv.printf("%s%s\n", indent+branch, inv.paint(dirColor, name))
			dirs += 1 + inv.drawDirectory(dir+name+"/", indent+more, files[:n])
		} else {
			inv.printf("%s%s\n", indent+branch, name)
		}
		files = files[n:]
	}
	return dirs
}

var getdirVerb = verb{
	name: "getdir", args: "<dir>", min: 1, max: 1, atRev: true, atNode: true, formats: "json",
	brief: "print the names in a directory",
	help: `Prints the names in a directory, sorted bytewise.

    $ doozer getdir /config/db
    host
    port

- Exit status 22: no such directory. 20: it is a file.
`,
	run: listDirectory,
}

func listDirectory(ctx context.Context, inv *invocation, args []string) error {
	for name, err := range inv.client.Getdir(ctx, args[0], inv.readOptions()...) {
		if err != nil {
			return err
		}
		inv.printLine(map[string]string{"name": name, "path": dirPrefix(args[0]) + name}, "%s", name)
	}
	return nil
}
