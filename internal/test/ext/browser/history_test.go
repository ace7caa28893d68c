package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// rowActions has the revision and the buttons of each row of a history.
const rowActions = `[...document.querySelectorAll(".history li")].map((row) =>
  row.querySelector(".rev").textContent + " " + [...row.querySelectorAll("button")].map((el) => el.textContent))`

func TestBrowserRowsOfferWhatWorks(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	w.set("/a", "two")
	w.del("/a")
	w.set("/a", "one")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/a")
	b.until(rowActions, []any{"4 Undo this change", "3 ", "2 Restore", "1 "})
	b.until(`document.querySelector("#file .undo button").hidden`, true)
	w.set("/a", "one")
	b.until(rowActions, []any{"5 ", "4 ", "3 ", "2 Restore", "1 "})
	b.visit("#/a?rev=4")
	b.until(rowActions, []any{"5 ", "4 ", "3 ", "2 ", "1 "})

	// Only its session decides about a file, also after the deletion.
	w.set("/ctl/sess/s", "")
	w.set("/ctl/link/owned", "s")
	w.set("/owned", "address")
	b.until(text("#rev"), "rev 8")
	b.visit("#/owned")
	b.until(texts("#file > .buttons button"), []any{"Edit", "Copy", "Delete", "Upload"})
	b.until(rowActions, []any{"8 "})
	w.del("/owned")
	b.until(text("#file .facts"), "There is no file here.")
	b.until(rowActions, []any{"9 ", "8 "})
}

// The panel reads the file before its history, which can therefore have a later change.
func TestBrowserOffersNothingForLaterChange(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	w.set("/a", "two")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/a")
	b.until(rowActions, []any{"2 Undo this change", "1 Restore"})
	b.eval(`{
	  const real = fetch;
	  window.fetch = (url, how) => real(url.includes("v1/walk") ? url.replace("local=1", "at=2") : url, how);
	}`)
	w.set("/a", "three")
	b.until(rowActions+"[1]", "2 ")
	assert.Equal(t, []any{"3 ", "2 ", "1 Restore"}, b.eval(rowActions))
}

// A proxy can refuse the parameter journal.
func TestBrowserHistoryInMemoryNeedsNoJournal(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for i := range 30 {
		w.set("/a", fmt.Sprint(i))
	}
	target, err := url.Parse(start(t, web.Config{Store: w.Store, Node: lone{w}}))
	assert.Equal(t, nil, err)
	node := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("journal") {
			http.Error(out, "unknown parameter", http.StatusBadRequest)
			return
		}
		node.ServeHTTP(out, r)
	}))
	t.Cleanup(proxy.Close)

	b := browse(t, proxy.URL+"/#/a")
	b.press("Older revisions")
	b.until(`document.querySelectorAll(".history li").length`, 30.0)
}

// Both lists continue in the journal, and link the other nodes at its gap.
func TestBrowserReadsTheJournal(t *testing.T) {
	t.Parallel()
	n, friday := pasttest.NewNode(t, 3), time.Now().Add(-72*time.Hour)
	n.Commit(friday, store.Step{Kind: store.Set, Path: "/app/old"},
		store.Step{Kind: store.Set, Path: "/app/limit", Value: []byte(strings.Repeat("long\n", 100))})
	n.Lacks = n.Set(friday, "/app/limit", "lost")
	n.Set(friday, "/app/limit", "10")
	n.Set(friday, "/app/limit", "99")
	w := writerOf(t, n.Store)
	for range 5 {
		n.Set(friday, "/ctl/node/A/addr", "127.0.0.1:8046")
		n.Set(friday, "/ctl/node/B/addr", "127.0.0.2:8046")
	}
	node := &fakeNode{Node: lone{w}, status: proto.Status{ID: "A", HTTPPort: 8080}}
	url := start(t, web.Config{Store: n.Store, Node: node, Past: past.New(n.Store, n)})

	b := browse(t, url+"/#changes")
	b.do(chromedp.EmulateViewport(1280, 900))
	b.press("Older changes")
	b.until(texts("#changes .rev"), []any{"5", "4", "2"})
	b.until(texts("#changes .gaps a"), []any{"http://127.0.0.2:8080/"})
	b.endStep("journal-changes")

	b.visit("#/app/limit")
	b.until(`document.querySelector("#time .at").value`, "15") // the bar was out of sight so far
	b.press("Older revisions")
	b.until(rowActions, []any{"5 Undo this change", "4 Restore", "2 Restore"})
	b.until(texts(".history .diff"), []any{"1099"}) // none across the gap
	b.untilSays(".history li:last-child", "500 B")
	b.untilSays("#file .gaps", "lacks the changes after revision 2, up to 3.")
	b.until(`document.querySelector("#file .gaps a")?.href`, "http://127.0.0.2:8080/#/app/limit")
	b.endStep("journal")
	b.press("Restore")
	b.until(text(".confirm .diff"), "9910")
	b.press("Restore the file")
	b.until(rowActions, []any{"16 Undo this change", "5 Restore", "4 ", "2 Restore"})
	assert.Equal(t, "16 10", w.value("/app/limit"))

	// The slider's keys and the name of an undone change reach into the journal too.
	b.visit("#/app/limit?rev=5")
	b.stepUntil(kb.ArrowLeft, "10")
	b.stepUntil(kb.ArrowRight, "99")
	b.until(`import("./static/log.js").then((log) => log.changeAt(4)).then(({ time }) => Date.parse(time))`, float64(friday.UnixMilli()))

	// The gap may hide a later change, so the node would refuse an undo.
	b.visit("#/app/old")
	b.press("Older revisions")
	b.until(rowActions, []any{"2 "})
	b.assertClean(url, "410 (Gone)") // the slider's watch does not reach into the journal
}
