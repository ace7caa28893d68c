package main

import (
	"context"
	"flag"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

var cpVerb = verb{
	name: "cp", args: "<from> <to>", min: 2, max: 2,
	atRev: true, cleansUpOnSignal: true, formats: "json", durable: true,
	force: "overwrite existing files",
	brief: "copy a file or directory",
	help: `Copies a file or directory to <to>. Add -at or -r to copy a past state.

    $ doozer cp -at "yesterday 14:00" /config /config-yesterday
    3 files written, 0 there already, 0 skipped

- Existing files and failed writes are handled as in "doozer import".
- A copy has the TTL of the original. If you copy a directory, the copy of an
  ephemeral file belongs to the same session, if that is still alive.
- A copy of the root omits /ctl.
`,
	setup: func(flags *flag.FlagSet) action {
		var p bulkWrite
		flags.BoolVar(&p.skip, "n", false, "keep existing files")
		return p.copySubtree
	},
	complete: byPosition(treePath, treePath),
}

func (p *bulkWrite) copySubtree(ctx context.Context, inv *invocation, args []string) error {
	p.invocation, p.dir = inv, args[1]
	if err := validate.Path(p.dir, true); err != nil {
		return err
	}
	t, err := inv.readToCopy(ctx, args[0])
	if err != nil {
		return err
	}

	for _, f := range t.files {
		path, lives := p.dir, t.lives[f.Path]
		if t.single {
			lives.session = "" // the copy of one value, such as an address, is to stay
		} else {
			path = dirPrefix(p.dir) + t.relativePath(f.Path)[1:]
		}
		p.addFile(path, f.Path, f.Value, lives)
	}
	return p.writeFiles(ctx)
}
