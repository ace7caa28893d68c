package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/web"
)

const (
	reasonField = ".reason-field input"
	reasonText  = `document.querySelector(".reason-field input").value`
)

// giveReason fills in the field for the reason at once, as a paste does.
func (b *tab) giveReason(reason string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`Object.assign(document.querySelector(%q), { value: %q }).dispatchEvent(new Event("input"))`,
		reasonField, reason), true)
}

// Each way to write sends its reason, and Changes and a file's history show it as text.
func TestBrowserGivesReasons(t *testing.T) {
	t.Parallel()
	const markup = "<img src=x> 100% größer"
	w := newWriter(t)
	w.set(ctl.Format, "1")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/d/a")
	b.do(chromedp.EmulateViewport(1280, 720))
	agree := func(reason, action, outcome string) {
		t.Helper()
		b.giveReason(reason)
		b.endStep("reason-" + strings.Fields(action)[0])
		b.press(action)
		b.until(undated("#file .notice"), outcome)
		b.until(`document.activeElement.matches("#file, #file *")`, true)
	}

	b.press("Create it")
	b.typed(field, "one")
	agree(markup, "Save", "none")
	b.until(texts(".history .reason"), []any{markup})
	b.upload("two.txt", `"two"`)
	agree("upload", "Upload the file", "Uploaded two.txt to /d/a.")
	b.press("Restore")
	agree("restore", "Restore the file", "The file has the value of revision 2 again.")
	b.until(texts(".history .reason"), []any{"restore", "upload", markup})
	b.until(rowActions+"[0]", "4 Undo this change")
	b.until(focused, "/d/a")
	b.press("Undo this change")
	agree("undo", "Write 1 file", "The change of revision 4 is undone.")
	b.press("Rename")
	b.typed(".confirm input", "b\r")
	agree("rename", "Rename 1 file", "Moved 1 file from /d/a.")
	b.press("Copy")
	b.typed(".confirm input", "c\r")
	agree("copy", "Copy 1 file", "Copied 1 file from /d/b.")
	b.press("Delete")
	agree("delete", "Delete the file", "The file was deleted. Its history is kept.")
	b.until(text("#rev"), "rev 8")
	b.visit("#/d")
	b.press("Delete")
	agree("delete all", "Delete 1 file", "Deleted 1 file.")

	b.visit("#changes")
	b.until(texts("#changes .reason"),
		[]any{"delete all", "delete", "copy", "rename", "undo", "restore", "upload", markup})
	b.until(texts("#changes .kind")+".slice(1)", []any{"del", "cp", "mv", "undo", "undo", "set", "set"})
	b.press("Show differences")
	b.until(texts(".log .log .diff > span"), []any{"two", "two"})
	b.until(`document.querySelectorAll("main img").length`, 0.0)
	b.endStep("commands")
	b.do(chromedp.EmulateViewport(390, 720))
	b.endStep("commands")
	b.assertClean(url)
}

// Enter in the field for the reason confirms. After a conflict, which names its file, the reason is still there.
func TestBrowserKeepsReasonAfterConflict(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set(ctl.Format, "1")
	w.set("/d/a", "one")
	w.set("/d/b", "one")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/d/a")
	b.resize(1280, 720)
	enter := func() { // with one event, as in slash: a separate character would press the button that gets the focus next
		b.do(chromedp.Focus(chromedp.CSS(reasonField)))
		down := input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "Enter", Text: "\r"}
		_, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, down)
		assert.Equal(t, nil, err)
	}

	b.press("Edit")
	b.typed(field, "two")
	b.typed(reasonField, "edited\r")
	b.until(texts(".history .reason"), []any{"edited"})
	b.press("Copy")
	b.typed(".confirm input", "c")
	b.typed(reasonField, "copied\r") // shows the preview
	b.untilSays(".confirm .buttons", "Copy 1 file")
	enter()
	b.until(text("#file .notice"), "Copied 1 file from /d/a.")
	b.until(text(".confirm"), "none")

	for _, c := range []struct{ path, changed, body, done string }{
		{"/d/a", "/d/a", "meanwhile", "The file was deleted. Its history is kept."},
		{"/d", "/d/b", "2 entries", "Deleted 2 files."},
	} {
		b.visit("#" + c.path)
		b.press("Delete")
		b.giveReason("retired")
		w.set(c.changed, "meanwhile")
		enter()
		b.until(text("#file .notice"), c.changed+" has changed meanwhile. Nothing was written.")
		b.untilSays("#file .body", c.body)
		b.press("Delete")
		b.until(reasonText, "retired")
		enter()
		b.until(text("#file .notice"), c.done)
	}
}

// The page refuses a long reason while the user can shorten it, and says if one was lost.
func TestBrowserReportsLostReason(t *testing.T) {
	t.Parallel()
	const lost = "The reason was not kept: a proxy has removed it, or the cluster's upgrade is not finished."
	w := newWriter(t)
	w.set(ctl.Format, "1")
	w.set("/a", "one")
	node, err := url.Parse(start(t, web.Config{Store: w.Store, Node: lone{w}}))
	assert.Equal(t, nil, err)
	forward := httputil.NewSingleHostReverseProxy(node)
	proxy := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		r.Header.Del("Doozer-Reason")
		forward.ServeHTTP(out, r)
	}))
	t.Cleanup(proxy.Close)

	b := browse(t, proxy.URL+"/#/a")
	b.press("Edit")
	b.typed(field, "two")
	b.giveReason("why")
	b.press("Save")
	b.until(text("#file .notice"), "Saved. "+lost)
	b.until(text("#file .body .text"), "two")

	b.press("Delete")
	longest := strings.Repeat("é", client.MaxReason/2)
	b.giveReason(longest + "x")
	b.press("Delete the file")
	b.until(`document.querySelector(".confirm[open] input").validationMessage`,
		fmt.Sprintf("The reason has %d bytes. The limit is %d.", client.MaxReason+1, client.MaxReason))
	b.giveReason(longest)
	b.press("Delete the file")
	b.until(text("#file .notice"), "The file was deleted. Its history is kept. "+lost)
}
