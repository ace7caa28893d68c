package bulk

import (
	"context"
	"flag"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

// CpVerb is "doozer cp".
var CpVerb = subcmd.Verb{
	Name: "cp", Args: "<from> <to>", Min: 2, Max: 2,
	AtRev: true, CleansUpOnSignal: true, Formats: "json", Durable: true,
	Force: "overwrite existing files",
	Brief: "copy a file or directory",
	Help: `Copies a file or directory to <to>. Add -at or -r to copy a past state.

    $ doozer cp -at "yesterday 14:00" /config /config-yesterday
    3 files written, 0 there already, 0 skipped

- Existing files and failed writes are handled as in "doozer import".
- A copy has the TTL of the original. If you copy a directory, the copy of an
  ephemeral file belongs to the same session, if that is still alive.
- A copy of the root omits /ctl.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var p bulkWrite
		flags.BoolVar(&p.skip, "n", false, "keep existing files")
		return p.copySubtree
	},
	Complete: subcmd.ByPosition(subcmd.TreePath, subcmd.TreePath),
}

func (p *bulkWrite) copySubtree(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	p.Invocation, p.dir = inv, args[1]
	if err := validate.Path(p.dir, true); err != nil {
		return err
	}
	t, err := readToCopy(ctx, inv, args[0])
	if err != nil {
		return err
	}

	for _, f := range t.files {
		path, lives := p.dir, t.lives[f.Path]
		if t.Single {
			lives.session = "" // the copy of one value, such as an address, is to stay
		} else {
			path = subcmd.DirPrefix(p.dir) + t.relativePath(f.Path)[1:]
		}
		p.addFile(path, f.Path, f.Value, lives)
	}
	return p.writeFiles(ctx)
}
