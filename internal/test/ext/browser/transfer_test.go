package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

func TestBrowserCopiesAndMoves(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	w.set("/ctl/sess/s", "")
	w.set("/ctl/link/staging/leader", "s")
	for _, name := range []string{"db", "limit", "leader", "keys/secret"} {
		w.set("/staging/"+name, "staged")
	}
	w.set("/app/prod/db", "old")
	b := browseAsUser(t, w, "read /staging/*\nwrite /app/**\nread /app/fixed", "#/")
	b.do(chromedp.EmulateViewport(1280, 720))
	preview := func(to string) { b.typed(".confirm input", to+"\r") }

	// A directory offers an undo and a new file only if the user may write some of it.
	const offers = `[...document.querySelectorAll("#file .undo button, #file .new-file button")]
	  .filter((el) => !el.hidden).map((el) => el.textContent)`
	b.visit("#/app")
	b.until(offers, []any{"Create", "Undo the last change"})
	b.visit("#/staging")
	b.until(texts("#file > .buttons button"), []any{"Copy", "Download"})
	b.until(offers, []any{})
	b.press("Copy")
	preview("/other")
	b.until(text(".preview"), "Your permissions do not allow this.")
	preview("/app/prod")
	b.until(texts(".preview li"), []any{"/app/prod/db replacedoldstaged", "/app/prod/limit new"})
	b.untilSays(".warnings", "Files of sessions are left out: /staging/leader.")
	b.untilDialogFits("copy")
	b.press("Copy 2 files, and replace 1")
	b.until("location.hash", "#/app/prod")
	assert.Equal(t, "10 staged", w.value("/app/prod/db"))

	// A write after the preview is not lost.
	b.press("Move")
	preview("live")
	b.untilSays(".preview", "/app/live/db")
	w.set("/app/prod/db", "hotfix")
	b.press("Move 2 files")
	b.until(text("#file .notice"), "/app/prod/db was changed after the preview. Nothing was written.")

	// The dialog still has the path. A file that the preview did not show stays.
	b.press("Move")
	b.press("Preview")
	b.untilSays(".preview", "/app/live/db")
	w.set("/app/prod/late", "1")
	b.press("Move 2 files")
	b.until(text("#file .notice"),
		"Moved 2 files from /app/prod. Written after the preview, and not moved: /app/prod/late.")
	assert.Equal(t, "0 , 14 hotfix", w.value("/app/prod/db")+", "+w.value("/app/live/db"))

	// An undo of the target alone would delete the only copy.
	b.press("Undo the last change")
	b.until(undated("#file .undo p")+`.split(". ")[0]`, "The change of revision 14 moved files here")
	b.endStep("moved")
	b.press("Move the files back")
	b.press("Move 2 files back")
	b.untilSays("#file .notice", "is undone.")
	assert.Equal(t, "15 hotfix, 0 ", w.value("/app/prod/db")+", "+w.value("/app/live/db"))

	// Another path needs another preview.
	b.visit("#/app/prod/db")
	b.press("Rename")
	for to, why := range map[string]string{
		"a#":      "a name cannot have the character '#'",
		"a\u2013": "has the character U+2013",
		"a//b":    "a name cannot be empty",
		"a\u0430": "mixes Latin and Cyrillic letters",
	} {
		preview(to)
		b.untilSays(".preview", why)
	}
	for to, path := range map[string]string{"../x": "/app/x", "./y": "/app/prod/y", "..": "/app/db", "../../../app/z": "/app/z"} {
		preview(to)
		b.until(texts(".preview li code"), []any{path})
	}
	preview("wrong")
	b.untilSays(".preview", "/app/prod/wrong")
	b.typed(".confirm input", "/app/")
	b.press("Preview")
	b.press("Rename 1 file")
	b.until(rowActions, []any{"16 Undo this change"})
	b.until(focused, "/app/db")
	assert.Equal(t, "0 , 16 hotfix", w.value("/app/prod/db")+", "+w.value("/app/db"))
	b.endStep("renamed")
	b.do(chromedp.EmulateViewport(390, 720))
	b.endStep("renamed")

	// On a phone, the panel of a directory stays open for the outcome.
	b.visit("#/app/prod")
	b.press("Actions for this directory")
	b.press("Copy")
	preview("/app/again")
	b.press("Copy 2 files")
	b.until(text("#file .notice"), "Copied 2 files from /app/prod.")
	b.until(focused, "/app/again")
}

// A plan says so if a file without a TTL gets one.
func TestBrowserWarnsOfExpiry(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: "/staging/flag", Value: []byte("trial"), Rev: store.Clobber},
		{Kind: store.Set, Path: ctl.Links + "/staging/flag", Value: ctl.FormatLifetime(time.Hour), Rev: store.Clobber},
	}))
	w.set("/prod/flag", "lasting")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/staging")
	b.do(chromedp.EmulateViewport(1280, 720))
	for _, verb := range []string{"Copy", "Move"} {
		b.press(verb)
		b.typed(".confirm input", "/prod\r")
		b.untilSays(".warnings", "/prod/flag has no TTL now. It gets one, and will expire.")
		b.press("Cancel")
		b.until(text(".confirm"), "none")
	}

	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: "/staging/flag", Value: []byte("final"), Rev: store.Clobber},
		{Kind: store.Del, Path: ctl.Links + "/staging/flag", Rev: store.Clobber},
	}))
	b.press("Undo the last change")
	b.untilSays(".warnings", "/staging/flag has no TTL now. It gets one, and will expire.")
	b.until(text(".confirm .danger"), "Write 1 file") // the step for the TTL is no file
}

// A preview has a button for the differences that it does not show at first.
func TestBrowserPreviewsAllDifferences(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	for i := range 30 {
		w.set(fmt.Sprint("/staging/", i), "new")
		w.set(fmt.Sprint("/prod/", i), "old")
	}
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/staging")
	b.resize(1280, 720)
	b.press("Copy")
	b.typed(".confirm input", "/prod\r")
	b.untilSays(".confirm .more", "And 10 more differences.")
	b.press("Show more")
	b.until(texts(".confirm .diff")+".length", 30.0)
	b.until(text(".confirm .more"), "")
}

// upload chooses a file, whose content is an expression.
func (b *tab) upload(name, content string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`(() => {
	  const input = document.querySelector("#file input[type=file]"), chosen = new DataTransfer();
	  chosen.items.add(new File([%s], %q));
	  return input && Object.assign(input, { files: chosen.files }).dispatchEvent(new Event("change"));
	})()`, content, name), true)
}

func TestBrowserUploads(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	w.set("/app/a.json", "{}")
	b := browseAsUser(t, w, "write /app/**", "#/app/a.json")
	b.do(chromedp.EmulateViewport(1280, 720))
	b.upload("broken.json", `"{"`)
	b.untilSays(".confirm", "JSON")
	b.untilDialogFits("upload")
	w.set("/app/a.json", "[]")
	b.press("Upload anyway")
	b.until(text("#file .notice"), "/app/a.json has changed meanwhile. Nothing was written.")

	b.visit("#/app")
	b.upload("large", fmt.Sprintf("new Uint8Array(%d)", store.MaxValue+1))
	b.untilSays("#file .notice", "the limit of a value")
	b.upload("a (1).txt", `""`)
	b.until(text("#file .notice"), `This path is invalid: "/app/a (1).txt": `+
		"a name cannot have the character ' ', so escape it, such as by %20. Nothing was written.")
	b.upload("?.json", `""`) // as a glob, it would match a file
	b.untilSays("#file .notice", "only a glob can have the character '?'.")
	b.upload("key.der", "new Uint8Array([0, 255, 13, 10])")
	b.press("Upload the file")
	b.until(text("#file .notice"), "Uploaded key.der to /app/key.der.")
	assert.Equal(t, "6 \x00\xff\r\n", w.value("/app/key.der"))
}

// A move takes a file out of another user's denial only on request.
func TestBrowserRefusesToExposeFiles(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	w.set("/ctl/user/job", "read /app/**\nnone /app/keys")
	w.set("/app/keys/tls", "private")
	b := browseAsUser(t, w, "write /**", "#/app/keys")
	b.press("Move")
	b.typed(".confirm input", "/app/public\r")
	b.untilSays(".preview", "This could expose a forbidden file: a user could read /app/public/tls")
	b.press("Expose the files, and preview")
	b.untilSays(".warnings", "a user could read /app/public/tls")
	b.press("Move 1 file")
	b.until("location.hash", "#/app/public")
}
