package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/ha/doozer/web"
)

const (
	rowsThere = `document.querySelectorAll(".rows > .row").length`
	firstRow  = `document.querySelector(".row.file .value").textContent`

	// Records the names of the rows that change. The column Age changes by itself.
	recordTouches = `window.touched = new Set();
	  new MutationObserver((records) => {
	    for (const { target } of records) {
	      const cell = target.closest ? target : target.parentElement, row = cell?.closest(".row");
	      if (row && !cell.closest(".age")) touched.add(row.querySelector(".name").textContent);
	    }
	  }).observe(document.querySelector(".rows"), { subtree: true, childList: true, characterData: true });`
)

// With many files, only those in sight have rows, an update changes only one row, and the tree is
// right after a storm.
func TestBrowserShowsTenThousandFiles(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for i := range 10000 {
		w.set(fmt.Sprintf("/dir%d/file%04d", i%10, i), fmt.Sprint("value ", i))
	}
	url := start(t, web.Config{Store: w.Store})
	b := browse(t, url)
	b.untilOutline("dir0/1000+", "dir1/1000+", "dir2/1000+", "dir3/1000+", "dir4/1000+",
		"dir5/1000+", "dir6/1000+", "dir7/1000+", "dir8/1000+", "dir9/1000+")
	b.until(`document.getElementById("count").textContent`, "10,000 files")
	t.Logf("from navigation to the tree: at most %.0f ms", b.eval(`performance.now()`))
	b.do(chromedp.Click(chromedp.CSS(".row:nth-child(4) .fold")))
	b.until(`document.querySelector(".row.file .name").textContent`, "file0003")
	b.until(rowsThere+" < 100", true)

	b.eval(recordTouches)
	w.set("/dir3/file0013", "changed")
	b.until(`[...touched]`, []any{"file0013"})

	for i := range 10000 {
		w.set(fmt.Sprintf("/dir%d/file%04d", i%10, i), "storm")
	}
	b.until(`document.getElementById("rev").textContent`, "rev 20001")
	b.until(`[...document.querySelectorAll(".row.file .value")].every((el) => el.textContent === "storm")`, true)
	b.until(rowsThere+" < 100", true)
	b.assertClean(url)
}

// One directory may hold all files, and scrolling reaches each part of it.
func TestBrowserShowsHundredThousandFiles(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	for i := range 100000 {
		w.set(fmt.Sprintf("/all/%05d", i), fmt.Sprint("value ", i))
	}

	url := start(t, web.Config{Store: w.Store})
	b := browse(t, url)
	b.untilOutline("all/100000+")
	t.Logf("from navigation to the tree: at most %.0f ms", b.eval(`performance.now()`))
	b.do(chromedp.Click(chromedp.CSS(".fold")))
	b.until(firstRow, "value 0")
	b.until(rowsThere+" < 100", true)

	for _, part := range []string{"0.5", "0.9", "0.1"} {
		b.eval(`{ const list = document.querySelector(".list"); list.scrollTop = list.scrollHeight * ` + part + `; }`)
		b.until(`(() => {
		  const list = document.querySelector(".list").getBoundingClientRect();
		  const row = document.elementFromPoint(200, list.top + list.height / 2).closest(".row");
		  return Math.abs(Number(row?.querySelector(".name").textContent) - `+part+` * 100000) < 50;
		})()`, true)
	}

	b.visit("#/?filter=VALUE+99999")
	b.until(note, "1 of 100,000")
	b.until(`[...document.querySelectorAll(".dir > .size")].map((el) => el.scrollWidth <= el.clientWidth)`, []any{true})
	b.visit("#/?filter=value")
	b.until(note, "1,000 of 100,000. The search stopped after 1,000 matching values: type a longer text.")
	b.assertClean(url)
}
