package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/web"
)

// Each view names the kind of a failure, passes no old state off as the present one, and returns by itself.
func TestBrowserTellsWhyViewsAreMissing(t *testing.T) {
	t.Parallel()
	for _, v := range []struct{ hash, id, content string }{
		{"#/a", "#file", "#file .body .text"},
		{"#changes", "#changes", "#changes .name"},
		{"#cluster", "#members", "#members .of-node"},
		{"#clients", "#clients", "#clients td.address"},
	} {
		t.Run(v.id[1:], func(t *testing.T) {
			t.Parallel()
			w := newWriter(t)
			w.set("/a", "1")
			s, err := web.New(web.Config{Store: w.Store, Node: withClients{lone{w}}})
			assert.Equal(t, nil, err)
			var fault atomic.Pointer[http.HandlerFunc]
			ts := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
				if f := fault.Load(); f != nil && strings.HasPrefix(r.URL.Path, "/v1/") {
					(*f)(out, r)
				} else {
					s.ServeHTTP(out, r)
				}
			}))
			t.Cleanup(func() { ts.CloseClientConnections(); ts.Close() })
			refuse := func(status int, body string) {
				fault.Store(new(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) { http.Error(out, body, status) })))
			}
			problem, hasContent := v.id+" .asof", texts(v.content)+".length > 0"
			b := browse(t, ts.URL+"/"+v.hash)
			b.until(hasContent, true)

			refuse(http.StatusBadGateway, "a proxy's page")
			w.set("/a", "2")
			b.untilSays(problem, "This node does not answer.")
			b.until(text(problem)+`.includes("the last state that it could read")`, true)
			b.until(hasContent, true)
			b.until(texts("#file > :not(header) button"), []any{})
			b.endStep("down-" + v.id[1:])

			refuse(http.StatusServiceUnavailable, `{"error":"OTHER","detail":"the disk is slow"}`)
			b.untilSays(problem, "he disk is slow.")
			b.untilSays("#banner", "this node answers, but cannot tell the state: the disk is slow")
			refuse(http.StatusUnauthorized, `{"error":"OTHER"}`)
			b.until(text(problem), "The node refuses your login. Log in again.")
			b.until(hasContent, false)

			fault.Store(nil)
			b.until(hasContent, true)
			b.until(text(problem)+`.includes("login")`, false)
		})
	}
}

// A node that hangs ends no request. Each view follows the banner, and does not wait for its own time limit.
func TestBrowserNoticesNodeThatHangs(t *testing.T) {
	t.Parallel()
	for _, v := range []struct{ name, hash, id, content, writes string }{
		{"file", "#/d/a", "#file", ".text", "#file > :not(header) button"},
		{"directory", "#/d", "#file", ".body p", "#file > :not(header) button"},
		{"changes", "#changes", "#changes", ".name", "#changes .back button"},
		{"services", "#services", "#services", "td.address", "#services td button"},
	} {
		t.Run(v.name, func(t *testing.T) {
			t.Parallel()
			w := newWriter(t)
			w.set("/d/a", "1")
			w.set("/d/a", "2")
			w.enqueue("/lock", "S")
			w.set("/services/web/a", "10.0.0.1:80")
			w.set(ctl.Links+"/services/web/a", "S")
			s, err := web.New(web.Config{Store: w.Store, Node: lone{w}})
			assert.Equal(t, nil, err)
			var resumed atomic.Pointer[chan struct{}] // the node hangs until this is closed
			ts := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
				if wait := resumed.Load(); wait != nil {
					<-(*wait)
				}
				s.ServeHTTP(out, r)
			}))
			t.Cleanup(func() { ts.CloseClientConnections(); ts.Close() })
			hasWrites := fmt.Sprintf(`[...document.querySelectorAll(%q)].some((el) => el.checkVisibility({ visibilityProperty: true }))`, v.writes)
			isDimmed := fmt.Sprintf(`(function isDimmed(el) {
			  return el !== null && (getComputedStyle(el).opacity < 1 || isDimmed(el.parentElement));
			})(document.querySelector(%q))`, v.id+" "+v.content)
			saysOld := text(v.id+" .asof") + `.startsWith("This node does not answer. The page shows the last state")`
			all := "[" + hasWrites + ", " + isDimmed + ", " + saysOld + "]"

			b := browse(t, ts.URL+"/"+v.hash)
			b.resize(1280, 720)
			b.until(all, []any{true, false, false})
			// Only the banner's time limit remains, so that no other one can make the test pass.
			b.eval(`{
			  const usual = AbortSignal.timeout.bind(AbortSignal);
			  AbortSignal.timeout = (ms) => usual(ms <= 3000 ? ms : 1e9);
			}`)
			resumed.Store(new(make(chan struct{})))
			resume := sync.OnceFunc(func() { close(*resumed.Load()) })
			defer resume()
			b.until(all, []any{false, true, true})
			b.until(`getComputedStyle(document.querySelector("#tree .list")).opacity < 1 || document.querySelector("#tree").hidden`, true)
			b.endStep("hangs-" + v.name)
			resume()
			b.until(all, []any{true, false, false})
		})
	}
}

// A user learns which permission is missing, and that the login has ended. An edit outlasts both.
func TestBrowserFollowsPermissions(t *testing.T) {
	t.Parallel()
	d := startDailyWork(t)
	d.put("/app/a", "one")
	b := d.logIn(d.User.Secret, 1280)
	b.visit("#cluster")
	b.until(texts("#members .of-node dd")+".slice(2)", []any{"not permitted", "not permitted"})
	b.until(texts("#members .chart"), []any{})
	b.until(text("#members .content > .note"), "You are not permitted to see the charts: they need the permission monitor.")
	b.endStep("restricted")
	b.visit("#clients")
	b.until(text("#clients .asof"), "You are not permitted to see the clients: only administrators and monitors are.")
	b.until(texts("#clients button"), []any{})

	b.visit("#/app/a")
	b.press("Edit")
	b.typed(field, "two")
	d.doozer("user", "rule", "app", "read", "/app/**")
	b.untilSays("#file .facts", "read only")
	b.press("Save")
	b.until(text("#file .editor .message"), "Your permissions do not allow this. Your text was not saved this time, and is still here.")

	asked := b.giveSecret(d.Admin.Secret)
	d.doozer("user", "remove", "-f", "app")
	b.untilSays("#banner", "logged out: the node refuses your login.")
	b.until(text("#file .asof"), "The node refuses your login. Log in again.")
	b.endStep("logged-out")
	assert.Equal(t, int64(0), asked.Load())
	b.press("Log in again")
	b.until(state, "connected")
	b.until(text("#file .asof"), "none")
	b.press("Save")
	b.until(text("#file .body .text"), "two")
	assert.Equal(t, int64(1), asked.Load())

	b.resize(320, 568)
	b.until(`[...document.querySelectorAll(".tabs a")].every((tab) => {
	  const { left, right, top, height } = tab.getBoundingClientRect();
	  return left >= 0 && right <= innerWidth && document.elementFromPoint(left + 1, top + height / 2) === tab;
	}) && getComputedStyle(document.querySelector("h1")).clipPath !== "none"`, true)
}

// The page of a node that waits for the others turns into the web UI. After the restart, the slider reaches the
// times before it.
func TestBrowserReturnsAfterOutage(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	first := s.put("/a", "first")
	s.put("/a", "before")
	assert.Equal(t, nil, s.c.Stop(t.Context()))
	assert.Equal(t, nil, s.c.Start(0))
	url := s.c.Machines[0].URL
	b := browse(t, "about:blank")
	for deadline := time.Now().Add(patience); chromedp.Do(b.ctx, chromedp.Navigate(url+"/#/a")) != nil; time.Sleep(50 * time.Millisecond) {
		assert.T(t, time.Now().Before(deadline), "the node does not listen")
	}
	b.untilSays("pre", "down: ")
	b.resize(390, 720)
	b.endStep("outage")

	assert.Equal(t, nil, s.c.Start(1, 2))
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		if value, _ := b.tryEval(text("#file .body .text")); value == "before" { // the reload can interrupt an evaluation
			break
		}
		assert.T(t, time.Now().Before(deadline), "the page has not returned")
	}
	b.resize(1280, 720)
	b.slideTo(0)
	b.until(text("#file .facts"), "There was no file here at that time.")

	// The slider's keys cross the restart in both directions.
	b.press("Back to now")
	s.put("/a", "after")
	b.until(text("#file .body .text"), "after")
	for _, hash := range []string{"#/a?filter=/A", "#/a"} {
		b.visit(hash)
		b.stepUntil(kb.ArrowLeft, "first")
		b.stepUntil(kb.ArrowRight, "after")
	}

	// An undo names the time and the author of a change from before the restart.
	b.until(fmt.Sprintf(`import("./static/log.js").then((log) => log.changeAt(%d)).then(({ time, by }) => time > "" && by.split("@")[0])`, first), "deploy")
}

// stepUntil presses a key on the time slider until the file in the panel has a value. Each press has to reach another
// revision.
func (b *tab) stepUntil(key, value string) {
	b.t.Helper()
	const isIdle = `document.querySelector("#time .moment").ariaBusy !== "true" && document.querySelector("#file .body").hasChildNodes()`
	for b.until(isIdle, true); b.eval(text("#file .body .text")) != value; b.until(isIdle, true) {
		before := b.eval("location.hash")
		b.do(chromedp.Focus(chromedp.CSS("#time .slider")), chromedp.KeyEvent(key))
		b.until(fmt.Sprintf("location.hash !== %q", before), true)
	}
}

// A node without a tree cannot check a user's secret. Its page says what "doozer status" tells that user.
func TestBrowserTellsUserThatNodeWaits(t *testing.T) {
	t.Parallel()
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	waiting, l := web.NewWaiting("a:8046", web.Config{Secrets: secrets}), httptest.NewUnstartedServer(nil).Listener
	go waiting.Serve(t.Context(), l)
	t.Cleanup(func() { _ = waiting.Shutdown(t.Context()) }) // the context has ended, so this closes the connections
	b := browse(t, "http://ann:her-secret@"+l.Addr().String()+"/")
	for _, part := range []string{
		"down: no clients are served yet: this node waits for its cluster: see its log",
		"Start or repair what is missing, and restart no node that runs.", "doozer help doc/recover.md#nodes-wait",
	} {
		b.untilSays("pre", part)
	}
}

// The secret that only reads gets no buttons that write. The view Clients offers the way to another login.
func TestBrowserOffersReaderNoWrites(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "1")
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: w.Store, Node: withClients{lone{w}}, Secrets: secrets})
	b := browse(t, strings.Replace(url, "//", "//any:ro@", 1)+"/")
	b.do(chromedp.Navigate(url + "/#/a"))
	b.until(text("#file .facts"), "revision 1, 1 B, read only")
	b.until(texts("#file > :not(header) button, #time button"), []any{})
	b.visit("#changes")
	b.until(texts("#changes .log button"), []any{"Show value", "Show difference"})

	b.visit("#clients")
	b.untilSays("#clients .asof", "You are not permitted")
	b.giveSecret("rw")
	b.press("Log in as an administrator")
	b.until(texts("#clients td.address")+".length", 3.0)
}
