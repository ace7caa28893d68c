package browser

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

const (
	field     = "#file textarea"
	fieldText = `document.querySelector("#file textarea")?.value`
	preFailed = "412 (Precondition Failed)"
)

func TestBrowserEdits(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one\n")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/a")
	b.press("Edit")
	b.until(fieldText, "one\n")
	b.until(text("#file .ending"), "4 B, ends with a newline")
	b.typed(field, "two\r")
	b.press("Save")
	b.until(text("#file .body .text"), "two\n")
	b.until(texts("#file .diff .new"), []any{"two", "one"})
	assert.Equal(t, "2 two\n", w.value("/a"))

	// The line endings of Windows are kept.
	w.set("/a", "x\r\ny\r\n")
	b.until(text("#file .facts"), "revision 3, 6 B")
	b.press("Edit")
	b.typed(field, "x\ry\rz")
	b.do(chromedp.KeyEvent("s", chromedp.KeyModifiers(2))) // ctrl-s
	b.until(text("#file .facts"), "revision 4, 7 B")
	assert.Equal(t, "4 x\r\ny\r\nz", w.value("/a"))

	b.press("Delete")
	b.press("Delete the file")
	b.until(text("#file .facts"), "There is no file here.")
	b.until(texts("#file .history .rev"), []any{"5", "4", "3", "2", "1"})
	b.press("Restore") // the topmost is that of revision 4
	b.press("Restore the file")
	b.until(text("#file .facts"), "revision 6, 7 B")
	assert.Equal(t, "6 x\r\ny\r\nz", w.value("/a"))

	b.visit("#/dir/new")
	b.press("Create it")
	b.typed(field, "n")
	b.press("Save")
	b.until(text("#file .facts"), "revision 7, 1 B")
	b.visit("#/dir")
	b.until(text("#file .body p"), "A directory with 1 entry.")
	b.typed("#file .new-file input", "other")
	b.press("Create")
	b.until("location.hash", "#/dir/other")
	b.typed(field, "o")
	b.press("Save")
	b.until(text("#file .facts"), "revision 8, 1 B")
	assert.Equal(t, "8 o", w.value("/dir/other"))

	b.visit("#/")
	b.press("New file")
	b.typed("dialog input", "top new\r")
	b.untilSays("dialog .message", `"/top new": a name cannot have the character ' '`)
	b.endStep("invalid")
	b.typed("dialog input", "top/new\r")
	b.until("location.hash", "#/top/new")
	b.typed(field, "t")
	b.press("New file") // the same name again: the typed text is still there
	b.typed("dialog input", "/top/new\r")
	b.until(text("dialog"), "none")
	b.press("Save")
	b.until(text("#file .facts"), "revision 9, 1 B")
	assert.Equal(t, "9 t", w.value("/top/new"))
	b.assertClean(url, "400 (Bad Request)")
}

// The page writes and reads files whose names are escaped in addresses.
func TestBrowserEscapesNames(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/format", "1")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/")
	b.press("New file")
	b.typed("dialog input", "größe/a:b@c%41+d\r")
	b.until("location.hash", "#/gr%C3%B6%C3%9Fe/a:b@c%2541+d")
	b.typed(field, "x")
	b.press("Save")
	b.until(text("#file .facts"), "revision 2, 1 B")
	assert.Equal(t, "2 x", w.value("/größe/a:b@c%41+d"))
	b.visit("#/")
	b.visit("#/gr%C3%B6%C3%9Fe/a%3Ab%40c%2541%2Bd") // as other programs write it
	b.until(text("#file .body .text"), "x")
	b.until(`fetch(document.querySelector("#file a[download]").href).then((answer) => answer.text())`, "x")
	b.assertClean(url)
}

// If others write the file meanwhile, the user can choose between both versions.
func TestBrowserShowsConflict(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/a")
	b.press("Edit")
	w.set("/a", "nobody typed yet, so the editor goes along")
	b.until(fieldText, "nobody typed yet, so the editor goes along")

	b.typed(field, "mine")
	w.set("/a", "<b>theirs</b>")
	b.until(text(".conflict .new"), "<b>theirs</b>")
	b.until(fieldText, "mine")
	b.typed(field, "mine, further")
	w.set("/a", "later still")
	b.until(text("#file .facts"), "revision 4, 11 B")
	b.press("Overwrite that change") // the file is no longer at revision 3
	b.until(text(".conflict .new"), "later still")
	b.until(fieldText, "mine, further")
	b.press("Overwrite that change")
	b.until(text("#file .facts"), "revision 6, 13 B") // the failed write took a revision, too
	assert.Equal(t, "6 mine, further", w.value("/a"))
	b.until(focused, "/a")

	b.press("Edit")
	b.typed(field, "not wanted")
	w.del("/a")
	b.until(text(".conflict h3"), "The file was deleted meanwhile.")
	b.press("Leave it deleted")
	b.until(text("#file .facts"), "There is no file here.")
	b.press("Resume editing") // the text is still not lost
	b.until(fieldText, "not wanted")
	b.press("Create it with your text")
	b.until(text("#file .facts"), "revision 8, 10 B")
	b.assertClean(url, preFailed)
}

// An edit survives while the user looks at other files, or at the past.
func TestBrowserKeepsEdits(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	w.set("/b", "other")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/a")
	b.press("Edit")
	b.typed(field, "mine")
	b.visit("#/b")
	b.until(text("#file .body .text"), "other")
	b.visit("#/a?rev=1")
	b.until(text("#file .body .text"), "one")
	b.until(`[...document.querySelectorAll("#file button")].some((el) => el.textContent === "Edit")`, false)
	b.visit("#/a")
	b.until(fieldText, "mine")
	b.press("Save")
	b.until(text("#file .facts"), "revision 3, 4 B")
	b.assertClean(url)
}

// fickle is a node whose writes end as the test chooses.
type fickle struct {
	lone
	commit func(*api.Proposal) (int64, error)
}

func (f *fickle) Propose(ps []api.Proposal) { apitest.Answer(ps, f.commit) }

func TestBrowserKeepsTextOfFailedWrites(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	node := &fickle{lone: lone{w}}
	node.commit = func(*api.Proposal) (int64, error) { return 0, api.ErrReadonly }
	url := start(t, web.Config{Store: w.Store, Node: node})
	b := browse(t, url+"/#/a")
	b.press("Edit")
	b.typed(field, "mine")
	b.press("Save")
	b.until(text("#file .message"),
		"This node cannot write now; another one may. Nothing was written; your text is still here.")

	node.commit = func(*api.Proposal) (int64, error) { return 0, api.ErrOutcomeUnknown }
	b.press("Save")
	b.until(text("#file .message")+`.split(";")[0]`, "It is not known whether this will be written")
	b.until(fieldText, "mine")

	// The connection ends without an answer.
	node.commit = func(*api.Proposal) (int64, error) { panic(http.ErrAbortHandler) }
	b.press("Save")
	b.until(text("#file .message")+` === "Saving…"`, false)
	b.until(fieldText, "mine")

	// The text was written after all.
	w.set("/a", "mine")
	b.until(text("#file .body .text"), "mine")

	// The text was written, but the node did not confirm it.
	node.commit = func(p *api.Proposal) (int64, error) {
		_, err := node.lone.Commit(p)
		return 0, errors.Join(err, api.ErrOutcomeUnknown)
	}
	b.press("Edit")
	b.typed(field, "again")
	b.press("Save")
	b.until(text("#file .body .text"), "again")
	b.assertClean(url, "503 (Service Unavailable)", "504 (Gateway Timeout)", "net::ERR_EMPTY_RESPONSE")
}

// The editor also closes if the page has read the new content before the write is answered.
func TestBrowserClosesEditorAfterLateAnswer(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	held, answer := context.WithCancel(t.Context())
	defer answer()
	node := &fickle{lone{w}, func(p *api.Proposal) (int64, error) {
		rev, err := lone{w}.Commit(p)
		<-held.Done()
		return rev, err
	}}

	url := start(t, web.Config{Store: w.Store, Node: node})
	b := browse(t, url+"/#/a")
	b.press("Edit")
	b.typed(field, "late")
	b.press("Save")
	b.until(text("#file .facts"), "revision 2, 4 B")
	answer()
	b.until(text("#file .body .text"), "late")
	b.assertClean(url)
}

// If all clients may read, but writes require a secret, the browser asks for the secret when it is
// needed.
func TestBrowserAsksForSecret(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	secrets, err := access.New("open", "")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: w.Store, Node: lone{w}, Secrets: secrets})
	b := browse(t, url+"/#/a")
	asked := b.giveSecret("open")
	b.press("Edit")
	b.typed(field, "two")
	b.press("Save")
	b.until(text("#file .body .text"), "two")
	assert.Equal(t, int64(1), asked.Load())
	b.assertClean(url)
}

// A browser that has received the secret once sends it with every request of the page.
func TestBrowserWithSecret(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	long := strings.Repeat("0123456789", 50)
	w.set("/long", long)
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: w.Store, Secrets: secrets})
	b := browse(t, strings.Replace(url, "http://", "http://me:ro@", 1)) // as if the user had typed it
	b.do(chromedp.Navigate(url))
	b.untilShown("/long", "[1] "+long[:200])
	b.until(`fetch("/v1/files/long").then((answer) => answer.text())`, long)
	w.set("/new", "one")
	b.untilShown("/long", "[1] "+long[:200], "/new", "[2] one")
}

// giveSecret answers the browser's prompts for a password, as its user would, and counts them.
func (b *tab) giveSecret(secret string) *atomic.Int64 {
	b.t.Helper()
	asked := &atomic.Int64{}
	err := chromedp.Listen(b.ctx, func(ev any) {
		switch ev := ev.(type) { // a listener must not wait for the browser
		case *fetch.EventRequestPaused:
			go chromedp.Call(b.ctx, fetch.ContinueRequest, fetch.ContinueRequestParams{RequestID: ev.RequestID})
		case *fetch.EventAuthRequired:
			asked.Add(1)
			answer := fetch.AuthChallengeResponse{Response: "ProvideCredentials", Username: "any", Password: secret}
			go chromedp.Call(b.ctx, fetch.ContinueWithAuth, fetch.ContinueWithAuthParams{
				RequestID:             ev.RequestID,
				AuthChallengeResponse: &answer,
			})
		}
	})
	if err != nil {
		b.t.Fatal(err)
	}

	yes := true
	if _, err := chromedp.Call(b.ctx, fetch.Enable, fetch.EnableParams{HandleAuthRequests: &yes}); err != nil {
		b.t.Fatal(err)
	}
	return asked
}

const focused = `document.activeElement.textContent`

// The focus stays in the panel after each step, and returns to the tree when the panel is closed.
func TestBrowserKeepsFocus(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/a")
	b.press("Edit")
	b.press("Cancel")
	b.until(focused, "/a")
	b.press("Delete")
	b.until(focused, "Cancel")
	b.press("Cancel")
	b.until(focused, "Delete")

	// A change during the question replaces the button that has opened it.
	b.press("Delete")
	w.set("/a", "two")
	b.until(text("#file .body .text"), "two")
	b.press("Cancel")
	b.until("document.activeElement.id", "file")
	b.visit("#/a?rev=1")
	b.press("Back to now")
	b.until(`document.activeElement.matches("#time *")`, true)

	b.press("Delete")
	b.press("Delete the file")
	b.until(text("#file .facts"), "There is no file here.")
	b.until(focused, "/a")
	b.press("×")
	b.until(`document.activeElement.role`, "tree")
	b.assertClean(url)
}

// returning is a node that hears no majority until back is set.
type returning struct {
	cutOff
	back *atomic.Bool
}

func (n returning) Status(ctx context.Context) (*proto.Status, error) {
	if n.back.Load() {
		return n.lone.Status(ctx)
	}
	return n.cutOff.Status(ctx)
}

// While the node takes no writes, no file can be edited. Once it takes writes again, the buttons
// return.
func TestBrowserOffersNoEditWithoutMajority(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	w.set("/b", "two")
	node := returning{cutOff{lone{w}}, new(atomic.Bool)}
	url := start(t, web.Config{Store: w.Store, Node: node})
	b := browse(t, url+"/#/a")
	for _, file := range []string{"one", "two"} {
		b.until(text("#file .body .text"), file)
		b.until(text("#file .notice"), "Nothing can be written now: this node has lost quorum.")
		b.until(texts("#file > .buttons button"), []any{})
		b.visit("#/b")
	}

	node.back.Store(true)
	w.set("/ctl/node/a/applied", "1") // a pulse
	b.until(texts("#file > .buttons button"), []any{"Edit", "Rename", "Copy", "Delete", "Upload"})
	b.until(text("#file .notice"), "none")
	b.assertClean(url)
}

// The editor asks before it breaks JSON, and can still save it.
func TestBrowserWarnsOfBrokenJSON(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a.json", "[]")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/a.json")
	b.press("Edit")
	b.typed(field, "[1,\r]")
	b.press("Save")
	b.untilSays(".confirm", "The new text is not valid JSON: line 2: ")
	b.press("Cancel")
	b.until("document.activeElement.selectionStart", 4.0)
	assert.Equal(t, "1 []", w.value("/a.json"))
	b.press("Save")
	b.press("Save anyway")
	b.until(text("#file .facts"), "revision 2, 5 B")

	// A template gets a notice, and no question.
	w.set("/a.json", "{{.old}}")
	b.until(text("#file .facts"), "revision 3, 8 B")
	b.press("Edit")
	b.typed(field, "{{.a}}")
	b.press("Save")
	b.untilSays("#file .notice", "Saved. The new text was not checked")
	b.until(text("#file .facts"), "revision 4, 6 B")

	// A proxy that refuses the check does not prevent the write.
	b.eval(`{
	  const real = fetch;
	  window.fetch = (url, how) => url.includes("check-edit") ? new Response("", { status: 405 }) : real(url, how);
	}`)
	b.press("Edit")
	b.typed(field, "[]")
	b.press("Save")
	b.untilSays(".confirm", "was not checked")
	b.press("Save anyway")
	b.until(text("#file .facts"), "revision 5, 2 B")
	b.until(text("#file .notice"), "none")
}

// Each line has a number next to its first row, also if it wraps, and after the field has scrolled.
func TestBrowserNumbersLines(t *testing.T) {
	t.Parallel()
	const isAligned = `(() => {
	  const [field, copy] = document.querySelector(".numbered").children;
	  return [...copy.children].map((line) => line.textContent).join("\n") === field.value && field.scrollTop > 0 &&
	    ["scrollHeight", "scrollTop", "clientWidth"].every((size) => Math.abs(field[size] - copy[size]) <= 1);
	})()`
	const lastNumber = `getComputedStyle(document.querySelector(".line-numbers > :last-child"), "::before").content`
	w := newWriter(t)
	w.set("/a", strings.Repeat("short: 1\n\n\tkey: "+strings.Repeat("x", 150)+"\ntext: "+strings.Repeat("some  words ", 15)+"\n", 100))
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/a")
	b.press("Edit")
	for _, width := range []int64{1280, 390} {
		b.do(chromedp.EmulateViewport(width, 800))
		b.keys("one\r\rtwo" + kb.ArrowUp + kb.Backspace)
		b.until(isAligned, true)
		b.until(lastNumber, b.eval(`'"' + `+fieldText+`.split("\n").length + '"'`))
		b.endStep("numbers")
	}
}
