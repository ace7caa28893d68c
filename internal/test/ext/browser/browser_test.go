package browser

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

const (
	state = `document.getElementById("state").textContent`
	hint  = `!document.getElementById("empty").hidden`

	// Keeps a list of the names of the rows that flashed.
	recordFlashes = `window.flashed = [];
	  const play = Animation.prototype.play;
	  Animation.prototype.play = function () {
	    flashed.push(this.effect.target.querySelector(".name").textContent);
	    play.call(this);
	  };`
	flashing = `document.getAnimations().filter((a) => a.id === "flash").length`
)

func TestBrowserFollowsTree(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/ctl/name", "local")
	url := start(t, web.Config{Store: w.Store, Name: "local", ID: "n1"})
	b := browse(t, url)
	b.until(state, "connected")
	b.untilOutline("ctl/1+")
	b.until(hint, true)
	b.until("document.title", "local · Doozer")
	b.eval(recordFlashes)

	w.set("/message", "hello, world")
	b.untilShown("/message", "[2] hello, world")
	b.until(hint, false)
	b.until("flashed", []any{"message"})
	b.until(flashing, 0.0) // it fades

	// Files are in byte order by name; the slash of a directory does not count.
	for _, path := range []string{"/a/x", "/a-b", "/a/b/c", "/Z", "/a0"} {
		w.set(path, "v")
	}
	b.untilShown("/Z", "[6] v", "/a/b/c", "[5] v", "/a/x", "[3] v", "/a-b", "[4] v", "/a0", "[7] v", "/message",
		"[2] hello, world")

	// With its last entry a directory disappears, and so does an empty directory above it.
	w.del("/a/x")
	w.del("/a/b/c")
	w.del("/Z")
	w.del("/a0")
	b.untilShown("/a-b", "[4] v", "/message", "[2] hello, world")
	b.until(`[...document.querySelectorAll(".dir > .name")].map((el) => el.textContent)`, []any{"ctl"})
	w.del("/a-b")
	w.set("/a-b/c", "now a directory")
	b.untilShown("/a-b/c", "[13] now a directory", "/message", "[2] hello, world")
	b.assertClean(url)
}

// Promise: no-script-injection
func TestBrowserShowsValuesAsText(t *testing.T) {
	t.Parallel()
	const markup = `<img src=x onerror="document.title='bad'"><script>document.title='bad'</script>&amp;`
	w := newWriter(t)
	w.set("/markup", markup)
	w.set("/lines", "one\ntwo\n")
	w.set("/hidden", "a\u202eb")
	w.set("/binary", "\x00\xff<b>")
	w.set("/empty", "")
	long := strings.Repeat("0123456789", 50) + markup
	w.set("/long", long)
	url := start(t, web.Config{Store: w.Store, Name: markup, ID: markup})
	b := browse(t, url)
	b.untilShown("/binary", "[4] 00 ff 3c 62 3e", "/empty", "[5] ", "/hidden", `[3] a\u202eb`, "/lines", "[2] one↵two↵",
		"/long", "[6] "+long[:200], "/markup", "[1] "+markup)
	b.until(`document.querySelectorAll("main img, main script, .bar img").length`, 0.0)
	b.until(`document.getElementById("cluster").textContent`, markup)

	b.until("document.title.slice(0, 4)", "<img")
	b.assertClean(url)
}

func TestBrowserComesBack(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "1")
	w.set("/b", "1")
	addrs, err := freeaddr.Reserve("127.0.0.1") // for three servers in a row
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", addrs[0])
	assert.Equal(t, nil, err)
	url := "http://" + addrs[0]
	stop := serve(t, web.Config{Store: w.Store}, l)
	b := browse(t, url)
	b.untilShown("/a", "[1] 1", "/b", "[2] 1")
	b.assertClean(url)
	b.eval(`document.querySelector(".file").dataset.kept = "yes"`)
	b.eval(recordFlashes)

	stop()
	b.until(state, "reconnecting")
	w.set("/c", "written meanwhile")
	w.del("/b")
	l, err = net.Listen("tcp", addrs[0])
	assert.Equal(t, nil, err)
	stop = serve(t, web.Config{Store: w.Store}, l)
	b.until(state, "connected")
	b.untilShown("/a", "[1] 1", "/c", "[3] written meanwhile")
	b.until(`document.querySelector(".file").dataset.kept`, "yes") // unchanged rows stay as they are
	b.until("flashed", []any{"c"})

	// A server with another history: nothing of the old one remains.
	stop()
	b.until(state, "reconnecting")
	other := newWriter(t)
	other.set("/a", "another")
	l, err = net.Listen("tcp", addrs[0])
	assert.Equal(t, nil, err)
	stop = serve(t, web.Config{Store: other.Store}, l)
	b.untilShown("/a", "[1] another")
	b.until(state, "connected")
	stop()
	b.assertClean(url, "net::ERR_CONNECTION_REFUSED",
		"net::ERR_INCOMPLETE_CHUNKED_ENCODING", "net::ERR_CONNECTION_RESET", "net::ERR_EMPTY_RESPONSE")
}

// serve serves cfg on l until stop is called.
func serve(t *testing.T, cfg web.Config, l net.Listener) (stop func()) {
	t.Helper()
	if cfg.Node == nil {
		cfg.Node = lone{writerOf(t, cfg.Store)}
	}
	server, err := web.New(cfg)
	assert.Equal(t, nil, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		assert.Equal(t, nil, server.Shutdown(ctx))
		assert.Equal(t, http.ErrServerClosed, <-served)
	}
}

// A refused stream is requested again, although browsers give up after such an answer.
func TestBrowserAsksAgainAfterRefusal(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "1")
	w.Most = apitest.FewStreams(1)
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	release := takeStream(t, url)
	b := browse(t, url)
	b.until(state, "reconnecting")
	release()
	b.until(state, "connected")
	b.untilShown("/a", "[1] 1")
	b.assertClean(url, "503 (Service Unavailable)")
}

// A page that is hidden for long closes its connection, and catches up when it is visible again.
func TestBrowserPausesWhileHidden(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "1")
	w.Most = apitest.FewStreams(1)
	url := start(t, web.Config{Store: w.Store, Node: &fakeNode{Node: lone{w}, status: proto.Status{ID: "A"}}})
	b := browse(t, url)
	b.untilShown("/a", "[1] 1")
	b.eval(`{
	  let hidden = true;
	  Object.defineProperty(document, "hidden", { get: () => hidden });
	  window.hide = (yes) => { hidden = yes; document.dispatchEvent(new Event("visibilitychange")); };
	  const real = window.setTimeout;
	  window.setTimeout = (act) => real(act, 10); // no need to wait that long here
	  hide(true);
	  window.setTimeout = real;
	}`)

	b.until(state, "paused")
	untilNoStream(t, url)
	w.set("/b", "2")
	b.eval("hide(false)")
	b.until(state, "connected")
	b.untilShown("/a", "[1] 1", "/b", "[2] 2")
	b.assertClean(url)
}

// A proxy can publish the page below a path. Its streams and downloads stay there, too.
func TestBrowserWorksBelowPath(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/d/a", "one")
	node, err := url.Parse(start(t, web.Config{Store: w.Store, Node: lone{w}}))
	assert.Equal(t, nil, err)
	forward := http.StripPrefix("/tools/doozer", httputil.NewSingleHostReverseProxy(node))
	proxy := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		r.URL.RawPath = "" // as nginx, which decodes a path and then resolves it
		r.URL = r.URL.ResolveReference(&url.URL{Path: r.URL.Path, RawQuery: r.URL.RawQuery})
		forward.ServeHTTP(out, r)
	}))
	t.Cleanup(proxy.Close)
	page := proxy.URL + "/tools/doozer"

	b := browse(t, page+"/#/d/a")
	b.press("Edit")
	b.typed(field, "two")
	b.press("Save")
	b.untilShown("/d/a", "[2] two")
	b.until(`fetch(document.querySelector("#file a[download]").href).then((answer) => answer.text())`, "two")
	b.visit("#/d?rev=1")
	b.untilShown("/d/a", "[1] one")

	// The names . and .. lead to no other file.
	for _, path := range []string{"/d/./a", "/d/x/../a"} {
		b.visit("#" + path)
		b.press("Create it")
		b.typed(field, "dots")
		b.press("Save")
		b.until(text("#file .body .text"), "dots")
		b.until(`fetch(document.querySelector("#file a[download]").href).then((answer) => answer.text())`, "dots")
		b.press("Delete")
		b.press("Delete the file")
		b.until(text("#file .facts"), "There is no file here.")
	}
	assert.Equal(t, "2 two", w.value("/d/a"))
	b.assertClean(page)
}
