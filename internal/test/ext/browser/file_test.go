package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/ha/doozer/web"
)

// text returns an expression for the text of the first visible element that matches, or "none" if
// there is none.
func text(selector string) string {
	return fmt.Sprintf(`([...document.querySelectorAll(%q)].find((el) => el.checkVisibility())?.textContent ?? "none")`,
		selector)
}

// texts returns an expression for the texts of all visible elements that match.
func texts(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].filter((el) => el.checkVisibility()).map((el) => el.textContent)`,
		selector)
}

// press clicks the button with this label, once it is there.
func (b *tab) press(label string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`(() => {
	  const button = [...document.querySelectorAll("button")].find((el) => el.textContent === %q && el.checkVisibility() && !el.disabled);
	  button?.focus();
	  button?.click();
	  return button !== undefined;
	})()`, label), true)
}

// typed replaces the text of a field, as by typing.
func (b *tab) typed(selector, text string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`(() => {
	  const field = document.querySelector(%q);
	  field?.focus();
	  field?.select();
	  return document.activeElement === field;
	})()`, selector), true)
	b.do(chromedp.KeyEvent(text))
}

// visit goes to another place on the page. It returns when the page has handled that: its listener
// is older than this one.
func (b *tab) visit(hash string) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`new Promise((arrived) => {
	  const before = location.href;
	  location.hash = %q;
	  if (location.href === before) arrived();
	  else addEventListener("hashchange", () => arrived(), { once: true });
	})`, hash))
}

func TestBrowserShowsFile(t *testing.T) {
	t.Parallel()
	const markup = `<img src=x onerror="document.title='bad'"><script>document.title='bad'</script>&amp;` + "\n"
	w := newWriter(t)
	w.set("/config/db", "host = a\nport = 1\n")
	w.set("/config/db", "host = b\nport = 1\n")
	w.set("/config/markup", "old "+markup)
	w.set("/config/markup", markup)
	w.set("/json", `{"a":[1.10,2],"b":{}}`)
	w.set("/binary", "\x00\xff<b>")
	w.set("/large", strings.Repeat("0123456789", 20_000))
	url := start(t, web.Config{Store: w.Store, Node: lone{w}})
	b := browse(t, url+"/#/config/db")
	b.until(text("#file .path"), "/config/db")
	b.until(text("#file .facts"), "revision 2, 18 B")
	b.until(text("#file .body .text"), "host = b\nport = 1\n")
	w.set("/config/db", "host = c\nport = 1")
	b.until(text("#file .facts"), "revision 8, 17 B")
	b.until(text("#file .body .text"), "host = c\nport = 1")

	b.visit("#/config/markup")
	b.until(text("#file .body .text"), markup)
	b.until(texts(".history .rev"), []any{"4", "3"})
	b.until(`document.querySelectorAll("#file img, #file script").length`, 0.0)

	b.visit("#/json")
	b.press("Pretty-print JSON")
	b.until(text("#file .body .text"), "{\n  \"a\": [\n    1.10,\n    2\n  ],\n  \"b\": {}\n}")
	w.set("/json", `[1,2]`) // the choice stays
	b.until(text("#file .body .text"), "[\n  1,\n  2\n]")
	b.visit("#/binary")
	b.until(text("#file .dump"), "000000  00 ff 3c 62 3e                                   ··<b>")
	b.until(`[...document.querySelectorAll("#file button")].some((el) => el.textContent === "Edit")`, false)
	b.visit("#/large")
	b.until(text("#file .body .text")+".length", 131072.0)
	b.press("Show all")
	b.until(text("#file .body .text")+".length", 200000.0)

	// On a phone a file covers the tree. A directory does not, so that the user can look into it.
	phone := emulation.SetDeviceMetricsOverrideParams{Width: 390, Height: 800, DeviceScaleFactor: 1}
	_, err := chromedp.Call(b.ctx, emulation.SetDeviceMetricsOverride, phone)
	assert.Equal(t, nil, err)
	b.until(`document.querySelector("#file").getBoundingClientRect().width`, 390.0)
	b.visit("#/config")
	b.until(text("#file"), "none")
	b.visit("#/config/db")
	b.until(text("#file .path"), "/config/db")

	b.do(chromedp.KeyEvent("\x1b"))
	b.until(text("#file"), "none")
	b.until("location.hash", "#/")
	b.assertClean(url)
}

// With journals, the stream reports a change before a local read shows it. The page asks again.
func TestBrowserAsksUntilChangeIsDurable(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#/")
	b.untilShown("/a", "[1] one")
	b.eval(`{
	  const [real, answers] = [fetch, new Map()];
	  window.behind = 0; // how many further local reads get the answer before
	  window.fetch = async (url, how) => {
	    if (!url.includes("local=1") || !url.includes(window.route)) return real(url, how);
	    if (window.behind > 0) window.behind--;
	    else answers.set(url, await (await real(url, how)).text());
	    return new Response(answers.get(url));
	  };
	}`)

	b.eval(`window.route = "v1/walk"`)
	b.visit("#/a")
	b.until(text("#file .body .text"), "one")
	b.eval("window.behind = 2")
	w.set("/a", "two")
	b.until(text("#file .body .text"), "two")
	b.eval("window.behind = 2")
	w.del("/a")
	b.until(text("#file .facts"), "There is no file here.")

	b.eval(`window.route = "v1/changes"`)
	b.visit("#changes")
	b.untilSays("#changes", "/a")
	b.eval("window.behind = 2")
	w.set("/later", "x")
	b.untilSays("#changes", "/later")
}

func TestBrowserShowsFileWithLongestPath(t *testing.T) {
	t.Parallel()
	path := strings.Repeat("/"+strings.Repeat("a", 127), 32)
	w := newWriter(t)
	w.set(path, "one")
	b := browse(t, start(t, web.Config{Store: w.Store, Node: lone{w}})+"/#"+path)
	b.until(text("#file .body .text"), "one")
}
