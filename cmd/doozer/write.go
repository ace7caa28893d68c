package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
)

var putVerb = verb{
	name: "put", args: "<path> <value>", min: 2, max: 2, formats: "json", durable: true, expires: true,
	brief: "write a value to a file",
	help: `Writes the value unconditionally, and prints the new revision. The value - means
standard input. For compare-and-set, use "doozer set".

    $ doozer put /config/db/host 10.0.0.7
    19

- Missing directories are created. No newline is added.
- Without -ttl, an existing TTL starts again. set-persistent in "doozer txn"
  removes it.
- Write -- before a value that is or begins with a dash: "put /flags -- -v".
`,
	run: func(ctx context.Context, inv *invocation, args []string) error {
		if args[1] == "-" && !inv.plainDash {
			return inv.setFromStdin(ctx, args[0], client.Clobber)
		}
		inv.warnOfNoValue(args[1])
		return inv.writeValue(ctx, args[0], client.Clobber, []byte(args[1]))
	},
}

var setVerb = verb{
	name:     "set",
	args:     "<path> <rev>",
	min:      2,
	max:      2,
	compares: true,
	formats:  "json",
	durable:  true,
	expires:  true,
	brief:    "compare-and-set, from standard input",
	hint:     "doozer put <path> <value> writes a file without a revision",
	help: `Writes standard input to the file if its revision is at most <rev>, and prints
the new revision. With 0 the file must not exist; -1 matches any revision.
Directories and TTLs work as in "doozer put".

    $ echo "hello, world" | doozer set /message 0
    17

- Exit status 5: the file is newer than <rev>.
`,
	run: func(ctx context.Context, inv *invocation, args []string) error {
		return inv.setFromStdin(ctx, args[0], *inv.rev)
	},
}

var addVerb = verb{
	name: "add", args: "<path>", min: 1, max: 1, formats: "json", durable: true,
	brief: "create a file, from standard input",
	help: `Creates a file from standard input, like "doozer set <path> 0".

    $ hostname | doozer add /leader
    18

- Exit status 5: the file exists.
`,
	run: func(ctx context.Context, inv *invocation, args []string) error {
		return inv.setFromStdin(ctx, args[0], client.Missing)
	},
}

var delVerb = verb{
	name: "del", args: "<path> <rev>", min: 2, max: 2, compares: true, durable: true,
	brief: "compare-and-delete",
	hint:  "doozer rm <path> deletes a file without a revision",
	help: `Deletes the file if its revision is at most <rev>; -1 matches any revision.

    $ doozer del /message 17

- Deleting a missing file succeeds. "doozer rm" needs no revision.
- A directory disappears with its last file. See also "doozer deldir".
- Exit status 5: the file is newer than <rev>.
`,
	run: func(ctx context.Context, inv *invocation, args []string) error {
		return inv.deleteFile(ctx, args[0], *inv.rev)
	},
}

var rmVerb = verb{
	name: "rm", args: "<path>", min: 1, max: 1, durable: true,
	force: "succeed if there is no such file",
	brief: "delete a file",
	hint:  "del takes a revision, and deldir a directory",
	help: `Deletes the file, whatever its revision. "doozer undo <path>" brings it back.

    $ doozer rm /message

- To delete only an unchanged file, use "doozer del".
- Exit status 22: no such file. 21: it is a directory; use "doozer deldir".
`,
	run: removeFile,
}

func removeFile(ctx context.Context, inv *invocation, args []string) error {
	if !inv.force {
		switch _, rev, err := inv.client.Stat(ctx, args[0]); {
		case err != nil:
			return err
		case rev == client.Missing:
			return fmt.Errorf("rm %s: %w", args[0], client.ErrNoEnt)
		}
	}
	return inv.deleteFile(ctx, args[0], client.Clobber)
}

func (inv *invocation) deleteFile(ctx context.Context, path string, rev int64) error {
	err := inv.writer().Del(ctx, path, rev)
	if errors.Is(err, client.ErrIsDir) {
		return fmt.Errorf("%w: deldir deletes it", err)
	}
	return err
}

var touchVerb = verb{
	name: "touch", args: "<path>", min: 1, max: 1, formats: "json", durable: true,
	brief: "give a file a new revision",
	help: `Rewrites the file's value so that watchers see a change, or creates an empty
file. Prints the new revision. A concurrent write is never undone.

    $ doozer touch /config/title
    19
`,
	run: touchFile,
}

func touchFile(ctx context.Context, inv *invocation, args []string) error {
	for {
		value, rev, err := inv.client.Get(ctx, args[0])
		if err == nil {
			err = inv.writeValue(ctx, args[0], rev, value)
			if errors.Is(err, client.ErrRevMismatch) {
				continue
			}
		}
		return err
	}
}

var deldirVerb = verb{
	name: "deldir", args: "<dir>", min: 1, max: 1, formats: "json", durable: true,
	force: "do not ask",
	brief: "delete a directory with all its files",
	help: `Asks, deletes all files below the directory atomically, and prints the revision.
The root and /ctl cannot be deleted.

    $ doozer deldir /config/old
    Delete 3 files below /config/old? [y/N] y
    31

- doozer warns first if the deletion is final: it is larger than the history,
  and the node has no journal.
- Without a terminal, add -f. That flag also deletes concurrently written files,
  and works while the journals' disks are full.
- Exit status 1: you declined. 5: files changed since the prompt, and nothing
  was deleted. 20: the path is a file. 22: no such directory (not with -f).
`,
	run: deleteDirectory,
}

func deleteDirectory(ctx context.Context, inv *invocation, args []string) error {
	dir := args[0]
	switch err := validate.Path(dir, true); {
	case err != nil:
		return err
	case dir == "/":
		return usageError("the root cannot be deleted: name a directory below it")
	case ctl.Contains(dir):
		return usageError("the cluster needs the files in " + ctl.Dir + ": doozer del deletes a single one")
	case !inv.force && !cli.IsTerminal(inv.in):
		return usageError("standard input is no terminal, so deldir cannot ask: -f deletes without a question")
	}

	files := client.Range{Dir: dir}
	txn := new(client.Txn)
	counting, stop := ctx, context.CancelFunc(func() {})
	if inv.force {
		counting, stop = inv.withQuorumLimit(ctx, inv.timeouts.node, client.ErrNoQuorum)
	}
	defer stop()
	switch all, err := inv.countFilesBelow(counting, dir); {
	case inv.force && err != nil && errors.Is(cmp.Or(context.Cause(counting), err), client.ErrNoQuorum):
		// The directory may have filled the disks. Then it cannot be read, and its deletion makes
		// room.
		inv.report("deleting the files below %s, which cannot be counted now", dir)
	case err != nil:
		return err
	case inv.force:
		inv.warnIfFinal(ctx, dir, all.Count)
		inv.report("deleting %s below %s", filesText(all.Count), dir)
	default:
		inv.warnIfFinal(ctx, dir, all.Count)
		question := fmt.Sprintf("Delete %s below %s?", filesText(all.Count), dir)
		if err := inv.confirm(ctx, question, "nothing was deleted"); err != nil {
			return err
		}
		txn.CheckRange(files, all.Rev, all.Count)
	}

	rev, err := inv.writer().Commit(ctx, txn.DelRange(files, client.Clobber))
	switch {
	case errors.Is(err, client.ErrRevMismatch):
		return mismatchf("%s has changed since the question: nothing was deleted", dir)
	case errors.Is(err, client.ErrPermission):
		return fmt.Errorf("deldir %s: %w: it takes the rights to read and write every file below the directory",
			dir, client.ErrPermission)
	case err != nil:
		return nameRequest("deldir "+dir, err)
	}
	return inv.printRev(dir, rev)
}

// countFilesBelow counts the files below a directory. It returns an error if the path is that of a
// file, or if nothing is there, without -f.
func (inv *invocation) countFilesBelow(ctx context.Context, dir string) (*client.Page, error) {
	_, rev, err := inv.client.Stat(ctx, dir)
	switch {
	case err != nil:
		return nil, nameRequest("deldir "+dir, err)
	case rev > 0:
		return nil, fmt.Errorf("deldir %s: %w: doozer rm deletes a file", dir, client.ErrNotDir)
	case rev == client.Missing && !inv.force:
		return nil, fmt.Errorf("deldir %s: %w", dir, client.ErrNoEnt)
	}

	all, err := inv.client.Search(ctx, client.Search{Glob: dir + "/**", Count: true, NoFiles: true, NoValues: true})
	if tooOld := needsNewerRelease("deldir "+dir, err); tooOld != nil {
		return nil, tooOld
	}
	return all, nameRequest("deldir "+dir, err)
}

// setFromStdin writes standard input to a file, and prints the new revision. The file has the
// lifetime of -ttl.
func (inv *invocation) setFromStdin(ctx context.Context, path string, rev int64) error {
	body, err := inv.readBody(ctx)
	if err != nil {
		return err
	}
	return inv.writeValue(ctx, path, rev, body)
}

// writeValue writes a file, and prints the new revision. The file has the lifetime of -ttl.
func (inv *invocation) writeValue(ctx context.Context, path string, rev int64, value []byte) (err error) {
	if inv.lifetime > 0 {
		rev, err = inv.writer().SetFor(ctx, path, rev, value, inv.lifetime)
	} else {
		rev, err = inv.writer().Set(ctx, path, rev, value)
	}
	if err != nil {
		return err
	}
	return inv.printRev(path, rev)
}
