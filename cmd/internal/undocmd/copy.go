package undocmd

import (
	"context"
	"flag"

	"github.com/ha/doozer/internal/undo"
)

// Copy describes a command that writes files of the tree to other paths, whether it reads them from the
// cluster or from a backup. The zero Copy is a command whose files have no earlier path in the tree.
type Copy struct {
	From, To string // the roots of the originals and of the copies
	Expose   bool   // the user accepts that a copy leaves the denial of its original
}

// AddFlags adds -expose.
func (c *Copy) AddFlags(fs *flag.FlagSet) {
	fs.BoolVar(&c.Expose, "expose", false, "copy files even if that takes one out of a user's denial")
}

// CheckCopy returns an error if writing the copies at paths would expose a denied file: see CheckExposure.
func (cmd *Command) CheckCopy(ctx context.Context, c Copy, paths []string) error {
	if c.Expose || c.From == c.To || len(paths) == 0 {
		return nil
	}
	return cmd.CheckExposure(ctx, c.From, func(yield func(from, to string) bool) {
		for _, path := range paths {
			if !yield(undo.Rebase(path, c.To, c.From), path) {
				return
			}
		}
	})
}

// CheckPlannedCopy is CheckCopy for the files that a plan writes. A dry run only reports the error.
func (cmd *Command) CheckPlannedCopy(ctx context.Context, c Copy, p *undo.Plan, isDryRun bool) error {
	var written []string
	for i := range p.Changes {
		if change := &p.Changes[i]; change.Want.Exists() {
			written = append(written, change.Path)
		}
	}
	err := cmd.CheckCopy(ctx, c, written)
	if isDryRun {
		cmd.ReportFailure(err)
		return nil
	}
	return err
}
