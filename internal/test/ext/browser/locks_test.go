package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/web"
)

// enqueue adds a session with the label job[<name>]@host to the queue of a lock.
func (w *writer) enqueue(lock, session string) {
	w.set(ctl.Sessions+"/"+session, "1766370000000000000 job["+session+"]@host")
	w.set(lock+"/"+session+"-1", session)
	w.set(ctl.Links+lock+"/"+session+"-1", session)
}

// A file in the way is no holder, waiters appear in their order, and each session shows its locks.
func TestBrowserShowsQueues(t *testing.T) {
	t.Parallel()
	d := startDailyWork(t)
	d.put("/app/report/README", "x")
	join := func(lock string, n int) {
		cfg := d.User.Config()
		cfg.Patient, cfg.SessionLease, cfg.SessionLabel = true, patience, fmt.Sprintf("job[%d]@app-%d", 310+n, n)
		db, err := cfg.Dial(t.Context(), d.User.Addr)
		assert.Equal(t, nil, err)
		t.Cleanup(func() { db.Close() })
		session, err := db.NewSession(t.Context())
		assert.Equal(t, nil, err)
		go func() { _, _ = session.Lock(t.Context(), lock) }() // the page shows the outcome
	}
	b := d.logIn("any:"+d.Admin.Secret, 1280)
	b.visit("#services")
	for n, lock := range []string{"/app/db", "/app/db", "/app/db", "/app/report"} {
		join(lock, n+1)
		b.until(`document.querySelectorAll("#services .place a[href*=filter]").length`, float64(n+1))
	}

	b.until(texts("#services td:is(.place, .look)"), []any{
		"/app/db", "1 holder, 2 waiters",
		"job[311]@app-1", "holder", "job[312]@app-2", "waiter 1 of 2", "job[313]@app-3", "waiter 2 of 2",
		"/app/report", "0 holders, 1 waiter, 1 file in the way",
		"/app/report/README", "is in the way", "job[314]@app-4", "waiter 1 of 1",
	})
	b.until(texts("#services td.token")+".filter(Boolean).length", 1.0)
	b.until(texts("#services button"), []any{"End session"})
	b.until(texts("#services td.age")+`.filter((age) => /^[1-9].* (s|min)$/.test(age)).length`, 5.0)
	b.endStep("queues")
	b.resize(390, 844)
	b.endStep("queues")

	b.tabTo("job[312]@app-2")
	b.until(texts("#services td:is(.by, .holds, .awaits)"), []any{"job[312]@app-2", "/app/db"})
	b.until(texts("#services td.awaits"), []any{"/app/db"})
	b.until(texts("#services > h2"), []any{"Services 0", "Locks and elections 1 of 2", "Sessions 1 of 4"})
}

// The session that ends is the one that the dialog has described.
func TestBrowserEndsOnlyTheShownSession(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	p.set(ctl.Format, "1")
	for i := range 12 {
		p.enqueue(fmt.Sprint("/locks/of/a/service/with/a/long/name/", i), "A")
	}
	b := browse(t, p.url+"/#services")
	b.press("End session")
	b.untilSays(".confirm .preview", "and 2 more.")
	b.untilDialogFits("end")

	p.enqueue("/locks/new", "A")
	b.press("End the session")
	b.untilSays("#services .notice", "has changed meanwhile. No session was ended.")
	b.untilSays("#services", "/locks/new")
	b.press("End session")
	b.untilSays(".confirm", "13 files")
	b.press("End the session")
	b.untilSays("#services .notice", "The session of job[A]@host has ended.")
	assert.Equal(t, "0 ", p.value(ctl.Sessions+"/A"))
}

// Deleting a session's file gives the holder time to stop, as "End session" does.
func TestBrowserRevokesDeletedSession(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	p.set(ctl.Format, "4")
	p.enqueue("/locks/job", "A")
	b := browse(t, p.url+"/#"+ctl.Sessions+"/A")
	b.press("Delete")
	b.press("End the session")
	b.untilSays("#file .notice", "Its locks pass on within")
	assert.Equal(t, "0 ", p.value(ctl.Sessions+"/A"))
	revocation := p.value(ctl.SessionLease("A")) // the members keep the locks for this time
	assert.T(t, strings.HasSuffix(revocation, " for 6s"), revocation)
}

// A secret that only reads gets no buttons.
func TestBrowserOffersReaderNoButtons(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.enqueue("/locks/db", "A")
	w.set("/services/web/a", "h:1")
	w.set(ctl.Links+"/services/web/a", "A")
	w.set(ctl.Drained+"/services/web/b", "")
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: w.Store, Secrets: secrets})
	for secret, buttons := range map[string][]any{"ro": {}, "rw": {"Undrain", "Drain", "End session"}} {
		b := browse(t, strings.Replace(url, "//", "//any:"+secret+"@", 1)+"/static/icon.svg")
		b.do(chromedp.Navigate(url + "/#services"))
		b.until(texts("#services > h2"), []any{"Services 1", "Locks and elections 1", "Sessions 1"})
		b.until(texts("#services button"), buttons)
	}
}

// The view names each kind of failure, passes no old or missing figure off as a current one, and returns by
// itself.
func TestBrowserTellsWhyServicesAreMissing(t *testing.T) {
	t.Parallel()
	const (
		problem, headings = `document.querySelector("#services .asof").textContent`, "#services > h2"
		isOutdated        = `document.querySelector("#services").matches(".outdated")`
	)
	w := newWriter(t)
	w.enqueue("/locks/db", "A")
	s, err := web.New(web.Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, err)
	var fault atomic.Pointer[http.HandlerFunc]
	ts := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if f := fault.Load(); f != nil && (r.URL.Path == "/v1/sessions" || r.URL.Path == "/v1/services") {
			(*f)(out, r)
		} else {
			s.ServeHTTP(out, r)
		}
	}))
	t.Cleanup(func() { ts.CloseClientConnections(); ts.Close() })
	refuse := func(status int, body string) {
		fault.Store(new(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) { http.Error(out, body, status) })))
	}
	known, unknown := []any{"Services 0", "Locks and elections 1", "Sessions 1"}, []any{"Services ", "Locks and elections ", "Sessions "}

	refuse(http.StatusServiceUnavailable, `{"error":"OTHER","detail":"the disk is slow"}`)
	b := browse(t, ts.URL+"/#services")
	b.until(problem, "The node cannot read the instances: the disk is slow. The node cannot read the locks and sessions: the disk is slow.")
	b.until(texts(headings), unknown)
	b.until(texts("#services > .note")+`.join("")`, "")
	fault.Store(nil)
	b.until(texts(headings), known)
	b.until(problem, "")

	refuse(http.StatusBadGateway, "a proxy's page")
	w.enqueue("/locks/db", "B")
	b.untilSays("#services .asof", "This node does not answer. The page shows the last state that it could read, at 20")
	b.until(isOutdated, true)
	b.until(texts("#services button"), []any{})
	b.endStep("down")

	refuse(http.StatusForbidden, `{"error":"OTHER"}`)
	b.untilSays("#services .asof", "You are not permitted to read the locks and sessions.")
	b.until(texts(headings)+".slice(1)", unknown[1:])
	refuse(http.StatusUnauthorized, `{"error":"OTHER"}`)
	b.until(problem, "The node refuses your login. Log in again.")
	b.until(texts(headings), unknown)

	w.Sick.Store(true)
	fault.Store(nil)
	b.untilSays("#services .asof", "This node has lost quorum")
	b.until(texts(headings)+"[2]", "Sessions 2")
	b.until(texts("#services button"), []any{})
	w.Sick.Store(false)
	b.until(isOutdated, false)
	b.until(texts("#services button"), []any{"End session"})
}
