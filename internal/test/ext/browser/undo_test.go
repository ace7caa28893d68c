package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

const (
	undoAnswer = "#file .undo > :last-child"
	undoFiles  = `[...document.querySelectorAll(".confirm :is(h3, .diff, .quiet)")].map((el) => el.textContent)`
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
	b.press("Undo this change")
	b.until(undoFiles, []any{"two" + strings.TrimSpace(markup)})
	b.press("Cancel")
	b.until(undoFiles, []any{})
	b.press("Undo this change")
	b.press("Write 1 file")
	b.until(text("#file .notice"), "The change of revision 4 is undone.")
	assert.Equal(t, "8 "+markup, w.value("/d/text"))

	b.visit("#/d?rev=4")
	b.press("Undo all later changes")
	b.until(undoFiles, []any{
		"/d/binary",
		"a binary value",
		"/d/new/file",
		"x",
		"/d/text",
		strings.TrimSpace(markup) + "two",
	})
	b.until(`document.querySelectorAll("img").length`, 0.0)
	w.set("/d/text", "meanwhile")
	b.press("Write 2 files, and delete 1")
	b.until(text("#file .notice"), "/d/text has changed meanwhile. Nothing was written.")
	assert.Equal(t, "9 meanwhile", w.value("/d/text"))
	b.press("Undo all later changes")
	b.press("Write 2 files, and delete 1")
	b.until(text("#file .notice"), "This is again as it was at revision 4.")
	assert.Equal(t, "11 two", w.value("/d/text"))
	assert.Equal(t, "11 \x00\xff", w.value("/d/binary"))
	_, rev := w.View().Get("/d/new/file")
	assert.Equal(t, int64(store.Missing), rev)

	b.press("Undo all later changes")
	b.until(text(undoAnswer), "The files are as they were. There is nothing to write.")

	// The plan guards only its own files, so the outcome names the others that have changed.
	w.set("/d/new/file", "x")
	b.press("Undo all later changes")
	b.untilSays(".confirm .buttons", "Delete 1 file")
	w.set("/d/text", "meanwhile")
	w.del("/d/binary")
	b.press("Delete 1 file")
	b.until(text("#file .notice"), "The files of the preview are again as they were at revision 4. "+
		"Changed after the preview, and not restored: /d/binary, /d/text.")

	b.visit("#/ctl/format")
	b.until(text("#file .facts"), "revision 1, 1 B")
	b.until(`[...document.querySelectorAll("#file button")].some((el) => el.offsetParent && /^(Undo|Bring)/.test(el.textContent))`,
		false)
	b.assertClean(url, preFailed)
}

// A large undo takes several transactions. It leaves the files of sessions alone, and files that
// change meanwhile.
func TestBrowserUndoesInParts(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	const n = store.MaxSteps + 10
	for _, value := range []string{"good", "bad"} {
		for i := range n {
			w.set(fmt.Sprint("/d/", i), value)
		}
	}
	w.set("/ctl/sess/s", "")
	w.set("/ctl/link/d/server", "s")
	w.set("/d/server", "address")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})

	b := browse(t, fmt.Sprint(url, "/#/d?rev=", n+1))
	b.press("Undo all later changes")
	b.until(`document.querySelector(".confirm .warning")?.textContent.split(":")[0]`, "This is not one transaction, but 3")
	b.untilDialogFits("undo-parts")
	b.press("Show more")
	b.until(texts(".confirm h3")+".length", 100.0)
	b.untilSays(".confirm .more", fmt.Sprintf("And %d more differences.", n-100))
	w.set("/d/7", "meanwhile")
	b.giveReason("bad push")
	b.press(fmt.Sprintf("Write %d files", n))
	b.until(text("#file .notice"),
		fmt.Sprintf("Not everything is as it was at revision %d: /d/7 could not be restored.", n+1))

	count := map[string]int{}
	w.View().Walk(store.MustCompileGlob("/d/*"), func(_ string, value []byte, _ int64) bool {
		count[string(value)]++
		return true
	})
	assert.Equal(t, map[string]int{"good": n - 1, "meanwhile": 1, "address": 1}, count)

	// All parts are one command, also those that were split again.
	b.visit("#changes")
	b.until(texts("#changes > .log > :first-child > :is(.kind, .name, .reason)"),
		[]any{"undo", fmt.Sprint(n-1, " files in /d/"), "bad push"})
}

// Two old paths are taken after the preview. The large values have no room in one transaction.
func TestBrowserKeepsValuesThatCannotMoveBack(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	values := map[string]string{"a": "a", "b": "b", "large": strings.Repeat("\xff", store.MaxValue*2/3)}
	w.set("/d/to/large", values["large"]+"replaced")
	for name, value := range values {
		w.set("/d/from/"+name, value)
	}
	fields := origin.AppendNote(nil, undo.NewMark(undo.Move).ForPart(w.View().Rev(), true, true).Note(""))
	var move []store.Step
	for name, value := range values {
		move = append(move,
			store.Step{Kind: store.Set, Path: "/d/to/" + name, Rev: store.Clobber, Value: []byte(value), Fields: fields},
			store.Step{Kind: store.Del, Path: "/d/from/" + name, Rev: store.Clobber, Fields: fields})
	}
	w.apply(store.EncodeTxn(move))

	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/d")
	b.press("Undo the last change")
	b.untilSays(".warnings", "This is not one transaction")
	w.set("/d/from/b", "taken")
	w.set("/d/from/large", "taken")
	b.press("Move 2 files back, and write 2")
	b.untilSays("#file .notice", "except for /d/from/b and 2 more")
	for name, dir := range map[string]string{"a": "/d/from/", "b": "/d/to/", "large": "/d/to/"} {
		value, _ := w.View().Get(dir + name)
		assert.T(t, string(value) == values[name], dir+name)
	}
}

// A write of the same value is not the last change.
func TestBrowserUndoSkipsTheSameValue(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for _, value := range []string{"good", "bad", "bad"} {
		w.set("/d/a", value)
	}
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/d")
	b.press("Undo the last change")
	b.press("Write 1 file")
	b.until(text("#file .notice"), "The change of revision 2 is undone in /d.")
	assert.Equal(t, "4 good", w.value("/d/a"))

	// A deletion that is too large for a plan says so first.
	b.until(`import("./static/directory.js").then((m) => void m.confirmDeletion({ path: "/d", count: 100001, sessions: 0, undoBy: "command" }, {})) && true`, true)
	b.untilSays(".confirm", "cannot undo the deletion of so many files")
}

// A row of a history takes back its change in all files, and keeps the writes since.
func TestBrowserUndoesOneChange(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	var deletions []store.Step
	for _, path := range []string{"/jobs/1", "/jobs/2", "/jobs/3"} {
		w.set(path, "queued")
		deletions = append(deletions, store.Step{Kind: store.Del, Path: path, Rev: store.Clobber})
	}
	w.apply(store.EncodeTxn(deletions))
	w.set("/jobs/3", "again")
	w.set("/jobs/4", "new")

	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/jobs/1")
	b.press("Undo this change") // the topmost is the deletion
	b.untilSays(".warnings", "Changed again since, and left alone: /jobs/3.")
	b.press("Write 2 files")
	b.until(text("#file .notice"), "The change of revision 5 is undone, except for /jobs/3.")
	for path, want := range map[string]string{
		"/jobs/1": "8 queued", "/jobs/2": "8 queued", "/jobs/3": "6 again", "/jobs/4": "7 new",
	} {
		assert.Equal(t, want, w.value(path))
	}
}

// Each command in the view "Changes" has its undo, and each difference of a plan has its path.
func TestBrowserUndoesInChanges(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	for _, value := range []string{"good", "bad"} {
		w.apply(store.EncodeTxn([]store.Step{
			{Kind: store.Set, Path: "/d/a", Rev: store.Clobber, Value: []byte(value + "A")},
			{Kind: store.Set, Path: "/d/b", Rev: store.Clobber, Value: []byte(value + "B")},
		}))
	}
	preview := []any{"/d/a", "badAgoodA", "/d/b", "badBgoodB"}
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/d/b")
	b.press("Undo this change")
	b.until(undoFiles, preview)
	b.press("Cancel")

	b.visit("#changes")
	b.press("Undo") // the topmost
	b.until(undoFiles, preview)
	w.set("/later", "stays")
	b.press("Write 2 files")
	b.until(text("#changes .notice"), "The change of revision 3 is undone.")
	assert.Equal(t, []string{"5 goodA", "5 goodB", "4 stays"}, []string{w.value("/d/a"), w.value("/d/b"), w.value("/later")})
	b.until(texts("#changes .tools button"), []any{"Pause"})
	b.until(text("#changes > .log > :first-child > .kind"), "undo")
}

// The page of a deleted directory offers the undo, also if only the journal still has the deletion.
func TestBrowserUndoesEarlierDeletion(t *testing.T) {
	t.Parallel()
	for _, history := range []int{100, 3} {
		n, now := pasttest.NewNode(t, history), time.Now()
		n.Set(now, "/ctl/format", "1")
		n.Set(now, "/d/a", "1")
		n.Set(now, "/d/e/b", "2")
		from := origin.Origin{Time: now, Author: "10.0.3.7"} // a deletion without an author is an expiry
		deletion, err := store.EncodeTxn([]store.Step{
			{Kind: store.Del, Path: "/d/a", Rev: store.Clobber, Fields: from.AppendFields(nil)},
			{Kind: store.Del, Path: "/d/e/b", Rev: store.Clobber, Fields: from.AppendFields(nil)},
		})
		assert.Equal(t, nil, err)
		rev := n.CommitMutation(deletion)
		for range 10 {
			rev = n.Set(now, "/other", "")
		}
		w := writerOf(t, n.Store)
		b := browse(t, start(t, web.Config{Store: n.Store, Node: lone{w}, Past: past.New(n.Store, n)})+"/#/d")
		b.untilSays("#file .origin", "deleted")
		b.press("Undo the last change")
		b.press("Write 2 files")
		b.until(text("#file .body p"), "A directory with 2 entries.")
		assert.Equal(t, fmt.Sprint(rev+1, " 2"), w.value("/d/e/b"))

		b.visit("#/never")
		b.until(texts("#file > .buttons button"), []any{"Create it", "Upload"})
		b.until(`document.querySelector("#file .undo button").hidden`, true)
	}
}

// Without a journal, the question says if a deletion does not fit into the history.
func TestBrowserWarnsOfFinalDeletion(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for _, path := range []string{"/many/1", "/many/2", "/many/3", "/small/1"} {
		w.set(path, "")
	}
	w.set("/large/1", strings.Repeat("x", 2000))
	node := &fakeNode{Node: lone{w}, status: proto.Status{MaxHistory: 3, MaxHistoryBytes: 2000}}
	b := browse(t, start(t, web.Config{Store: w.Store, Node: node})+"/#/")
	b.do(chromedp.EmulateViewport(1280, 720))
	b.until(text("#count"), "5 files")
	check := func(dir string, isFinal bool) {
		t.Helper()
		b.visit("#" + dir)
		b.until(text("#file .path"), dir)
		b.press("Delete")
		b.untilSays(".confirm h2", dir)
		b.until(text(".confirm")+`.includes("cannot be undone")`, isFinal)
		b.untilDialogFits("delete")
		b.press("Cancel")
	}
	check("/many", true)
	check("/small", false)
	check("/large", true)
	node.reports(&proto.RecoveryStatus{On: true})
	check("/many", false)
}
