package webtest

import (
	"testing"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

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
	b.until(texts(".history .head .quiet"), []any{"3 B, changed 1 day ago by deploy@10.0.3.7", "9 B"})

	// The log has the same, and the time bar and the tree show the time of a past revision.
	b.visit("#changes")
	b.until(text(".log .made"), from.Time.Local().Format(time.DateTime)+" by deploy@10.0.3.7")
	w.set("/x", "three")
	b.visit("#/?rev=3")
	b.until(moment, from.Time.Local().Format(time.DateTime))
	b.until(`[...document.querySelectorAll(".row.file .age")].some((el) => el.textContent !== "")`, true)
	b.assertClean(url)
}
