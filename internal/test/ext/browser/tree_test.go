package browser

import (
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

const (
	// The visible rows, indented. A directory has its size, and "+" if it is folded.
	outline = `[...document.querySelectorAll(".rows > .row:not(.gone)")].map((row) => {
	  const name = " ".repeat(row.ariaLevel - 1) + row.querySelector(".name").textContent;
	  return row.matches(".file") ? name : name + "/" + parseInt(row.querySelector(".size").textContent.replace(",", "")) + (row.ariaExpanded === "true" ? "" : "+");
	})`
	chosen = `document.querySelector('.row[aria-selected="true"] .name')?.textContent ?? ""`
	cursor = `document.getElementById(document.activeElement.getAttribute("aria-activedescendant"))?.querySelector(".name").textContent ?? ""`
	note   = `document.querySelector(".note").textContent`
)

func (b *tab) untilOutline(want ...string) {
	b.t.Helper()
	rows := []any{}
	for _, row := range want {
		rows = append(rows, row)
	}
	b.until(outline, rows)
}

func (b *tab) keys(keys string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(keys))
}

// slash types a "/" as a person does: with one event, whose character is dropped if the page takes
// the key.
func (b *tab) slash() {
	b.t.Helper()
	for _, kind := range []input.DispatchKeyEventType{
		input.DispatchKeyEventTypeKeyDown,
		input.DispatchKeyEventTypeKeyUp,
	} {
		event := input.DispatchKeyEventParams{Type: kind, Key: "/", Code: "Slash", Text: "/"}
		if _, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, event); err != nil {
			b.t.Fatal(err)
		}
	}
}

// garden serves a small tree, and opens the page at a place.
func garden(t *testing.T, place string) (*writer, *tab, string) {
	t.Helper()
	w := newWriter(t)
	for _, path := range []string{
		"/config/db/host",
		"/config/db/port",
		"/config/motd",
		"/message",
		"/svc/api/1",
		"/svc/api/2",
	} {
		w.set(path, "of "+path)
	}

	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/"+place)
	b.until(state, "connected")
	return w, b, url
}

func TestBrowserFolds(t *testing.T) {
	t.Parallel()
	w, b, url := garden(t, "")
	b.untilOutline("config/2", " db/2", "  host", "  port", " motd", "message", "svc/1", " api/2", "  1", "  2")
	b.do(chromedp.Click(chromedp.CSS(".row:nth-child(2) .fold")))
	b.untilOutline("config/2", " db/2+", " motd", "message", "svc/1", " api/2", "  1", "  2")
	b.until("location.hash", "")
	b.do(chromedp.Click(chromedp.CSS(".row:nth-child(5)")))
	b.untilOutline("config/2", " db/2+", " motd", "message", "svc/1+")
	b.until("location.hash", "#/svc")

	// A change in a folded directory makes the directory flash, and updates its size.
	b.eval(recordFlashes)
	w.set("/svc/api/3", "new")
	w.set("/config/db/x", "new")
	b.untilOutline("config/2", " db/3+", " motd", "message", "svc/1+")
	b.until("flashed.sort()", []any{"db", "svc"})
	b.do(chromedp.Click(chromedp.CSS(".row:nth-child(5) .fold")))
	b.untilOutline("config/2", " db/3+", " motd", "message", "svc/1", " api/3", "  1", "  2", "  3")
	b.assertClean(url)
}

// With more than a few files, no value is in sight until the user asks for it.
func TestBrowserOpensRealTreeFolded(t *testing.T) {
	t.Parallel()
	const showsSecret = `document.body.innerText.includes("secret")`
	w := newWriter(t)
	for i := range 30 {
		w.set(fmt.Sprint("/ctl/sess/", i), "1") // these do not count
	}
	w.set("/admin", "secret")
	for i := range 19 {
		w.set(fmt.Sprintf("/config/prod/app%02d/password", i), "secret")
	}
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url)
	b.until(showsSecret, true)

	w.set("/old/key", "secret")
	past := w.View().Applied()
	b.do(chromedp.Reload())
	b.untilOutline("admin", "config/1+", "ctl/1+", "old/1+")
	b.until(showsSecret, false)
	w.set("/new/db/password", "secret")
	b.untilOutline("admin", "config/1+", "ctl/1+", "new/1+", "old/1+")

	// A directory with a single directory in it takes one click.
	b.do(chromedp.Click(chromedp.CSS(".row:nth-child(4) .fold")))
	b.untilOutline("admin", "config/1+", "ctl/1+", "new/1", " db/1", "  password", "old/1+")
	b.visit("#/admin")
	b.until(`document.querySelector(".row.file .value").innerText`, "secret")

	// The past is folded, too, also if the present is small.
	for _, path := range []string{"/old/key", "/new/db/password", "/admin"} {
		w.del(path)
	}
	b.do(chromedp.Navigate(fmt.Sprintf("%s/?#/?rev=%d", url, past)))
	b.untilOutline("admin", "config/1+", "ctl/1+", "old/1+")
	b.until(showsSecret, false)
	b.assertClean(url)
}

// The cluster's own files stay folded until the user asks for them.
func TestBrowserFoldsClusterFiles(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/name", "local")
	w.set("/ctl/node/n/applied", "1") // each node writes this every second
	w.set("/message", "hello")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url)
	b.untilOutline("ctl/2+", "message")
	b.eval(recordFlashes)
	w.set("/ctl/node/n/applied", "3")
	b.until(`document.getElementById("rev").textContent`, "rev 4")
	w.set("/ctl/name", "another")
	b.until(`document.getElementById("rev").textContent`, "rev 5")
	w.set("/message", "hello again")
	b.until("flashed", []any{"message"})
	w.set("/ctl/lease", "20s")
	b.until("flashed", []any{"message", "ctl"})

	b.visit("#/ctl/node")
	b.untilOutline("ctl/3", " lease", " name", " node/1", "  n/1", "   applied", "message")
	w.set("/ctl/node/n/applied", "6")
	b.until("flashed", []any{"message", "ctl", "applied"})
	b.do(chromedp.Navigate(url + "/?#/?filter=applied"))
	b.untilOutline("ctl/3", " node/1", "  n/1", "   applied")
	b.assertClean(url)
}

func TestBrowserFilters(t *testing.T) {
	t.Parallel()
	w, b, url := garden(t, "")
	b.untilOutline("config/2", " db/2", "  host", "  port", " motd", "message", "svc/1", " api/2", "  1", "  2")
	b.slash()
	b.keys("/config/*")
	b.untilOutline("config/2", " motd")
	b.until(note, "1 of 6")
	b.keys("*")
	b.untilOutline("config/2", " db/2", "  host", "  port", " motd")
	b.until("location.hash", "#/?filter=/config/**")
	w.set("/config/new", "seen")
	w.set("/svc/new", "not seen")
	b.untilOutline("config/3", " db/2", "  host", "  port", " motd", " new")
	b.until(note, "4 of 8")

	// A folded directory opens if the filter finds something in it, and is folded again without the
	// filter.
	b.keys(kb.Escape)
	b.do(chromedp.Click(chromedp.CSS(".row:nth-child(1) .fold")))
	b.untilOutline("config/3+", "message", "svc/2", " api/2", "  1", "  2", " new")
	b.slash()
	b.keys("host")
	b.untilOutline("config/3", " db/2", "  host")
	b.do(chromedp.Reload())
	b.untilOutline("config/3", " db/2", "  host")
	b.until(`document.querySelector(".filter").value`, "host")
	b.assertClean(url)
}

func TestBrowserIsUsedByKeyboard(t *testing.T) {
	t.Parallel()
	_, b, url := garden(t, "")
	b.untilOutline("config/2", " db/2", "  host", "  port", " motd", "message", "svc/1", " api/2", "  1", "  2")
	b.slash()
	b.keys(kb.ArrowDown)
	for _, step := range []struct{ key, at string }{
		{kb.ArrowDown, "db"},
		{kb.ArrowRight, "host"},
		{kb.ArrowRight, "host"},
		{kb.ArrowDown, "port"},
		{kb.ArrowLeft, "db"},
		{kb.ArrowLeft, "db"},
		{kb.ArrowDown, "motd"},
		{kb.ArrowUp, "db"},
		{kb.ArrowRight, "db"},
		{kb.ArrowLeft, "db"},
		{kb.ArrowLeft, "config"},
		{kb.ArrowUp, "config"},
		{kb.End, "2"},
		{kb.ArrowDown, "2"},
		{kb.PageUp, "config"},
		{kb.PageDown, "2"},
		{kb.Home, "config"},
		{kb.End, "2"},
		{kb.ArrowLeft, "api"},
		{kb.ArrowLeft, "api"},
		{kb.ArrowLeft, "svc"},
		{kb.ArrowLeft, "svc"},
		{kb.ArrowLeft, "svc"},
		{kb.Home, "config"},
		{kb.ArrowDown, "db"},
		{kb.ArrowDown, "motd"},
		{kb.Enter, "motd"},
	} {
		b.keys(step.key)
		b.until(cursor, step.at)
	}

	b.until("location.hash", "#/config/motd")
	b.until(chosen, "motd")
	b.keys(kb.Escape)
	b.until("location.hash", "#/")
	b.until(chosen, "")
	b.assertClean(url)
}

// An address leads to its file, wherever that is in the tree, and so do the browser's buttons.
func TestBrowserGoesToAddress(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for i := range 3000 {
		w.set(fmt.Sprintf("/many/%04d", i), "x")
	}
	w.set("/a", "x")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/many/2000")
	inSight := `(() => {
	  const row = document.querySelector('.row[aria-selected="true"]')?.getBoundingClientRect();
	  const list = document.querySelector(".list").getBoundingClientRect();
	  return row !== undefined && row.top >= list.top && row.bottom <= list.bottom;
	})()`
	b.until(chosen, "2000")
	b.until(inSight, true)
	b.visit("#/a")
	b.until(chosen, "a")
	b.until(inSight, true)
	b.eval("history.back()")
	b.until(chosen, "2000")
	b.until(inSight, true)

	// Changes above the selected row do not move it.
	place := `document.querySelector('.row[aria-selected="true"]').getBoundingClientRect().top`
	top := b.eval(place)
	w.set("/0", "x")
	w.set("/many/0000-", "x")
	w.del("/many/0001")
	w.del("/many/0002")
	w.del("/many/0003")
	b.until(`document.getElementById("count").textContent`, "3,000 files")
	b.until(`document.querySelector('.row[aria-selected="true"]').ariaPosInSet`, "1999")
	b.until(place, top)
	b.assertClean(url)
}

// The page shows how old a file is, also if it did not see the last change. It saves files whose
// path browsers would shorten.
func TestBrowserShowsAge(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	from := origin.Origin{Time: time.Now().Add(-150 * time.Minute), Author: "deploy"}
	w.set("/ctl/format", "1") // changes can have a time
	w.apply(store.EncodeStep(&store.Step{
		Kind:   store.Set,
		Path:   "/a/../old",
		Rev:    store.Clobber,
		Value:  []byte("x"),
		Fields: from.AppendFields(nil),
	}))

	w.set("/old", "another file")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/")
	b.until(`[...document.querySelectorAll(".row.file .age")].map((age) => age.textContent)`, []any{"2 h", ">2 h"})
	b.eval(`import("/static/filebody.js").then(({ download }) => fetch(download("/a/../old").href)).then((answer) => answer.text()).then((text) => (window.saved = text)), ""`)
	b.until("window.saved", "x")
	b.assertClean(url)
}

func TestBrowserFadesWhatIsDeleted(t *testing.T) {
	t.Parallel()
	w, b, url := garden(t, "")
	b.untilShown("/config/db/host", "[1] of /config/db/host", "/config/db/port", "[2] of /config/db/port",
		"/config/motd", "[3] of /config/motd",
		"/message", "[4] of /message", "/svc/api/1", "[5] of /svc/api/1", "/svc/api/2", "[6] of /svc/api/2")

	// A busy browser can move the start of a transition, and then reports it again. It reports
	// transitionrun once, but only with its next frame. So the timer that removes the rows waits.
	b.eval(`window.faded = [];
	  const reported = new Promise((resolve) => document.addEventListener("transitionrun", (e) => {
	    if (e.propertyName === "opacity") faded.push(e.target.querySelector(".name").textContent);
	    if (faded.length === 4) resolve();
	  }));
	  const real = window.setTimeout;
	  window.setTimeout = (act, ms) => real(() => reported.then(act), ms);
	  undefined`)

	w.del("/svc/api/1")
	w.del("/svc/api/2")
	b.until(`faded.sort()`, []any{"1", "2", "api", "svc"})
	b.until(`document.querySelectorAll(".rows > .row").length`, 6.0)
	b.untilOutline("config/2", " db/2", "  host", "  port", " motd", "message")
	b.assertClean(url)
}

func TestBrowserOnPhone(t *testing.T) {
	t.Parallel()
	_, b, url := garden(t, "")
	b.do(chromedp.EmulateViewport(390, 780, chromedp.EmulateMobile))
	b.until(`document.querySelector(".row:nth-child(1)").offsetHeight >= 44`, true) // room for a finger
	b.untilOutline("config/2", " db/2", "  host", "  port", " motd", "message", "svc/1", " api/2", "  1", "  2")
	b.until(`document.documentElement.scrollWidth`, 390.0)
	b.until(`[...document.querySelectorAll("header *, .row *")].filter((el) => el.getBoundingClientRect().right > 390).length`,
		0.0)
	b.assertClean(url)
}

func TestBrowserShowsPast(t *testing.T) {
	t.Parallel()
	w, b, url := garden(t, "#/?rev=2")
	b.untilShown("/config/db/host", "[1] of /config/db/host", "/config/db/port", "[2] of /config/db/port")
	b.until(when, "The past, at revision 2")
	w.set("/config/db/host", "now")
	b.until(`document.getElementById("rev").textContent`, "rev 7")
	b.untilShown("/config/db/host", "[1] of /config/db/host", "/config/db/port", "[2] of /config/db/port")
	b.visit("#/?rev=1")
	b.untilShown("/config/db/host", "[1] of /config/db/host")

	// If the user leaves a revision before it has loaded, the next one is shown.
	b.eval(`location.hash = "#/?rev=3"; setTimeout(() => { location.hash = "#/?rev=2"; })`)
	b.untilShown("/config/db/host", "[1] of /config/db/host", "/config/db/port", "[2] of /config/db/port")
	b.until(note, "") // no error is left
	b.visit("#/?filter=host")
	b.untilShown("/config/db/host", "[7] now")
	b.until(note, "1 of 6")
	b.assertClean(url)
}

func TestBrowserCountsOnlyFilesOfUsers(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	register(w, "A")
	b := browse(t, start(t, web.Config{Store: w.Store}))
	b.until(text("#count"), "0 files")
	w.set("/message", "hello")
	b.until(text("#count"), "1 file")
	w.set("/ctlx/a", "")
	w.set("/ctl/sess/name", "1")
	b.until(text("#count"), "2 files")
	b.visit("#/?filter=/ctl*/**a*")
	b.until(note, "1 of 2, and 5 in /ctl")
	w.del("/ctl/sess/name")
	w.del("/message")
	b.until(text("#rev"), fmt.Sprint("rev ", w.View().Applied()))
	b.until(text("#count"), "1 file")
}
