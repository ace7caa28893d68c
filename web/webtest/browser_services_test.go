package webtest

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// The cells of each table, without tokens, or the sentence in place of the table. Each row is a
// line.
const serviceRows = `[...document.querySelectorAll("#services h2")].map((h2) => {
  const rows = [...h2.nextSibling.querySelectorAll("tbody tr")].map((tr) => [...tr.cells].filter((td) => td.className !== "token").map((td) => td.textContent).join(" | "));
  return rows.length ? rows.join("\n") : h2.nextSibling.nextSibling.textContent.split(".")[0];
})`

func TestBrowserShowsServices(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	b := browse(t, p.url+"/#services")
	b.until(serviceRows, []any{"No service has registered", "Nobody has a lock", "There are no sessions"})

	p.set("/ctl/sess/S1", "1766370000000000000 web[7]@host7")
	p.set("/ctl/sess/S2", "1766370000000000000")
	p.set("/services/web/b", "10.0.0.2:80")
	p.set("/ctl/link/services/web/b", "S1")
	p.set("/ctl/unhealthy/services/web/a", "GET /health: status 503")
	p.set("/ctl/link/ctl/unhealthy/services/web/a", "S2")
	p.set("/services/db/x", "10.0.0.3:5432")
	p.set("/jobs/backup/S2-http", "S2")
	p.set("/ctl/link/jobs/backup/S2-http", "S2")
	p.set("/jobs/backup/S1-abc", "S1")
	p.set("/ctl/link/jobs/backup/S1-abc", "S1")
	b.until(serviceRows, []any{
		"db | x | healthy | 10.0.0.3:5432 | nobody renews it | \n" +
			"web | a | GET /health: status 503 |  |  | \n" +
			"web | b | healthy | 10.0.0.2:80 | web[7]@host7 | ",
		"/jobs/backup | S2 |  | 1",
		"S1 | web[7]@host7 | 2\nS2 |  | 2",
	})

	// The lock goes to the next one, and an instance that ends disappears.
	p.del("/ctl/link/jobs/backup/S2-http")
	p.del("/jobs/backup/S2-http")
	p.del("/services/web/b")
	b.until(serviceRows+"[1]", "/jobs/backup | web[7]@host7 |  | 0")
	b.until(serviceRows+`[0].includes("web | b")`, false)

	b.do(chromedp.EmulateViewport(390, 844))
	b.until(`document.querySelector("#services").scrollWidth <= innerWidth`, true)
	b.assertClean(p.url)
}
