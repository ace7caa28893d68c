package bulk

import (
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/cmd/internal/undocmd"
)

// This file describes what import, cp and undo have written, for -wait.

// noteChange copies a command's writes to inv.Change. rev is a revision that has all these writes, or 0.
func noteChange(inv *subcmd.Invocation, cmd *undocmd.Command, rev int64) {
	c, w := &inv.Change, cmd.Written
	c.Paths, c.Rev, c.Begun, c.Undo = w.Paths, rev, w.Begun, w.Undo
}

// beginChange records in cmd the files that writeFiles is about to write with w.
func (p *bulkWrite) beginChange(cmd *undocmd.Command, w putfiles.Writer) {
	cmd.Written = undocmd.Written{Paths: []string{p.dir}, Begun: time.Now()}
	if p.AwaitsFleet {
		cmd.Written.Narrow(w.Mark, p.plan.Changes)
	}
}

// revOfWrites returns the revision of the last write, or 0 if a planned write has no known revision.
func revOfWrites(planned []*plannedFile) (rev int64) {
	for _, f := range planned {
		if f.Outcome != putfiles.Written {
			return 0
		}
		rev = max(rev, f.Rev)
	}
	return rev
}
