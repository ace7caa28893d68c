package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// tab is a page in a real browser.
type tab struct {
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	requests []string
	problems []string // messages of the console
}

// findChromium returns the path of the browser. Without a browser the test is skipped.
func findChromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	testenv.NeedsTool(t, "chromium")
	return ""
}

// unusedFeatures of Chromium load pages for its own address bar, and start processes ahead of time.
// That takes as much CPU time as the tests. Releases without one of these names ignore it.
const unusedFeatures = "WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,InitialWebUI,WebUIReloadButton,PreloadTopChromeWebUI,SpareRendererForSitePerProcess"

// sharedBrowser is the Chromium of all tests. Its start takes more CPU time than most tests.
type sharedBrowser struct {
	starting sync.Once
	ctx      context.Context // nil before the start
	cancel   context.CancelFunc
	err      error
}

var browser sharedBrowser

// start starts the program at a path, unless it runs, and returns its context.
func (s *sharedBrowser) start(path string) (context.Context, error) {
	s.starting.Do(func() {
		s.ctx, s.cancel = chromedp.NewExecAllocator(context.Background(),
			chromedp.ExecPath(path),
			chromedp.Headless, chromedp.NoSandbox, chromedp.DisableGPU,
			chromedp.WSURLReadTimeout(patience), // its first start reads much from the disk
			chromedp.NoFirstRun, chromedp.NoDefaultBrowserCheck,
			chromedp.Flag("disable-quic", true),
			chromedp.Flag("disable-background-networking", true),
			chromedp.Flag("disable-component-update", true),
			chromedp.Flag("disable-sync", true),
			chromedp.Flag("disable-dev-shm-usage", true),
			chromedp.Flag("disable-features", unusedFeatures),
		)
		s.ctx, _ = chromedp.NewContext(s.ctx) // it ends with its parent
		s.err = chromedp.Do(s.ctx)
	})
	return s.ctx, s.err
}

// close waits for the browser to end, if it was started.
func (s *sharedBrowser) close() {
	if s.ctx != nil {
		chromedp.Cancel(s.ctx)
		s.cancel()
	}
}

// browse opens url in a new window, which shares no cache, password or connection with others.
func browse(t *testing.T, url string) *tab {
	t.Helper()
	ctx, err := browser.start(findChromium(t))
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(ctx, 5*patience)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx, chromedp.WithNewBrowserContext())
	t.Cleanup(cancel) // waits for the window to close
	b := &tab{t: t, ctx: ctx}
	if err := chromedp.Listen(ctx, b.note); err != nil {
		t.Fatal(err)
	}

	if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
		t.Fatal(err)
	}
	if _, err := chromedp.Call(ctx, log.Enable, cdp.Empty{}); err != nil {
		t.Fatal(err)
	}
	focused := emulation.SetFocusEmulationEnabledParams{Enabled: true} // also while other windows are open
	if _, err := chromedp.Call(ctx, emulation.SetFocusEmulationEnabled, focused); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(url))
	return b
}

func (b *tab) note(ev any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch ev := ev.(type) {
	case *network.EventRequestWillBeSent:
		b.requests = append(b.requests, ev.Request.URL)
	case *runtime.EventExceptionThrown:
		b.problems = append(b.problems, (&chromedp.ExceptionError{ExceptionDetails: ev.ExceptionDetails}).Error())
	case *runtime.EventConsoleAPICalled:
		b.problems = append(b.problems, fmt.Sprint(ev.Type, ev.Args))
	case *log.EventEntryAdded:
		if strings.HasSuffix(ev.Entry.URL, "/v1/health") && strings.Contains(ev.Entry.Text, "status of 503") {
			return // the regular answer while the cluster is down
		}
		b.problems = append(b.problems, fmt.Sprint(ev.Entry.Source, ": ", ev.Entry.Text, " ", ev.Entry.URL))
	}
}

func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, actions...); err != nil {
		b.t.Fatal(err)
	}
}

// eval returns the value of a JavaScript expression after awaiting it, as decoded from JSON.
func (b *tab) eval(expr string) any {
	b.t.Helper()
	v, err := b.tryEval(expr)
	if err != nil {
		b.t.Fatal(expr, err)
	}
	return v
}

func (b *tab) tryEval(expr string) (v any, err error) {
	raw, err := chromedp.Run(b.ctx, chromedp.Evaluate[[]byte](expr, chromedp.EvalAwaitPromise))
	if err != nil || len(raw) == 0 {
		return nil, err
	}
	return v, json.Unmarshal(raw, &v)
}

// until waits until an expression has a value. An exception counts as another value, because the
// page may not have drawn yet what the expression is about.
func (b *tab) until(expr string, want any) {
	b.t.Helper()
	deadline := time.Now().Add(patience)
	for {
		got, err := b.tryEval(expr)
		if exception := (*chromedp.ExceptionError)(nil); errors.As(err, &exception) {
			got = exception
		} else if err != nil {
			b.t.Fatal(expr, err)
		}
		if reflect.DeepEqual(got, want) {
			return
		}
		if time.Now().After(deadline) {
			page, _ := b.tryEval("document.body.innerText")
			b.t.Fatalf("%s\nis:     %v\nwanted: %v\nconsole: %v\npage: %.2000q", expr, got, want, b.problems, page)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// shown lists the files of the tree that have a row as [path, revision and value], from top to
// bottom.
const shown = `(() => {
  const names = [];
  const files = [];
  for (const row of document.querySelectorAll(".rows > .row:not(.gone)")) {
    const part = (name) => row.querySelector("." + name).textContent;
    names.length = row.ariaLevel - 1;
    names.push(part("name"));
    if (row.matches(".file")) files.push(["/" + names.join("/"), "[" + part("rev") + "] " + part("value")]);
  }
  return files;
})()`

// untilShown waits until these files have rows, given as path, text, path, text...
func (b *tab) untilShown(want ...string) {
	b.t.Helper()
	lines := []any{}
	for i := 0; i < len(want); i += 2 {
		lines = append(lines, []any{want[i], want[i+1]})
	}
	b.until(shown, lines)
}

// assertClean fails if the console has a message that is not allowed, or if the page sent a request
// to another origin than url.
func (b *tab) assertClean(url string, allowed ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.requests) == 0 {
		b.t.Error("no requests were seen")
	}

	for _, r := range b.requests {
		if !strings.HasPrefix(r, url+"/") {
			b.t.Error("a request to another origin:", r)
		}
	}

next:
	for _, p := range b.problems {
		for _, a := range allowed {
			if strings.Contains(p, a) {
				continue next
			}
		}
		b.t.Error("console:", p)
	}
}
