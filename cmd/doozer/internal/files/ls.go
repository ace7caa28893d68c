package files

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/meta/origin"
)

// LsVerb is "doozer ls".
var LsVerb = subcmd.Verb{
	Name: "ls", Args: "[path]", Max: 1, AtRev: true, AtNode: true, Formats: "json", TakesDir: true,
	Brief: "list a directory",
	Help: `Lists one level of a directory, or of the root. A directory ends with a slash.

    $ doozer ls -l /config
    SIZE  AGE  AUTHOR        NAME
    -     -    -             db/
    12    3h   ann@10.0.0.7  title

- SIZE is in bytes. AGE and AUTHOR are those of the last write, if known.
- -o json prints "name", "path", and "dir" or "rev", "len", "time" and "by".
- "doozer find" takes a glob, and "doozer tree" shows all levels.
- Exit status 22: no such path.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		long := fs.Bool("l", false, "also print size, age and author")
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			path := subcmd.ArgOr(args, 0, "/")
			if strings.ContainsAny(path, "*?") {
				return fmt.Errorf("ls %s: %w", path, &client.Error{Code: client.ErrBadPath.Code, Detail: "that is a glob"})
			}
			list, err := readListing(ctx, inv, path)
			if err == nil {
				printListing(inv, list, *long)
			}
			return subcmd.NameRequest("ls "+path, err)
		}
	},
}

// listEntry is a file or a directory as ls prints it.
type listEntry struct {
	Name  string `json:"name"`
	IsDir bool   `json:"dir,omitempty"`
	entry

	written origin.Origin
}

// readListing returns the entries of a directory at one revision, or the file at path.
func readListing(ctx context.Context, inv *subcmd.Invocation, path string) (list []listEntry, err error) {
	_, at, err := inv.PinRevision(ctx)
	if err != nil {
		return nil, err
	}
	switch _, rev, err := inv.Client.Stat(ctx, path, at...); {
	case err != nil:
		return nil, err
	case rev == client.Missing:
		return nil, fmt.Errorf("ls %s: %w", path, client.ErrNoEnt)
	case rev != client.Dir:
		files, err := describeFiles(ctx, inv, path, at)
		e := files[path]
		e.Name, e.Path = path, path
		return []listEntry{e}, err
	}

	files, err := describeFiles(ctx, inv, subcmd.DirPrefix(path)+"*", at)
	if err != nil {
		return nil, err
	}
	for name, err := range inv.Client.Getdir(ctx, path, at...) {
		if err != nil {
			return nil, err
		}
		e, isFile := files[subcmd.DirPrefix(path)+name]
		e.Name, e.Path, e.IsDir = name, subcmd.DirPrefix(path)+name, !isFile
		list = append(list, e)
	}
	return list, nil
}

// describeFiles returns the files that match a glob, by path.
func describeFiles(
	ctx context.Context, inv *subcmd.Invocation, glob string, at []client.ReadOption,
) (map[string]listEntry, error) {
	files := make(map[string]listEntry)
	for f, err := range inv.Client.OneFile().WalkInfo(ctx, glob, at...) {
		if err != nil {
			return nil, err
		}
		details := entry{Rev: new(f.Rev), Len: new(f.Len), JSON: origin.ToJSON(f.Fields)}
		files[f.Path] = listEntry{entry: details, written: origin.Of(f.Fields)}
	}
	return files, nil
}

// printListing prints names, or with long a table.
func printListing(inv *subcmd.Invocation, list []listEntry, long bool) {
	t := inv.NewTable("SIZE", "AGE", "AUTHOR", "NAME")
	for _, e := range list {
		name := e.Name
		if e.IsDir {
			name = inv.Paint(dirColor, name) + "/"
		}
		switch {
		case !long:
			inv.PrintLine(e, "%s", name)
		case e.Len == nil:
			t.AddRow(e, "", "", "", name)
		default:
			t.AddRow(e, *e.Len, shortAge(e.written.Time), e.written.Author, name)
		}
	}
	if long {
		t.Print()
	}
}

// shortAge returns the time since t in one unit, as in 90s or 3h. It is empty for the zero time.
func shortAge(t time.Time) string {
	const day = 24 * time.Hour
	switch age := max(0, time.Since(t)); {
	case t.IsZero():
		return ""
	case age < 2*time.Minute:
		return fmt.Sprintf("%ds", age/time.Second)
	case age < 2*time.Hour:
		return fmt.Sprintf("%dm", age/time.Minute)
	case age < 2*day:
		return fmt.Sprintf("%dh", age/time.Hour)
	default:
		return fmt.Sprintf("%dd", age/day)
	}
}
