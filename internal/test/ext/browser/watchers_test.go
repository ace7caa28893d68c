package browser

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

// withFleet is a lone node whose watchers the test sets.
type withFleet struct {
	lone
	mu      sync.Mutex
	list    *proto.Watchers
	queries []*proto.WatchersQuery
}

func (n *withFleet) Watchers(_ context.Context, q *proto.WatchersQuery) *proto.Watchers {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.queries = append(n.queries, q)
	return &proto.Watchers{Rev: q.Rev, Watchers: slices.Clone(n.list.GetWatchers()), Silent: n.list.GetSilent()}
}

func (n *withFleet) has(list *proto.Watchers) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.list = list
}

func (n *withFleet) lastQuery() *proto.WatchersQuery {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queries[len(n.queries)-1]
}

// shops returns a mirror in each state, on the hosts web1, web2 and so on.
func shops(states ...proto.Watcher_State) *proto.Watchers {
	list := new(proto.Watchers)
	for i, state := range states {
		w := &proto.Watcher{
			Program: fmt.Sprintf("shop[7]@web%d", i+1), User: "shop", Glob: "/app/**", Port: "tcp", Mirror: fmt.Sprint(i),
			State: state, Rev: 1, SinceMs: 90_000,
		}
		if state == proto.Watcher_REJECTED {
			w.Message = "<b>100%</b>\u202e is no number"
		}
		list.Watchers = append(list.Watchers, w)
	}
	return list
}

// recordLooks makes the page count its requests for watchers in the variable looks.
const recordLooks = `{
  window.looks = 0;
  const real = fetch;
  window.fetch = (url, more) => { looks += url.startsWith("v1/watchers"); return real(url, more); };
}`

func TestBrowserListsWatchers(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/app/limit", "100")
	list := shops(proto.Watcher_CURRENT, proto.Watcher_REJECTED, proto.Watcher_CURRENT)
	list.Watchers = append(list.Watchers, &proto.Watcher{Program: "<i>tail", Addr: "10.0.0.9", Glob: "/**", Port: "http"})
	list.Silent = []*proto.SilentNode{{Addr: "c:8046", Error: "no answer"}}
	n := &withFleet{lone: lone{w}, list: list}
	url := start(t, web.Config{Store: w.Store, Node: n})
	b := browse(t, url)
	b.eval(recordLooks)
	b.visit("#/app/limit")
	b.until(text(".watchers summary"), "Programs that follow this path")
	b.until("looks", 0.0)

	b.eval(`document.querySelector(".watchers summary").click()`)
	b.untilSays(".watchers .head", "At least 4 programs follow this file.")
	b.until(texts(".watchers :is(li > *, .missing)"), []any{
		"rejected shop[7] on web2", "/app/** · user shop · port tcp · runs revision 1 · for 1 min", `<b>100%</b>\u202e is no number`,
		"plain watch <i>tail on 10.0.0.9", "/** · port http",
		"current 2 × shop on web1, web3", "/app/** · user shop · port tcp · runs revision 1 · for 1 min",
		"The programs at c:8046 are missing: no answer.",
	})
	b.endStep("watchers")
	b.press("Hide values")
	b.until(`document.querySelector(".watchers").innerText.includes("100%")`, false)
	w.set("/app/limit", "200")
	b.until(text("#file .facts"), "revision 2, 3 B")
	b.until("looks", 1.0)

	// A preview asks no mirror, and a failed count refuses nothing.
	n.has(shops(proto.Watcher_CURRENT, proto.Watcher_CURRENT))
	b.press("Rename")
	b.typed(".confirm input", "other\r")
	b.until(texts(".confirm .warning"), []any{"2 programs follow this file."})
	assert.Equal(t, int64(0), n.lastQuery().AskMs)
	b.press("Cancel")
	b.press("Delete")
	b.until(texts(".confirm .warning"), []any{"2 programs follow this file."})
	b.press("Cancel")
	b.visit("#/app")
	b.until(`document.querySelector(".watchers").open`, false)
	b.press("Delete")
	b.until(texts(".confirm .warning"), []any{"2 programs follow these files."})
	b.press("Cancel")
	b.eval(`{ const real = fetch; fetch = (url, more) => url.startsWith("v1/watchers") ? Promise.reject(new TypeError()) : real(url, more); }`)
	b.visit("#/app/limit")
	b.press("Delete")
	b.untilSays(".confirm", "It is not known how many programs follow this file.")
	b.press("Delete the file")
	b.until(text("#file .facts"), "There is no file here.")
	b.assertClean(url)
}

func TestBrowserFollowsRollout(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/app/limit", "100")
	n := &withFleet{lone: lone{w}, list: shops(proto.Watcher_CURRENT, proto.Watcher_BEHIND, proto.Watcher_BEHIND)}
	url := start(t, web.Config{Store: w.Store, Node: n})
	b := browse(t, url+"/#/app/limit")
	b.eval(recordLooks)
	save := func(value string) {
		b.press("Edit")
		b.typed(field, value)
		b.press("Save")
	}

	// A hidden tab asks nothing.
	b.press("Edit")
	b.typed(field, "100%")
	b.eval(`{
	  window.isHidden = true;
	  Object.defineProperty(document, "hidden", { get: () => isHidden });
	}`)
	b.press("Save")
	b.until(text(".rollout p"), "Asking the programs whether they run revision 2…")
	b.until("looks", 0.0)
	b.eval(`isHidden = false; document.dispatchEvent(new Event("visibilitychange"))`)
	b.until(text(".rollout p"), "Revision 2 runs in 1 of 3 mirrors. Waiting…")
	assert.Equal(t, int64(2), n.lastQuery().Rev)

	n.has(shops(proto.Watcher_CURRENT, proto.Watcher_REJECTED, proto.Watcher_REJECTED))
	b.until(text(".rollout p"), "Revision 2 is rejected by 2 of 3 mirrors.")
	b.until(texts(".rollout li > :not(.quiet)"), []any{"rejected 2 × shop on web2, web3", `<b>100%</b>\u202e is no number`})
	b.endStep("rejected")
	n.has(shops(proto.Watcher_CURRENT, proto.Watcher_CURRENT, proto.Watcher_CURRENT))
	b.press("Undo the change")
	b.press("Write 1 file")
	b.until(text(".rollout p"), "Revision 3 runs in 3 of 3 mirrors.")
	assert.Equal(t, "3 100", w.value("/app/limit"))

	// The outcome ends with another client's change, which the page does not follow.
	looks := b.eval("looks")
	w.set("/app/limit", "101")
	b.until(text("#file .body .text"), "101")
	b.until(text(".rollout"), "none")
	b.until("looks", looks)

	n.has(shops(proto.Watcher_CURRENT, proto.Watcher_GONE))
	save("102")
	b.until(text(".rollout p"), "Revision 5 is not confirmed by all programs. It runs in 1 of 2 mirrors.")
	b.until(text(".rollout li p"), "gone shop[7] on web2")
	b.do(chromedp.EmulateViewport(390, 844))
	b.endStep("gone")
	n.has(nil)
	save("103")
	b.until(text(".rollout p"), "No program follows this file.")

	// Mirrors that run a later change do not confirm the user's.
	n.has(shops(proto.Watcher_BEHIND))
	save("104")
	b.until(text(".rollout p"), "Revision 7 runs in 0 of 1 mirror. Waiting…")
	w.set("/app/limit", "105")
	b.until(text(".rollout p"), "The file has changed again before the programs confirmed revision 7.")

	// A restarted node knows nothing of the mirrors that it had.
	b.until(`import("./static/rollout.js").then(({ describeProgress }) => describeProgress(
	  { rev: 9, outcome: "confirmed", counts: { current: 2, behind: 0, rejected: 0, gone: 0, plain: 0 } }, 3).said)`,
		"Revision 9 is not confirmed by all programs. It runs in 2 of 3 mirrors. 1 of 3 mirrors can no longer be found.")
	b.assertClean(url)
}

// The page agrees with what a real mirror runs, for a user with rules.
func TestBrowserUndoesRejectedChange(t *testing.T) {
	t.Parallel()
	d := startDailyWork(t)
	d.put("/app/limit", "100")
	limit, err := client.NewCheckedMirror(t.Context(), d.db, "/app/**", func(_ context.Context, v *client.View) (int, error) {
		f, _ := v.Get("/app/limit")
		return strconv.Atoi(string(f.Value))
	})
	assert.Equal(t, nil, err)
	defer limit.Close()

	b := d.logIn(d.User.Secret, 1280)
	b.visit("#/app/limit")
	b.press("Edit")
	b.typed(field, "100%")
	b.press("Save")
	b.untilSays(".rollout", "is rejected by 1 of 1 mirror.")
	b.untilSays(".rollout pre", `parsing "100%": invalid syntax`)
	b.eval(`document.querySelector(".watchers summary").click()`)
	b.untilSays(".watchers li", "rejected")
	b.endStep("real-rejection")
	b.press("Undo the change")
	b.press("Write 1 file")
	b.untilSays(".rollout", "runs in 1 of 1 mirror.")
}

// A refused request would be a line in the audit log.
func TestBrowserOffersWatchersOnlyToWriters(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/app/port", "80")
	w.set("/app/name", "web")
	b := browseAsUser(t, w, "read /app/**\nwrite /app/port", "#/app/port")
	b.until(text(".watchers summary"), "Programs that follow this path")
	b.visit("#/app/name")
	b.until(text("#file .facts"), "revision 2, 3 B, read only")
	b.until(text(".watchers"), "none")
	b.visit("#/app")
	b.until(text(".watchers summary"), "Programs that follow this path")
	b.eval(`document.querySelector(".watchers summary").click()`)
	b.untilSays(".watchers .head", "No program follows files in this directory.")
	b.visit("#/app?rev=1")
	b.until(text(".watchers"), "none")

	// Without a login the page has all buttons, since the browser asks for a secret at the first write.
	open := newWriter(t)
	open.set("/a", "1")
	secrets, err := access.New("rw", "")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: open.Store, Secrets: secrets})
	b = browse(t, url+"/#/a")
	b.press("Delete")
	b.untilSays(".confirm", "Its history is kept.")
	b.until(text(".watchers"), "none")
	assert.T(t, !strings.Contains(fmt.Sprint(b.eval(text(".confirm"))), "follow"))
	b.assertClean(url)
}
