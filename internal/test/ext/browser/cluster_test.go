package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

const (
	// The first clause of the banner, or of its tooltip if it has one.
	summary   = `(document.querySelector("#banner p")?.title || document.querySelector("#banner").textContent).split(/[.;] /)[0]`
	wellWords = "well: 3 members work, and the cluster survives the loss of 1 member"
	outdated  = `document.querySelector("#members .asof").textContent`

	bannerIsCut = `((line) => line.scrollWidth > line.clientWidth)(document.querySelector("#banner p"))`

	// The rows of the table of nodes, as slot, role, state, id and lag.
	nodeRows = `[...document.querySelectorAll("#members .content > .scroll tbody tr")].map((tr) =>
	  ["slot", "role", "look", "node", "lag"].map((name) => tr.querySelector("." + name).textContent).join(" "))`

	// The charts, as the text of their captions and the marks of their axes.
	chartTexts = `[...document.querySelectorAll(".chart")].map((chart) =>
	  [...chart.querySelectorAll("figcaption span, .scale span")].map((el) => el.textContent).filter((text) => text).join(" "))`
)

// clusterPage is the page of a node whose figures the test sets. The node can be stopped, as by
// SIGSTOP.
type clusterPage struct {
	*writer
	node    *fakeNode
	url     string
	stopped atomic.Bool
}

func startClusterPage(t *testing.T) *clusterPage {
	t.Helper()
	p := &clusterPage{
		writer: newWriter(t),
		node:   &fakeNode{status: proto.Status{ID: "A", Applied: 100, LeaseMS: 20, Clients: 12}},
	}

	p.node.hears(0, 3, 5)
	for i, id := range []string{"A", "B", "C"} {
		register(p.writer, id)
		p.set(fmt.Sprint("/ctl/cal/", i), id)
	}

	p.node.Node = lone{p.writer}
	s, err := web.New(web.Config{Store: p.Store, Node: p.node, Name: "local", ID: "A"})
	assert.Equal(t, nil, err)
	mux := http.NewServeMux()
	mux.Handle("/", s)
	mux.HandleFunc("GET /v1/stats", serveFigures)
	ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.stopped.Load() && r.URL.Path == "/v1/cluster" {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			return
		}
		mux.ServeHTTP(w, r)
	}))

	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		assert.Equal(t, nil, s.Shutdown(ctx))
		ts.CloseClientConnections()
		ts.Close()
	})
	p.url = ts.URL
	return p
}

// serveFigures reports the figures of three minutes. In the last second there was no read.
func serveFigures(w http.ResponseWriter, _ *http.Request) {
	samples := make([]map[string]int, 180)
	for i := range samples {
		samples[i] = map[string]int{
			"writes":       10 * i,
			"reads":        30,
			"events":       4,
			"write_p50_us": 210,
			"write_p99_us": 4900,
			"read_p50_us":  90,
			"read_p99_us":  100,
		}
	}
	last := samples[len(samples)-1]
	last["reads"], last["read_p50_us"], last["read_p99_us"] = 0, 0, 0
	_ = json.NewEncoder(w).Encode(map[string]any{"every_ms": 1000, "samples": samples})
}

func TestBrowserShowsCluster(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	b := browse(t, p.url+"/#cluster")
	b.until(summary, wellWords)
	b.until(nodeRows, []any{"0 member well A 0", "1 member well B 0", "2 member well C 0"})
	b.until(`document.querySelector(".nodes .self .node").textContent`, "A")

	p.node.slows(9140)
	b.until(summary, "at risk: c:8046 (C) is slow, and the loss of a fast member slows down all writes")
	b.until(nodeRows, []any{"0 member well A 0", "1 member well B 0", "2 member slow: answers in 9.1 ms C 0"})

	// A member that dies stands out by a word and a mark. Later its slot is free.
	p.node.hears(0, 3, 7000)
	b.until(summary, "at risk: c:8046 (C) is unreachable, but the cluster still has quorum")
	b.until(nodeRows, []any{"0 member well A 0", "1 member well B 0", "2 member unreachable for 7 s C "})
	b.until(`getComputedStyle(document.querySelector(".nodes tr:nth-child(3) .look"), "::before").content.slice(0, 3)`,
		`"✕"`)
	p.node.reports(&proto.RecoveryStatus{Conflicts: []proto.Conflict{{Addr: "c:8046"}}})
	b.until(nodeRows+"[2]", "2 member has another cluster's data C ")
	b.until(text("#banner code"), "doozer help doc/recover.md#two-clusters-have-met")
	p.node.reports(nil)
	p.set("/ctl/cal/2", "")
	p.set("/ctl/cal/3", "TYPO")
	p.node.hears(0, 3)
	b.until(nodeRows, []any{
		"0 member well A 0",
		"1 member well B 0",
		"2 free for the next node  ",
		"3 nobody no node has this id TYPO ",
		" shunned alive, without its slot C 0",
	})
	p.node.hears(0, 7000)
	b.until(summary+`.slice(0, 5)`, "down:")
	b.until(nodeRows+"[0]", "0 member runs, but the cluster is down A 0")
	b.assertClean(p.url)
}

// Each view says that the cluster is down, and nothing is green then.
func TestBrowserShowsBanner(t *testing.T) {
	t.Parallel()
	const green = `getComputedStyle(document.querySelector("#state")).color ===
	  getComputedStyle(document.querySelector("#node")).color ? "quiet" : "green"`
	p := startClusterPage(t)
	b := browse(t, p.url+"/")
	b.until(summary, wellWords)
	b.until(text("#banner"), "well: the cluster works.")
	b.until(green, "green")
	b.until(text("#node"), "a:8046 (A)")

	// Two members have no fault, but the banner is not green.
	const tone = `getComputedStyle(document.querySelector("#banner")).borderLeftColor`
	ofThree := b.eval(tone)
	p.del("/ctl/cal/2")
	p.node.hears(0, 3)
	b.until(text("#banner"),
		"well, but one more failure would stop writes: the cluster has only 2 members, and fault tolerance needs 3.")
	assert.NotEqual(t, ofThree, b.eval(tone))
	b.endStep("two-members")
	p.set("/ctl/cal/2", "C")

	p.node.hears(0, 7000, 7000)
	for _, view := range []string{"#/", "#changes", "#services", "#cluster"} {
		b.eval(`location.hash = "` + view + `"`)
		b.until(summary, "down: A has lost quorum, so writes fail: "+
			"b:8046 (B), c:8046 (C) are unreachable or cut off")
		b.until(`document.querySelector("#banner").checkVisibility()`, true)
		b.until(green, "quiet")
	}
	b.assertClean(p.url)
}

// On a phone the banner has one line while the cluster works. Its button shows the rest of a finding.
func TestBrowserFoldsBannerOnPhone(t *testing.T) {
	t.Parallel()
	const hasButton = `document.querySelector("#banner button").checkVisibility()`
	p := startClusterPage(t)
	b := browse(t, p.url+"/")
	b.do(chromedp.EmulateViewport(390, 800))
	b.until(summary, wellWords)
	b.until(hasButton, false)
	b.until(bannerIsCut, false)

	p.node.slows(9140)
	b.until(bannerIsCut, true)
	for _, want := range []bool{false, true} {
		b.do(chromedp.Focus(chromedp.CSS("#banner button")), chromedp.KeyEvent(kb.Enter))
		b.until(bannerIsCut, want)
	}
}

// The page says what can be recovered.
func TestBrowserShowsRecovery(t *testing.T) {
	t.Parallel()
	const sentences = `[...document.querySelectorAll("#members .recovery li")].map((li) => li.textContent)`
	p := startClusterPage(t)
	b := browse(t, p.url+"/#cluster")
	b.until(summary, wellWords)
	b.until(`document.querySelector("#members .recovery").checkVisibility()`, false)
	p.node.reports(&proto.RecoveryStatus{
		On:       true,
		Durable:  90,
		BehindMS: 1000,
		Journals: []proto.JournalStatus{{ID: "J1", Rev: 90}, {ID: "J2", Addr: "b:1", Rev: 7, BehindMS: 240_000}},
	})

	b.until(summary, "at risk: b:1 (journal J2) is more than 60 s behind")
	b.until(sentences, []any{
		"Recovery is on: a majority of the journals has revision 90 on disk, which is 1 s old.",
		"The journal of b:1 (J2) is 4 min behind: look at its log.",
	})
	p.node.reports(&proto.RecoveryStatus{
		On: true, Mode: proto.ModeDurable, Own: &proto.OwnJournal{Free: 41e9},
		Journals: []proto.JournalStatus{{Addr: "c:8046", BehindMS: 240_000}},
	})
	b.until(`[...document.querySelectorAll(".recovery tbody tr")].map((tr) => [...tr.cells].map((td) => td.textContent).join())`,
		[]any{"a:8046,ok,41 GB,,not yet", "b:8046,no report,,,", "c:8046,4m behind,,,"})
	b.until(`document.querySelector(".recovery details").innerText`, "Recovery is on, in the durable mode.")
	p.node.reports(&proto.RecoveryStatus{})
	b.until(sentences, []any{"Recovery is off."})
	b.assertClean(p.url)
}

func TestBrowserShowsFigures(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	b := browse(t, p.url+"/#cluster")
	b.until(chartTexts, []any{
		"Writes per second 1,790 2,000 1,000 0",
		"Reads per second 0 30 20 10 0",
		"Watch events per second 4 4 2 0",
		"Write latency p50 210 µs p99 4.9 ms 10 ms 1 ms 100 µs",
		"Read latency p50 – p99 – 100 µs 10 µs",
	})

	// After an outage, latencies span many decades. Their labels still have to fit.
	b.until(`import("./static/chart.js").then(({ decades }) => decades([90, 14_000_000]).marks)`, []any{10.0, 1e4, 1e7, 1e10})

	// A chart shows the value under the pointer.
	b.eval(`{
	  const plot = document.querySelector(".chart svg");
	  const { left, width } = plot.getBoundingClientRect();
	  plot.dispatchEvent(new PointerEvent("pointermove", { clientX: left + (width * 199) / 299 }));
	}`)

	b.until(chartTexts+"[0]", "Writes per second 100 s ago 790 2,000 1,000 0")
	// Users without a pointer find the same figures in the table.
	b.eval(`document.querySelector(".charts summary").focus()`)
	b.do(chromedp.KeyEvent(" "))
	b.until(`[...document.querySelectorAll(".figures tr")].slice(0, 3).map((tr) => [...tr.cells].map((td) => td.textContent).join(" "))`,
		[]any{
			"Seconds ago Writes Write p50 Write p99 Reads Read p50 Read p99 Watch events",
			"0 1,790 210 µs 4.9 ms 0   4",
			"1 1,780 210 µs 4.9 ms 30 90 µs 100 µs 4",
		})
	b.until(`document.querySelectorAll(".figures tbody tr").length`, 180.0)
	b.assertClean(p.url)
}

// Old information is marked as old: a node that is stopped sends no answer, and no error either.
func TestBrowserShowsThatClusterIsOld(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	b := browse(t, p.url+"/#cluster")
	b.until(nodeRows+".length", 3.0)
	b.eval(`{
	  window.usual = AbortSignal.timeout.bind(AbortSignal);
	  AbortSignal.timeout = () => usual(100); // no need to wait that long here
	}`)

	p.stopped.Store(true)
	b.until(outdated+`.replace(/at 2.*/, "at T")`, "This node does not answer. The page shows the last state that it could read, at T")
	b.until(`document.querySelector("#members").classList.contains("outdated")`, true)
	b.eval(`AbortSignal.timeout = usual, ""`)
	p.stopped.Store(false)
	b.until(outdated, "")
	b.until(`document.querySelector("#members").classList.contains("outdated")`, false)
	b.assertClean(p.url)
}

func TestBrowserShowsClusterOnPhone(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	b := browse(t, p.url+"/#cluster")
	b.do(chromedp.EmulateViewport(390, 844))
	b.until(nodeRows, []any{"0 member well A 0", "1 member well B 0", "2 member well C 0"})
	b.until(`[...document.querySelectorAll("#members, #members *")].filter((el) => el.getBoundingClientRect().right > innerWidth).length`,
		0.0)
	b.until(`document.querySelector("#members").scrollWidth <= innerWidth`, true)
	b.assertClean(p.url)
}

func TestBrowserShowsRoomAndCertificates(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	now := time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)
	ca := proto.CertificateStatus{Subject: "<b>", CA: true, Due: now.Add(-time.Hour), Expires: now.Add(time.Hour)}
	p.node.mu.Lock()
	st := &p.node.status
	st.Time, st.Bytes, st.MaxBytes = now, 12_345_678, 1e9
	st.Quotas = []proto.QuotaStatus{{Dir: "/config", Bytes: 19_000, MaxBytes: 20_000}}
	st.Certificates = []proto.CertificateStatus{{Addr: "a:8046"}, ca, {Addr: "b:8046", Due: ca.Due, Expires: ca.Due}, ca}
	p.node.mu.Unlock()

	b := browse(t, p.url+"/#cluster")
	b.until(`[...document.querySelectorAll(".limits tbody tr")].map((tr) =>
	  [tr.dataset.look, ...[...tr.cells].map((td) => td.textContent)].join("|"))`, []any{
		"well|the store|1 % used|12.3 MB|1 GB",
		"weak|/config|95 % used|19 kB|20 kB",
		"weak|CA <b>|expires soon|2026-10-01 13:00 UTC",
		"well|a:8046|renewed by the node|",
		"bad|b:8046|expired|2026-10-01 11:00 UTC",
	})
	b.assertClean(p.url)
}
