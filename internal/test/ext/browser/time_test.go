package browser

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/web"
)

const (
	when   = `document.querySelector("#time .when").textContent + ", at revision " + document.querySelector("#time .at").value`
	moment = `document.querySelector("#time .moment").value`

	// A function that returns the revision, kind, path, size and value in a row of Changes.
	cells = `((row) => ["rev", "kind", "name", "size", "value"].map((c) =>
	  row.querySelector("." + c).textContent).join(""))`

	// The newest changes, after a click for each value.
	tops = `[...document.querySelectorAll(".log .change")].slice(0, 3).map((el) =>
	  (el.querySelector(".reveal")?.click(), ` + cells + `(el)))`
)

func TestBrowserTravelsInTime(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	w.set("/b", "here for a while")
	w.set("/a", "two")
	w.del("/b")
	w.set("/a", "three")
	w.set("/ctl/node/n/applied", "5") // each node writes this every second
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url)
	b.until(when, "Now, at revision 6")
	b.do(chromedp.Focus(chromedp.CSS("#time .slider")))
	for i, at := range []string{"4", "3", "2", "3"} {
		key := kb.ArrowLeft
		if i == 3 {
			key = kb.ArrowRight
		}
		b.do(chromedp.KeyEvent(key))
		b.until(when, "The past, at revision "+at)
	}
	b.until(`location.hash`, "#/?rev=3")
	b.untilShown("/a", "[3] two", "/b", "[2] here for a while")
	w.set("/c", "the present goes on")
	b.until(`document.querySelector("#time .slider").max`, "7")
	b.untilShown("/a", "[3] two", "/b", "[2] here for a while")

	b.visit("#/a?rev=3")
	b.until(text("#file .body .text"), "two")
	b.do(chromedp.Focus(chromedp.CSS("#time .slider")))
	for _, at := range []string{"4", "5"} {
		b.do(chromedp.KeyEvent(kb.ArrowRight))
		b.until(when, "The past, at revision "+at)
	}
	b.do(chromedp.KeyEvent(kb.ArrowRight))
	b.until(when, "Now, at revision 7")
	b.until(text("#file .body .text"), "three")

	b.typed("#time .at", "1\r")
	b.until(when, "The past, at revision 1")
	b.untilShown("/a", "[1] one")
	b.press("Back to now")
	b.untilShown("/a", "[5] three", "/c", "[7] the present goes on")

	// The slider is moved with the mouse.
	b.visit("#/")
	b.eval(`{
	  const slider = document.querySelector("#time .slider");
	  for (const rev of [5, 4, 2]) {
	    slider.value = rev;
	    slider.dispatchEvent(new Event("input"));
	  }
	  slider.dispatchEvent(new Event("change"));
	}`)
	b.untilShown("/a", "[1] one", "/b", "[2] here for a while")
	b.do(chromedp.KeyEvent(kb.Escape))
	b.until(when, "Now, at revision 7")
	b.assertClean(url)
}

// enterMoment enters a time in one step. Between two keys, a late answer about the previous
// revision could replace the text of the field.
func (b *tab) enterMoment(typed string) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`{
	  const field = document.querySelector("#time .moment");
	  field.value = %q;
	  field.dispatchEvent(new Event("change"));
	}`, typed))
}

// The page goes to a time, as far back as the journal of the node has states.
func TestBrowserGoesToTime(t *testing.T) {
	t.Parallel()
	n := pasttest.NewNode(t, 3)
	begun := time.Now().Add(-3 * time.Hour).Truncate(time.Second)
	n.First = n.Set(begun, "/ctl/node/n/applied", "0")
	old := n.Set(begun.Add(time.Minute), "/a", "old")
	for i := range 6 {
		n.Set(begun.Add(time.Duration(60+i)*time.Minute), "/a", fmt.Sprint(i))
	}
	url := start(t, web.Config{Store: n.Store, Node: lone{writerOf(t, n.Store)}, Past: past.New(n.Store, n)})
	b := browse(t, url)
	b.until(moment, "")
	b.typed("#time .moment", begun.Add(63*time.Minute+time.Second).Format(time.DateTime)+"\r")
	b.until(when, fmt.Sprint("The past, at revision ", old+4))
	b.until(moment, begun.Add(63*time.Minute).Format(time.DateTime))
	b.enterMoment("170m") // only the journal has this
	b.until(when, fmt.Sprint("The past, at revision ", old))
	b.untilShown("/a", fmt.Sprintf("[%d] old", old))
	b.visit(fmt.Sprint("#/a?rev=", old))
	b.until(text("#file .body .text"), "old")

	for typed, problem := range map[string]string{
		"4h":    "the journal begins at " + begun.Format(time.DateTime) + ".",
		"noon":  `"noon" is not a time like "yesterday 14:00", "2026-10-01 14:00", 2026-10-01T12:00:00Z or 10m.`,
		"25:00": `"25:00" is not a time like "yesterday 14:00", "2026-10-01 14:00", 2026-10-01T12:00:00Z or 10m.`,
	} {
		b.enterMoment(typed)
		b.until(fmt.Sprintf(`document.querySelector("#time .problem").textContent.endsWith(%q)`, problem), true)
	}
	b.press("Back to now")
	b.until(moment, "")
	b.until(text("#time .problem"), "none")
	b.assertClean(url, "400 (Bad Request)", "410 (Gone)")
}

// A time without a zone is one of the browser.
func TestMomentFunctions(t *testing.T) {
	t.Parallel()
	url := start(t, web.Config{Store: newWriter(t).Store})
	b := browse(t, url)
	for _, c := range []struct {
		expr string
		want any
	}{
		{`withZone("14:00") === "14:00 [" + Intl.DateTimeFormat().resolvedOptions().timeZone + "]"`, true},
		{`withZone("16385")`, "16385"},
		{`format(now)`, "2026-03-01 15:04:05"},
		{`localize("it begins at " + now.toISOString() + "; so") === "it begins at 2026-03-01 15:04:05; so"`, true},
	} {
		b.until(`import("/static/moment.js").then(({ format, localize, withZone }) => { const now = new Date(2026, 2, 1, 15, 4, 5); return `+c.expr+` })`,
			c.want)
	}
}

// A pause also holds back the changes that the page has already requested.
func TestBrowserPausesRequestedChanges(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "1")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#changes")
	b.until(tops, []any{"1set/a1 B1"})

	b.eval(`{
	  const send = fetch;
	  const released = new Promise((resolve) => { window.release = resolve; });
	  window.fetch = (url, options) => {
	    if (String(url).includes("/changes")) window.held = true;
	    return released.then(() => send(url, options));
	  };
	}`)
	w.set("/a", "2")
	b.until("window.held === true", true)
	shown := b.eval(tops) // an earlier request may have brought revision 2
	w.set("/a", "3")
	b.until(texts("#rev"), []any{"rev 3"})
	b.press("Pause")
	b.eval("release()")
	b.until(texts("#changes .tools button"), []any{"Resume", "Newer changes"})
	b.until(tops, shown)

	b.press("Newer changes")
	b.until(tops, []any{"3set/a1 B3", "2set/a1 B2", "1set/a1 B1"})
	b.assertClean(url)
}

func TestBrowserLogsChanges(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for i := range 250 {
		w.set(fmt.Sprintf("/old/%d", i), "v")
	}
	w.set("/markup", "<b>bold</b>")
	w.del("/markup")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#changes")
	b.until(tops, []any{"252del/markup", "251set/markup11 B<b>bold</b>", "250set/old/2491 Bv"})
	w.set("/ctl/node/n/applied", "252") // each node writes this every second
	w.set("/new", "1")
	b.until(tops, []any{"254set/new1 B1", "252del/markup", "251set/markup11 B<b>bold</b>"})

	b.press("Pause")
	w.set("/new", "2")
	b.until(texts("#changes .tools button"), []any{"Resume", "Newer changes"})
	b.until(tops, []any{"254set/new1 B1", "252del/markup", "251set/markup11 B<b>bold</b>"})
	b.press("Resume")
	b.until(tops, []any{"255set/new1 B2", "254set/new1 B1", "252del/markup"})

	// Further down are the older changes, back to the first one.
	last := cells + `(document.querySelector(".log").lastChild)`
	b.until(`(document.querySelector("#changes").scrollTop = 1e6, `+last+`)`, "1set/old/01 BShow value")
	b.until(text("#changes > .quiet"),
		"The history is kept from revision 1 on. The filter /ctl shows the cluster's own changes.")
	b.eval(`document.querySelector("#changes").scrollTop = 0`)

	b.typed("#changes .filter", "mark")
	b.until(tops, []any{"252del/markup", "251set/markup11 B<b>bold</b>"})
	b.until("location.hash", "#changes?filter=mark")
	b.assertClean(url)
}

// The file of a lock's contender has a long random name, which would push the lock's name out of the row.
func TestBrowserNamesLockInChanges(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	ofGo, overHTTP := "/locks/nightly/"+rand.Text()+"-"+rand.Text(), "/leader/"+rand.Text()+"-http"
	for _, path := range []string{"/services/web/host-1", ofGo, overHTTP} {
		w.set(path, "")
	}
	w.del(ofGo)
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#changes")
	b.until(texts(".log .name"), []any{"/locks/nightly (lock)", "/leader (lock)", "/locks/nightly (lock)", "/services/web/host-1"})
	b.until(`document.querySelector(".log .name").title`, ofGo)
}

// Renewals and reports neither hide the changes of clients nor count as news.
func TestBrowserLogsChangesOfClients(t *testing.T) {
	t.Parallel()
	const names = `[...document.querySelectorAll(".log .name")].slice(0, 3).map((el) => el.textContent)`
	long := "/config" + strings.Repeat("/a-long-name", 20) + "/the-end"
	w := newWriter(t)
	w.set(long, "1")
	w.set("/ctl/lease", "20s")
	for i := range 60_000 { // more than the node examines for one request
		w.set(fmt.Sprint("/ctl/sess/name", i%3000), "1")
	}
	w.set("/ctl/recovery/saved/name", "1")
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#changes")
	b.until(names, []any{"/ctl/lease", long})

	for _, width := range []int64{390, 1366} {
		b.do(chromedp.EmulateViewport(width, 800))
		b.until(`(() => {
		  const name = document.querySelectorAll(".log .name")[1], text = name.firstChild.firstChild, end = new Range();
		  end.setStart(text, text.length - 16);
		  end.setEnd(text, text.length);
		  const [is, room] = [end, name].map((one) => one.getBoundingClientRect());
		  return is.left >= room.left - 1 && is.right <= room.right + 1 && room.right <= innerWidth;
		})()`, true)
	}

	b.until(text("#rev"), fmt.Sprint("rev ", w.View().Applied())) // the first tree is news
	b.press("Pause")
	w.set("/ctl/sess/name1", "2")
	b.until(text("#rev"), fmt.Sprint("rev ", w.View().Applied()))
	b.until(`document.querySelector("#changes .primary").hidden`, true)
	b.visit("#changes?filter=name")
	b.until(names, []any{long})
	b.visit("#changes?filter=/ctl/rec")
	b.until(names, []any{"/ctl/recovery/saved/name"})

	// The slider's keys skip them, too.
	b.visit("#/")
	b.until(`document.querySelector("#time").hidden`, false)
	w.set("/ctl/node/n/applied", "1") // each node writes this every second
	b.until(when, fmt.Sprint("Now, at revision ", w.View().Applied()))
	b.do(chromedp.Focus(chromedp.CSS("#time .slider")), chromedp.KeyEvent(kb.ArrowLeft))
	b.until(when, "The past, at revision 1")
	b.assertClean(url)
}

// However fast the store changes, the page sends only a few requests a second, and shows a limited
// number of lines.
func TestBrowserLogsStorm(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#changes")
	b.until(state, "connected")
	stop := make(chan struct{})
	var storm sync.WaitGroup
	storm.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ; { // more often than the stream reports changes
			select {
			case <-stop:
				return
			case <-tick:
				for range 100 { // as many as the page shows
					w.set("/storm", "v")
				}
			}
		}
	})

	b.until(`document.querySelectorAll(".log .change").length`, 100.0)
	from, revs := time.Now(), w.View().Applied()
	b.eval(`performance.clearResourceTimings()`)
	b.eval(`new Promise((resolve) => setTimeout(resolve, 2000))`) // the measurement: at least two seconds of a storm
	const requests = `performance.getEntriesByType("resource").filter((r) => r.name.includes("/v1/changes")).length`
	b.until(requests+" > 0", true)
	asked, took := b.eval(requests).(float64), time.Since(from).Seconds()
	t.Logf("%.0f writes a second; the page asked %.0f times in %.1f s",
		float64(w.View().Applied()-revs)/took, asked, took)
	assert.T(t, asked < 4*took, asked, took)
	close(stop)
	storm.Wait()
	b.until(`document.querySelector(".log .rev").textContent`, fmt.Sprint(w.View().Applied()))
	b.assertClean(url)
}
