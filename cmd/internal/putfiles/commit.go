package putfiles

import (
	"context"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// Commit adds steps to t, and commits t with the mark m, by which undo recognizes a command's writes. It
// stores both parts of the mark: the tag of the transaction, and the note of each changed file.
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
