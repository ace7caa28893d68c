package files

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

const replaceHelp = "let an empty or broken text replace the value"

// PutVerb is "doozer put".
var PutVerb = subcmd.Verb{
	Name: "put", Args: "<path> <value>", Min: 2, Max: 2, Formats: "json", Durable: true, TakesLocks: true,
	AwaitsFleet: true,
	Force:       replaceHelp,
	Brief:       "write a value to a file",
	Help: `Writes the value, whatever revision the file has, and prints the new revision.
The value - means standard input. For compare-and-set, use "doozer set".

    $ doozer put /config/db/host 10.0.0.7
    19

- Missing directories are created. No newline is added.
- Below /ctl/quota, an unchanged value is not written again.
- A file with a TTL needs -ttl to stay temporary, or -persistent to last.
  "doozer touch" starts its TTL again.
- A file of a session needs -keep-session to end with it, or -persistent to
  last. A command that "doozer session", "lock" or "elect" runs needs neither
  for the files of that session.
- Write -- before a value that is or begins with a dash: "put /flags -- -v".
- Only -f empties a file that has a value, since a failed command or an unset
  variable also yields nothing. White space alone counts as empty.
- Without -f, a .json, .yaml or .yml file that parses is not replaced by a text
  that does not, or that repeats a key. Files with other names are not parsed.
  JSON may have comments, trailing commas or a BOM if the stored value has them.
- A broken text in a new file gets a warning. -strict-all refuses it, and each
  empty value.
- Exit status 65: the value was refused. 64: the file has a TTL or a session.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		w := newValueWrite(fs)
		w.addLifetimeFlags(fs)
		return w.put
	},
}

// SetVerb is "doozer set".
var SetVerb = subcmd.Verb{
	Name:        "set",
	Args:        "<path> <rev>",
	Min:         2,
	Max:         2,
	Compares:    true,
	Formats:     "json",
	Durable:     true,
	TakesLocks:  true,
	AwaitsFleet: true,
	Force:       replaceHelp,
	Brief:       "compare-and-set, from standard input",
	Hint:        "doozer put <path> <value> writes a file without a revision",
	Help: `Writes standard input to the file unless it was written or deleted after <rev>,
and prints the new revision. With 0 the file must not exist; -1 always writes.
Directories, TTLs and the checks of the value work as in "doozer put".

    $ echo "hello, world" | doozer set /message 0
    17

- Exit status 5: the file was written or deleted after <rev>.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		w := newValueWrite(fs)
		w.addLifetimeFlags(fs)
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			return w.setFromStdin(ctx, inv, args[0], *inv.Rev)
		}
	},
}

// AddVerb is "doozer add".
var AddVerb = subcmd.Verb{
	Name: "add", Args: "<path>", Min: 1, Max: 1, Formats: "json", Durable: true,
	Brief: "create a file, from standard input",
	Help: `Creates a file from standard input, like "doozer set <path> 0".

    $ hostname | doozer add /leader
    18

- Exit status 5: the file exists.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		w := newValueWrite(fs)
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			return w.setFromStdin(ctx, inv, args[0], client.Missing)
		}
	},
}

// DelVerb is "doozer del".
var DelVerb = subcmd.Verb{
	Name: "del", Args: "<path> <rev>", Min: 2, Max: 2, Compares: true, Durable: true, TakesLocks: true,
	Brief: "compare-and-delete",
	Hint:  "doozer rm <path> deletes a file without a revision",
	Help: `Deletes the file unless it was written or deleted after <rev>.

    $ doozer del /message 17

- With -1 it succeeds even if there is no file. "doozer rm" needs no revision.
- A directory disappears with its last file. See also "doozer deldir".
- Deleting /ctl/sess/<session>, or the file by which a session holds a lock,
  ends that session. Its locks pass on once their holder has had time to stop:
  see "doozer help doc/lock-reference.md#end-a-session". The deletion of a lock's
  file is refused if its session has other files.
- Exit status 5: the file was written or deleted after <rev>.
`,
	Run: func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
		return deleteFile(ctx, inv, args[0], *inv.Rev)
	},
}

// RmVerb is "doozer rm".
var RmVerb = subcmd.Verb{
	Name: "rm", Args: "<path>", Min: 1, Max: 1, Durable: true, TakesLocks: true,
	Force: "succeed if there is no such file",
	Brief: "delete a file",
	Hint:  "del takes a revision, and deldir a directory",
	Help: `Deletes the file, whatever its revision. "doozer undo <path>" brings it back.

    $ doozer rm /message

- To delete only an unchanged file, use "doozer del".
- Exit status 22: no such file. 21: it is a directory; use "doozer deldir".
`,
	Run: removeFile,
}

func removeFile(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	path := args[0]
	if err := refuseSessionName(ctx, inv, path); err != nil {
		return err
	}
	if !inv.Force {
		switch _, rev, err := inv.Client.Stat(ctx, path); {
		case err != nil:
			return err
		case rev == client.Missing && !(inv.Now && hasLeftLocks(ctx, inv.Client, path)):
			return fmt.Errorf("rm %s: %w", path, client.ErrNoEnt)
		}
	}
	return deleteFile(ctx, inv, path, client.Clobber)
}

// deleteFile deletes a file, and says when the locks pass on that it has taken.
func deleteFile(ctx context.Context, inv *subcmd.Invocation, path string, rev int64) error {
	if store.IsSession(path) {
		return endSession(ctx, inv, path, rev)
	}
	err := inv.Writer().Del(ctx, path, rev)
	if errors.Is(err, client.ErrIsDir) {
		return adviseOnDirectory(ctx, inv.Client, path, err)
	}
	inv.ReportLockWait([]string{path})
	return err
}

// adviseOnDirectory adds advice to err, the refusal to delete the directory dir as a file. It names deldir only
// if that command accepts the directory.
func adviseOnDirectory(ctx context.Context, c *client.Client, dir string, err error) error {
	if dir == "/" || ctl.Contains(dir) {
		return err
	}
	for link, walkErr := range c.Walk(ctx, ctl.Links+dir+"/**") {
		if walkErr != nil {
			return err
		}
		if ctl.LockByName(link.Path) != "" {
			return fmt.Errorf("%w, with a lock that is in use: see doozer locks %s", err, subcmd.QuotedWord(dir))
		}
	}
	return fmt.Errorf("%w: deldir deletes a directory", err)
}

// TouchVerb is "doozer touch".
var TouchVerb = subcmd.Verb{
	Name: "touch", Args: "<path>", Min: 1, Max: 1, Formats: "json", Durable: true, TakesLocks: true,
	Brief: "give a file a new revision",
	Help: `Rewrites the file's value so that watchers see a change, or creates an empty
file. Prints the new revision. A concurrent write is never undone.

    $ doozer touch /config/title
    19
`,
	Run: touchFile,
}

func touchFile(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	for {
		value, rev, err := inv.Client.Get(ctx, args[0])
		if err == nil {
			err = new(valueWrite).write(ctx, inv, args[0], rev, value)
			if errors.Is(err, client.ErrRevMismatch) {
				continue
			}
		}
		return err
	}
}

// DeldirVerb is "doozer deldir".
var DeldirVerb = subcmd.Verb{
	Name: "deldir", Args: "<dir>", Min: 1, Max: 1, Formats: "json", Durable: true, TakesLocks: true,
	Force: "do not ask",
	Brief: "delete a directory with all its files",
	Help: `Asks, deletes all files below the directory atomically, and prints the revision.
The root and /ctl cannot be deleted.

    $ doozer deldir /config/old
    Delete 3 files below /config/old? [y/N] y
    doozer: to take this back: doozer undo -change 31 /config/old
    31

- Before the question, doozer says how many programs follow the files.
- doozer warns first if the deletion is final: it is larger than the history,
  and the node has no journal.
- A directory with a lock that a program holds is refused, unless you add -now.
- Without a terminal, add -f. That flag also deletes concurrently written files,
  and works while the journals' disks are full.
- Exit status 1: you declined. 5: files changed since the prompt, and nothing
  was deleted. 20: the path is a file. 22: no such directory (not with -f).
`,
	Run:      deleteDirectory,
	Complete: subcmd.ByPosition(subcmd.BarePath),
}

func deleteDirectory(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	dir, err := subcmd.DirToChange(args[0], inv.Force)
	switch err := cmp.Or(err, validate.Path(dir, true)); {
	case err != nil:
		return err
	case dir == "/":
		return subcmd.UsageError("the root cannot be deleted: name a directory below it")
	case ctl.Contains(dir):
		return subcmd.UsageError("the cluster needs the files in " + ctl.Dir + ": doozer del deletes a single one")
	case !inv.Force && !cli.IsTerminal(inv.In):
		return subcmd.UsageError("standard input is not a terminal, so deldir cannot ask: -f deletes without confirmation")
	}

	files := client.Range{Dir: dir}
	txn := new(client.Txn)
	counting, stop := ctx, context.CancelFunc(func() {})
	if inv.Force {
		counting, stop = inv.WithQuorumLimit(ctx, inv.Timeouts.Node, client.ErrNoQuorum)
	}
	defer stop()
	all, err := countFilesBelow(counting, inv, dir)
	isEmpty, isFinal := err == nil && all.Count == 0, false
	switch {
	case inv.Force && err != nil && errors.Is(cmp.Or(context.Cause(counting), err), client.ErrNoQuorum):
		// Try the deletion anyway. Reads can fail because this directory has filled the journals' disks,
		// and deleting it frees space.
		inv.Report("deleting the files below %s, which cannot be counted now", dir)
	case err != nil:
		return err
	case inv.Force:
		isFinal = warnIfFinal(ctx, inv, dir, all.Count)
		inv.Report("deleting %s below %s", subcmd.FilesText(all.Count), dir)
	default:
		isFinal = warnIfFinal(ctx, inv, dir, all.Count)
		if text := undocmd.DescribeFollowers(ctx, inv.Client, []string{dir}); text != "" {
			inv.Report("%s", text)
		}
		question := fmt.Sprintf("Delete %s below %s?", subcmd.FilesText(all.Count), dir)
		if err := inv.Confirm(ctx, question, "nothing was deleted"); err != nil {
			return err
		}
		txn.CheckRange(files, all.Rev, all.Count)
	}

	txn.DelRange(files, client.Clobber).Tag(undo.NewMark(undo.DelDir).Tag())
	rev, err := inv.Writer().Commit(ctx, txn)
	switch {
	case errors.Is(err, client.ErrRevMismatch):
		return subcmd.Mismatchf("%s has changed since the question: nothing was deleted", dir)
	case errors.Is(err, client.ErrPermission):
		return fmt.Errorf("deldir %s: %w: you need permission to read and write every file below the directory",
			dir, client.ErrPermission)
	case err != nil:
		return subcmd.NameRequest("deldir "+dir, err)
	}
	if !isEmpty && !isFinal {
		inv.Report("to take this back: doozer undo -change %d %s", rev, dir)
	}
	return inv.PrintRev(dir, rev)
}

// countFilesBelow counts the files below a directory. It returns an error if dir is a file. A missing
// dir is also an error, unless -f was given.
func countFilesBelow(ctx context.Context, inv *subcmd.Invocation, dir string) (*client.Page, error) {
	_, rev, err := inv.Client.Stat(ctx, dir)
	switch {
	case err != nil:
		return nil, subcmd.NameRequest("deldir "+dir, err)
	case rev > 0:
		return nil, fmt.Errorf("deldir %s: %w: doozer rm deletes a file", dir, client.ErrNotDir)
	case rev == client.Missing && !inv.Force:
		return nil, fmt.Errorf("deldir %s: %w", dir, client.ErrNoEnt)
	}

	all, err := inv.Client.Search(ctx, client.Search{Glob: dir + "/**", Count: true, NoFiles: true, NoValues: true})
	return all, subcmd.NameRequest("deldir "+dir, err)
}
