package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// panelButtons lists the labels of all buttons below the head of the file's panel.
var panelButtons = texts("#file > :not(header) button")

// A revision that the node cannot read shows no value, and offers no write.
func TestBrowserShowsNoPresentAsPast(t *testing.T) {
	t.Parallel()
	n := pasttest.NewNode(t, 3)
	for i := range 9 {
		n.Set(time.Now(), "/a", fmt.Sprint(i))
	}
	b := browse(t, start(t, web.Config{Store: n.Store, Node: lone{writerOf(t, n.Store)}})+"/#/a")
	b.resize(1280, 720)
	b.until(text("#file .body .text"), "8")
	b.typed("#time .at", "2\r")
	b.untilSays("#file .asof", "Revision 2 is before the history of this node")
	b.untilSays("#tree .note", "Revision 2 is before the history of this node")
	b.until(text("#file .body .text"), "none")
	b.until(panelButtons+`.filter((label) => label !== "Older revisions")`, []any{})
	b.untilShown()
	b.endStep("too-late")

	b.press("Back to now")
	b.until(text("#file .body .text"), "8")
	b.until(text("#file .asof"), "none")
}

// A restored value has the TTL that it had, and the dialog says so.
func TestBrowserRestoresTTL(t *testing.T) {
	t.Parallel()
	const path, link = "/t/maint", ctl.Links + "/t/maint"
	w := newWriter(t)
	w.set(ctl.Format, "1")
	w.set(path, "lasting")
	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: path, Value: []byte("on"), Rev: store.Clobber},
		{Kind: store.Set, Path: link, Value: ctl.FormatLifetime(3 * time.Second), Rev: store.Clobber},
	}))
	w.apply(store.EncodeTxn([]store.Step{{Kind: store.Del, Path: path, Rev: store.Clobber}, {Kind: store.Del, Path: link, Rev: store.Clobber}}))
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#"+path)
	b.press("Restore")
	b.until(texts(".confirm .warning"), []any{"The file had a TTL of 3s then. It gets that TTL again, and will expire."})
	b.untilDialogFits("restore")
	b.press("Restore the file")
	b.untilSays("#file .facts", "left of a TTL of 3 s")

	b.until(rowActions, []any{"5 Undo this change", "4 ", "3 ", "2 Restore"})
	b.press("Restore")
	b.untilSays(".confirm .warning", "It loses its TTL")
	w.set(path, "meanwhile")
	b.press("Restore the file")
	b.until(text("#file .notice"), path+" has changed meanwhile. Nothing was written.")
	assert.Equal(t, "6 meanwhile", w.value(path))
}

// No undo brings back the file of a session: its plan deletes the present file instead.
func TestBrowserRestoresNoFileOfSession(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set(ctl.Format, "1")
	w.set(ctl.Sessions+"/S", fmt.Sprint(time.Now().Add(time.Hour).UnixNano()))
	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: "/a", Value: []byte("owned"), Rev: store.Clobber},
		{Kind: store.Set, Path: ctl.Links + "/a", Value: []byte("S"), Rev: store.Clobber},
	}))
	w.apply(store.EncodeTxn([]store.Step{{Kind: store.Del, Path: "/a", Rev: store.Clobber}, {Kind: store.Del, Path: ctl.Links + "/a", Rev: store.Clobber}}))
	w.set("/a", "lasting")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/a")
	b.until(rowActions, []any{"5 Undo this change", "4 ", "3 "})

	// A row from the journal can lack the mark of its session, and then has the button.
	b.until(`import("/static/restore.js").then(({ confirmRestore }) => confirmRestore("/a", { rev: 3 })).catch((err) => err.message)`,
		"That value belonged to a session, and cannot be restored.")
}

// The root, and a directory that is newer than the selected revision, can return to that revision.
func TestBrowserUndoesRootAndNewDirectory(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set(ctl.Format, "1")
	w.set("/old", "good")
	w.set("/old", "bad")
	w.set("/new/a", "1")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/new?rev=2")
	b.resize(1280, 720)
	b.until(text("#file .facts"), "This directory did not exist at that time.")
	b.press("Undo all later changes")
	b.press("Delete 1 file")
	b.until(text("#file .notice"), "This is again as it was at revision 2.")

	b.press("×")
	b.press("Actions for the whole tree")
	b.until(panelButtons, []any{"Download", "Undo all later changes"})
	b.endStep("root")
	b.press("Download")
	b.untilSays("#file .notice", "doozer import all.jsonl /")
	b.press("Undo all later changes")
	b.press("Write 1 file")
	b.until(text("#file .notice"), "This is again as it was at revision 2.")
	assert.Equal(t, "6 good, 0 ", w.value("/old")+", "+w.value("/new/a"))

	b.press("Back to now")
	b.until(panelButtons, []any{"Upload", "Download", "Create"})
	b.press("×")
	b.until(text("#file"), "none")
}

// slideTo moves the time slider to a position, as with the mouse.
func (b *tab) slideTo(position int) {
	b.t.Helper()
	b.until(`document.querySelector("#time .slider").max`, "1000")
	b.eval(fmt.Sprintf(`{
	  const slider = document.querySelector("#time .slider");
	  slider.value = %d;
	  for (const type of ["input", "change"]) slider.dispatchEvent(new Event(type));
	}`, position))
}

// The slider measures time, however the revisions are spread over it.
func TestBrowserSlidesThroughTime(t *testing.T) {
	t.Parallel()
	n, now := pasttest.NewNode(t, 2000), time.Now()
	n.Set(now.Add(-100*time.Hour), "/a", "days ago")
	n.Set(now.Add(-5*time.Hour), "/a", "hours ago")
	for range 1000 {
		n.Set(now.Add(-time.Minute), "/a", "a minute ago")
	}
	n.Set(now, "/a", "now")
	b := browse(t, start(t, web.Config{Store: n.Store, Node: lone{writerOf(t, n.Store)}, Past: past.New(n.Store, n)})+"/#/a")
	for position, value := range map[int]string{0: "days ago", 200: "days ago", 500: "hours ago", 1000: "now"} {
		b.slideTo(position)
		b.until(text("#file .body .text"), value)
		b.until(`document.querySelector("#time .slider").valueAsNumber`, float64(position))
	}
	b.enterMoment("4h")
	b.until(text("#file .body .text"), "hours ago")
	b.until(`Math.round(document.querySelector("#time .slider").value / 50)`, 7.0)
}

// A slow search for a time does not take the page back into the past after the user has left it.
func TestBrowserDropsOutdatedSearch(t *testing.T) {
	t.Parallel()
	n, now := pasttest.NewNode(t, 2000), time.Now()
	n.Set(now.Add(-100*time.Hour), "/a", "days ago")
	n.Set(now.Add(-5*time.Hour), "/a", "hours ago")
	n.Set(now, "/a", "now")
	url := start(t, web.Config{Store: n.Store, Node: lone{writerOf(t, n.Store)}, Past: past.New(n.Store, n)})
	b := browse(t, url+"/#/a")
	b.enterMoment("4h")
	b.until(text("#file .body .text"), "hours ago")

	const isSearching = `document.querySelector("#time .moment").ariaBusy`
	b.eval(`{
	  const direct = fetch, gate = Promise.withResolvers();
	  globalThis.release = gate.resolve;
	  globalThis.fetch = (...args) => gate.promise.then(() => direct(...args));
	}`)
	b.enterMoment("50h")
	b.until(isSearching, "true")
	b.press("Back to now")
	b.until(isSearching, "false")
	b.eval(`release()`)
	b.until(text("#file .body .text"), "now")
}
