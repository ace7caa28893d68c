package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// undated is text, without the time and the author that precede a revision.
func undated(selector string) string {
	return text(selector) + `.replace(/[\d-]{10} [\d:]{8}(?: by \S+)? \((revision \d+)\)/, "$1")`
}

// The history of a file says how long ago each change was made, and by whom.
func TestHistoryNamesAuthors(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/x", "by a node")
	w.set(ctl.Format, "1")
	from := origin.Origin{Time: time.Now().Add(-36 * time.Hour), Author: "deploy@10.0.3.7"}
	w.apply(store.EncodeStep(&store.Step{
		Kind:   store.Set,
		Path:   "/x",
		Value:  []byte("two"),
		Rev:    store.Clobber,
		Fields: from.AppendFields(nil),
	}))
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/x")
	b.until(texts(".history .about > *"),
		[]any{"changed 1 day ago by deploy@10.0.3.7", "revision 3, 3 B", "changed", "revision 1, 9 B"})
	b.until(text("#file > p"), "changed 1 day ago by deploy@10.0.3.7")

	// The log has the same, and the time bar and the tree show the time of a past revision.
	b.visit("#changes")
	b.until(texts(".log > :first-child > *")+".slice(0, 4)",
		[]any{from.Time.Local().Format(time.DateTime), "by deploy@10.0.3.7", "set", "/x"})
	b.visit("#/x")
	b.press("Undo this change")
	b.press("Write 1 file")
	name := from.Time.Local().Format(time.DateTime) + " by deploy@10.0.3.7 (revision 3)"
	b.until(text("#file .notice"), "The change of "+name+" is undone.")
	b.until(rowActions+"[1]", "3 Restore")
	b.press("Restore")
	b.untilSays(".confirm", name)
	b.press("Cancel")
	b.visit("#/?rev=3")
	b.until(moment, from.Time.Local().Format(time.DateTime))
	b.until(`[...document.querySelectorAll(".row.file .age")].some((el) => el.textContent !== "")`, true)
	b.assertClean(url)
}

// An import is one row, also across pages and the writes of others. No value appears by itself.
func TestBrowserFoldsChanges(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set(ctl.Format, "1")
	write := func(m undo.Mark, dir string, files int) {
		var steps []store.Step
		for i := range files {
			steps = append(steps, store.Step{Kind: store.Set, Path: fmt.Sprint(dir, "/", i), Value: []byte("hunter2"),
				Rev: store.Clobber, Fields: origin.AppendNote(nil, m.Note(""))})
		}
		w.apply(store.EncodeTxn(steps))
	}
	write(undo.Mark{Begun: 1}, "/app/a", 500)
	w.set("/password", "hunter2")
	write(undo.Mark{Begun: 1}, "/app/ab", 500)
	write(undo.Mark{Begun: 1}, "/app/c", 500)
	write(undo.Mark{}, "/small", 2)
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#changes")
	rows := texts("#changes > .log > li > :is(.kind, .name)")
	older := []any{"txn", "2 files in /small/", "import", "1,500 files in /app/", "set", "/password"}
	b.until(rows, older)

	b.press("Show files")
	b.until(texts(".log .log .name"), []any{"/small/1", "/small/0"})
	b.until(`document.querySelector("#changes").outerHTML.includes("hunter2")`, false)
	b.press("Show value")

	for range 2 {
		write(undo.Mark{Kind: undo.Undo, Begun: 6}, "/app/c", 3)
	}
	b.until(rows, append([]any{"undo", "6 files in /app/c/"}, older...))
	b.until(texts(".log .log .value"), []any{"hunter2", "Show value"})
	b.assertClean(url)
}
