package putfiles

import (
	"context"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// Commit adds writes, deletions and checks to a transaction, and sends it with a mark. Each import, copy,
// move and undo writes through it, so no change of a plan can lose the mark.
func Commit(ctx context.Context, c *client.Client, t *client.Txn, m undo.Mark, steps []store.Step) (int64, error) {
	for _, s := range steps {
		var note []byte
		if !s.Kind.IsCheck() && !strings.HasPrefix(s.Path, ctl.Links+"/") {
			note = m.Note(s.Path)
		}
		switch s.Kind {
		case store.Set:
			t.SetWithNote(s.Path, s.Rev, s.Value, note)
		case store.Del:
			t.DelWithNote(s.Path, s.Rev, note)
		default:
			t.Check(s.Path, s.Rev)
		}
	}
	return c.Commit(ctx, t.Tag(m.Tag()))
}
