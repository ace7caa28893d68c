package webtest

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

const (
	undoAnswer = "#file .undo > :last-child"
	undoFiles  = `[...document.querySelectorAll(".undo h3, .undo .diff, .undo .quiet")].map((el) => el.textContent)`
)

// Undo shows the difference, asks, and brings back a file or a directory at one revision.
func TestBrowserUndoes(t *testing.T) {
	t.Parallel()
	const markup = "<img src=x onerror=\"document.title='bad'\">\n"
	w := newWriter(t)
	w.set("/ctl/format", "1") // for steps about a whole directory
	w.set("/d/text", markup)
	w.set("/d/binary", "\x00\xff")
	w.set("/d/text", "two")
	w.set("/d/binary", "\x00")
	w.set("/d/new/file", "x")
	w.set("/other", "o")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/d/text")
	b.press("Undo the last change")
	b.until(undoFiles, []any{"two" + strings.TrimSpace(markup)})
	b.press("Cancel")
	b.until(undoFiles, []any{})
	b.press("Undo the last change")
	b.press("Write 1 file")
	b.until(text("#file .notice"), "This is again as it was at revision 3.")
	assert.Equal(t, "8 "+markup, w.value("/d/text"))

	b.visit("#/d?rev=4")
	b.press("Bring this state back")
	b.until(undoFiles, []any{
		"/d/binary",
		"a binary value",
		"/d/new/file",
		"x",
		"/d/text",
		strings.TrimSpace(markup) + "two",
	})
	b.until(`document.querySelectorAll("#file img").length`, 0.0)
	w.set("/d/text", "meanwhile")
	b.press("Write 2 files, and delete 1")
	b.until(text("#file .notice"), "The file has changed meanwhile. Nothing was written.")
	assert.Equal(t, "9 meanwhile", w.value("/d/text"))
	b.press("Bring this state back")
	b.press("Write 2 files, and delete 1")
	b.until(text("#file .notice"), "This is again as it was at revision 4.")
	assert.Equal(t, "11 two", w.value("/d/text"))
	assert.Equal(t, "11 \x00\xff", w.value("/d/binary"))
	_, rev := w.View().Get("/d/new/file")
	assert.Equal(t, int64(store.Missing), rev)

	b.press("Bring this state back")
	b.until(text(undoAnswer), "The files are as they were. There is nothing to write.")
	b.visit("#/ctl/format")
	b.until(text("#file .facts"), "revision 1, 1 B")
	b.until(`[...document.querySelectorAll("#file button")].some((el) => el.offsetParent && /^(Undo|Bring)/.test(el.textContent))`,
		false)
	b.assertClean(url, preFailed)
}
