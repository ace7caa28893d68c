package browser

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// The cells of each table, without tokens, times and routing, or the sentence in place of the
// table. Each row is a line.
const serviceRows = `[...document.querySelectorAll("#services > h2")].map((h2) => {
  const rows = [...h2.nextSibling.querySelectorAll("tbody tr")].map((tr) => [...tr.cells].filter((td) => !td.matches(".token, .since, .age, .action, .routing, .tags")).map((td) => td.textContent).join(" | "));
  return rows.length ? rows.join("\n") : h2.nextSibling.nextSibling.textContent.split(".")[0];
})`

// instanceHealth selects the cells with the states of instances.
const instanceHealth = "#services > .scroll tr:not(.heading) td.look"

// setChecked writes a file as a registration with a health check does.
func (w *writer) setChecked(path, value, unlisted string) {
	w.t.Helper()
	w.apply(store.EncodeStep(&store.Step{
		Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber,
		Fields: origin.AppendNote(nil, services.CheckNote([]byte(unlisted))),
	}))
}

func TestBrowserShowsServices(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	b := browse(t, p.url+"/#services")
	b.until(serviceRows, []any{"No service is registered", "No locks are held", "There are no sessions"})

	p.set(ctl.Format, "1")
	p.set("/ctl/sess/S1", "1766370000000000000 web[7]@host7")
	p.set("/ctl/sess/S2", "1766370000000000000")
	p.setChecked("/services/web/b", `{"host":"10.0.0.2","port":80}`, "")
	p.set("/ctl/link/services/web/b", "S1")
	p.set("/services/web/a", "10.0.0.4:80")
	p.set("/ctl/link/services/web/a", "S1")
	p.setChecked("/ctl/unhealthy/services/web/c", "GET /health: status 503", "10.0.0.1:80")
	p.set("/ctl/link/ctl/unhealthy/services/web/c", "S2")
	p.setChecked("/services/db/x", "10.0.0.3:5432", "") // a copy from a backup
	p.set("/jobs/backup/S2-http", "S2")
	p.set("/ctl/link/jobs/backup/S2-http", "S2")
	p.set("/jobs/backup/S1-abc", "S1")
	p.set("/ctl/link/jobs/backup/S1-abc", "S1")
	const (
		web       = "web | 1 unhealthy, 1 healthy, 1 with no check |  | \n"
		unhealthy = "c | unhealthy: GET /health: status 503 | 10.0.0.1:80 | S2"
		healthy   = "b | healthy | 10.0.0.2:80 | web[7]@host7"
		db        = "db | 1 with no check |  | \nx | no check | 10.0.0.3:5432 | nobody renews it"
	)
	b.until(serviceRows, []any{
		web + unhealthy + "\na | no check | 10.0.0.4:80 | web[7]@host7\n" + healthy + "\n" + db,
		"/jobs/backup | 1 holder, 1 waiter | \nS2 | holder | \nweb[7]@host7 | waiter 1 of 1 | ",
		"S1 | web[7]@host7 |  | /jobs/backup | 3\nS2 |  | /jobs/backup |  | 2",
	})
	b.until(text("#services .counts"), "2 services, 4 instances: 1 unhealthy, 1 healthy, 2 with no check")

	b.typed("#services .filter", "5432")
	b.until(serviceRows, []any{db, "Nothing matches the filter", "Nothing matches the filter"})
	b.until(texts("#services > h2"), []any{"Services 1 of 2", "Locks and elections 0 of 1", "Sessions 0 of 2"})
	b.until("location.hash", "#services?filter=5432")
	for filter, rows := range map[string]string{
		"healthy": healthy, "WEB+unhealthy": unhealthy, "web+no-check": "a | no check | 10.0.0.4:80 | web[7]@host7",
	} {
		b.visit("#services?filter=" + filter)
		b.until(serviceRows+"[0]", web+rows)
	}
	b.visit("#services")

	// The lock goes to the next one, and an instance that ends disappears.
	p.del("/ctl/link/jobs/backup/S2-http")
	p.del("/jobs/backup/S2-http")
	p.del("/services/web/b")
	b.until(serviceRows+"[1]", "/jobs/backup | 1 holder, 0 waiters | \nweb[7]@host7 | holder | ")
	b.until(serviceRows+`[0].includes("10.0.0.2")`, false)

	// A semaphore has a row for each holder. A plain lock in its queue waits, and so do later places.
	for i, value := range []string{"S2 holders=3", "S2 holders=3", "S2", "S2 holders=3"} {
		file := "/pool/S2-" + "abcd"[i:i+1]
		p.set(file, value)
		p.set(ctl.Links+file, "S2")
	}
	b.until(serviceRows+`[1].split("\n").slice(2)`, []any{
		"/pool | 2 holders, 2 waiters | ",
		"S2 | holder 1 of 3 | ", "S2 | holder 2 of 3 | ", "S2 | waiter 1 of 2 | ", "S2 | waiter 2 of 2 | ",
	})
	b.until(texts("#services > h2")+"[1]", "Locks and elections 2")
	b.visit("#services?filter=pool")
	b.until(texts("#services > h2")+"[1]", "Locks and elections 1 of 2")
	b.visit("#services")

	// The states are those of the node.
	p.set("/services/api/1", `{"host":"10.0.1.1:80","weight":2,"tags":["eu","<b>"]}`)
	p.set("/services/api/2", `{"host":"10.0.1.2:80","priority":10}`)
	p.set("/services/api/3", "0.0.0.0:80")
	p.set("/ctl/drained/services/api/4", "")
	b.visit("#services?filter=/api/")
	b.until(texts("#services td.routing"), []any{"weight 2", "standby, priority 10"})
	b.until(texts("#services td.tags"), []any{"eu, <b>"})
	b.until(texts("#services td.look")+".slice(0, 3)", []any{
		"1 unusable, 1 drained, 2 with no check",
		"unusable: 0.0.0.0 stands for all addresses of a machine, and no client can connect to it",
		"drained (by an unknown author)",
	})
	b.visit("#services?filter=standby")
	b.until(texts("#services td.instance"), []any{"api", "2"})
	b.visit("#changes")
	b.until(texts("#changes .kind")+"[0]", "drain")
	b.visit("#services")

	// On a phone, long texts stay in sight.
	long := strings.Repeat("long", 30)
	p.set("/ctl/unhealthy/services/"+long+"/"+long, long)
	p.set("/services/db/"+long, long)
	b.until(text("#services > h2 .count"), "4")
	b.until(serviceRows+`[0].includes("1 unusable, 1 with no check")`, true)
	b.do(chromedp.EmulateViewport(390, 844))
	b.until(`[...document.querySelectorAll("#services, #services .scroll")].every((el) => el.scrollWidth <= el.clientWidth)`, true)
	b.assertClean(p.url)
}

// An instance with a warning comes first in its service, and has its reason.
func TestBrowserShowsWarnings(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	p.set(ctl.Format, "1")
	p.set("/ctl/sess/S1", "1766370000000000000 web[7]@host7")
	p.set("/services/web/a", "10.0.0.1:80")
	tree := &services.Tree{View: p.Store.View()}
	plan, err := tree.PlanRegistration(&services.Registration{
		Path: "/services/web/b", Session: "S1", Value: []byte("10.0.0.2:80"), Check: "warning", Output: "<b>disk",
	})
	assert.Equal(t, nil, err)
	for _, step := range plan.Steps {
		if step.Kind == store.Set {
			p.apply(store.EncodeStep(&step))
		}
	}
	b := browse(t, p.url+"/#services")
	b.until(texts("#services td.look"), []any{"1 warning, 1 with no check", "warning: <b>disk", "no check"})
	b.assertClean(p.url)
}

// The focus stays with its instance while the rows change their order.
func TestBrowserKeepsFocusOnInstance(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	p.set(ctl.Sessions+"/S", "1766370000000000000")
	for _, name := range []string{"a", "b", "c"} {
		p.set("/services/web/"+name, name+":80")
		p.set(ctl.Links+"/services/web/"+name, "S")
	}
	b := browse(t, p.url+"/#services")
	b.until(texts("#services td.instance"), []any{"web", "a", "b", "c"})
	b.eval(`document.querySelectorAll("#services td button")[1].focus()`)

	p.set("/services/web/c", "no address")
	b.until(texts("#services td.instance"), []any{"web", "c", "a", "b"})
	p.set(ctl.Unhealthy+"/services/web/b", "the check fails")
	p.set(ctl.Links+ctl.Unhealthy+"/services/web/b", "S")
	p.del("/services/web/b")
	b.until(texts("#services td.instance")+".slice(0, 4)", []any{"web", "b", "c", "a"})
	b.do(chromedp.KeyEvent(kb.Enter))
	b.until(text(".confirm h2"), "Take /services/web/b out of rotation?")
}

// Long host names wrap at each width, so that all columns and buttons stay in sight.
func TestBrowserWrapsLongHostNames(t *testing.T) {
	t.Parallel()
	const host = "shop-prod-blue-17.eu-central-1.compute.example.com"
	p := startClusterPage(t)
	p.set(ctl.Format, "1")
	p.set(ctl.Sessions+"/S", "1766370000000000000 gunicorn[471123]@"+host)
	p.apply(store.EncodeStep(&store.Step{
		Kind: store.Set, Path: "/services/shop/" + host, Rev: store.Clobber,
		Value:  []byte(`{"host":"` + host + `:8080","weight":2,"tags":["eu","canary"]}`),
		Fields: (&origin.Origin{Time: time.Now()}).AppendFields(nil),
	}))
	p.set(ctl.Links+"/services/shop/"+host, "S")
	p.set("/leader/S-1", host+":8080")
	p.set(ctl.Links+"/leader/S-1", "S")
	p.set("/ctl/node/A/addr", host+":8046")
	p.set("/ctl/node/A/hostname", host)
	b := browse(t, p.url+"/#services")
	for view, cell := range map[string]string{"#services": "#services td.address .stored", "#cluster": "#members td.address"} {
		b.visit(view)
		b.untilSays(cell, host)
		for _, width := range []int64{390, 1024, 1280} {
			b.resize(width, 720)
			b.endStep("host-" + view[1:])
			b.until(`[...document.querySelectorAll("html, .scroll")].filter((el) => el.scrollWidth > el.clientWidth).map(() => innerWidth)`, []any{})
		}
	}
}

// Behind a balancer, the list can come from a node that lacks the change which the stream has shown.
func TestBrowserAsksAgainForStaleServices(t *testing.T) {
	t.Parallel()
	p := startClusterPage(t)
	p.set("/services/web/a", "h:1")
	p.set("/services/web/b", "h:2")
	b := browse(t, p.url+"/#services")
	b.until(texts("#services td.instance"), []any{"web", "a", "b"})

	b.eval(`{
  const send = window.fetch;
  window.staleAnswers = 3;
  window.fetch = async (url, options) => String(url).includes("/services") && window.staleAnswers-- > 0
    ? Response.json({ rev: 1, counts: {}, services: [], instances: [] }) : send(url, options);
  true;
}`)
	p.del("/services/web/b")
	b.until(texts("#services td.instance"), []any{"web", "a", "web/b"})
}

// drainInstances takes two servers out of rotation as the user with rules, and puts one back.
func (d *dailyWork) drainInstances() {
	_, err := d.db.Register(d.t.Context(), "/services/db", "2", []byte("10.0.0.3:6432")) // hideValues has the first
	assert.Equal(d.t, nil, err)
	b := d.user
	b.until(texts("#services button"), []any{"Drain", "Drain"})
	b.press("Drain")
	b.typed(".confirm input", "new <b>disk")
	b.eval(`document.querySelector(".confirm select").value = "1h"`)
	b.endStep("drain")
	b.press("Drain the instance")
	b.untilSays("#services .outcome", "/services/db/1 is drained.")
	user, _, _ := strings.Cut(d.User.Secret, ":")
	b.untilSays(instanceHealth, "new <b>disk (by "+user)
	b.untilSays(instanceHealth, ", until 20")
	b.until(texts("#services button"), []any{"Undrain", "Drain"})
	b.until(focused, "/services/db/1 is drained.")
	b.press("Hide values")
	b.until(`["new <b>disk", "10.0.0.2"].map((part) => document.querySelector("#services").innerText.includes(part))`, []any{true, false})
	b.press("Hide values")
	b.endStep("drained")
	d.doozer("undrain", "-host", "10.0.0.2") // leaves the mark, since the page has drained the instance by name
	listing := d.doozer("services", "db/1")
	assert.T(d.t, strings.Contains(listing, "10.0.0.2:6432  drained") && strings.Contains(listing, " left)"), listing)

	// Callers cannot use a file without an address.
	d.put("/services/db/notes", "not an address")
	b.untilSays("#services .counts", "3 instances")
	b.press("Drain")
	b.press("Drain the last instance")
	d.doozer("rm", "/services/db/notes")
	b.untilSays("#services .outcome", "/services/db/2 is drained.")
	b.until(text("#services .counts"), "1 service, 2 instances: 2 drained")
	b.press("Undrain")
	b.press("Undrain the instance")
	b.untilSays("#services .outcome", "/services/db/1 is listed.")
	b.until(text("#services .counts"), "1 service, 2 instances: 1 drained, 1 with no check")

	// The drains by name and with the host are independent.
	d.doozer("drain", "-f", "-m", "kernel", "-host", "10.0.0.2")
	b.until(texts("#services button"), []any{"Drain", "Undrain", "Undrain"})
	b.press("Drain")
	b.typed(".confirm input", "cache")
	b.press("Drain the instance")
	b.untilSays(instanceHealth, "cache (by "+user)
	b.untilSays(instanceHealth, "; kernel (by ")
	b.until(texts("#services button"), []any{"Undrain", "Undrain"})
	b.press("Undrain")
	b.press("Undrain the instance")
	b.untilSays("#services .outcome", "/services/db/1 stays drained: kernel (by ")
	b.untilSays("#services .outcome", ", host 10.0.0.2). Ended: cache (by "+user)
	b.until(texts("#services button"), []any{"Drain", "Undrain", "Undrain"})
	b.press("Undrain")
	b.press("Undrain the instance")
	b.untilSays("#services .outcome", "/services/db/1 is listed. Ended: kernel (by ")

	// A user who may only read an instance gets no button.
	d.doozer("user", "rule", user, "read", "/services/db/2")
	b.until(texts("#services button"), []any{"Drain"})
}

// resize gives the window another size.
func (b *tab) resize(width, height int64) { b.do(chromedp.EmulateViewport(width, height)) }

// untilDialogFits checks that the open dialog shows all but its preview without scrolling, on the smallest phone
// and at a desktop.
func (b *tab) untilDialogFits(name string) {
	b.t.Helper()
	for _, size := range [][2]int64{{320, 568}, {1280, 800}} {
		b.resize(size[0], size[1])
		b.endStep(name)
		b.until(`((dialog) => dialog.scrollHeight <= dialog.clientHeight && [...dialog.children].every((el) => {
		  const { top, bottom } = el.getBoundingClientRect();
		  return top >= 0 && bottom <= innerHeight && (!el.matches(".warnings") || el.scrollHeight <= el.clientHeight);
		}))(document.querySelector(".confirm"))`, true)
	}
}

// Each dialog changes only the drains that it has shown, and the row and the outcome follow later changes.
func TestBrowserChangesOnlyTheShownDrains(t *testing.T) {
	t.Parallel()
	const outcome = "#services .outcome"
	d := startDailyWork(t)
	_, err := d.db.Register(t.Context(), "/services/web", "a", []byte("10.0.0.1:80"))
	assert.Equal(t, nil, err)
	b := d.logIn(d.User.Secret, 1280)
	b.visit("#services?filter=no-check")
	b.press("Drain")
	b.untilSays(".confirm .warning", "This is the last instance of web")
	b.untilDialogFits("last")
	b.giveReason("new disk")
	long := strings.Repeat("a long reason, ", 52) + "the end"
	d.doozer("drain", "-f", "-m", long, "-host", "10.0.0.1")
	b.press("Drain the last instance")
	b.until(text(outcome), "/services/web/a has changed meanwhile. Nothing was written.")

	b.visit("#services")
	b.untilSays(instanceHealth, long)
	b.press("Undrain")
	b.untilSays(".confirm .preview", "The drain of the host 10.0.0.1 ends: "+long)
	b.untilDialogFits("undrain")
	d.doozer("drain", "-f", "-m", "by name", "web/a")
	b.press("Undrain the instance")
	b.until(text(outcome), "/services/web/a has changed meanwhile. Nothing was written.")
	listing := d.doozer("services")
	assert.T(t, strings.Contains(listing, "by name") && strings.Contains(listing, "a long reason"), listing)

	// A drain expires without a write, because its mark has a longer one.
	b.untilSays(instanceHealth, "by name")
	d.doozer("drain", "-f", "-m", "brief", "-ttl", "3", "web/a")
	b.until(texts("#services button"), []any{"Drain", "Undrain"})
	b.until(text(instanceHealth)+`.includes("brief")`, false)

	d.doozer("undrain", "-host", "10.0.0.1")
	b.until(texts("#services button"), []any{"Drain"})
	b.untilSays("#services .counts", "1 with no check")
	b.press("Drain")
	b.until(reasonText, "new disk") // from the attempt that has failed
	b.press("Drain the last instance")
	b.until(text(outcome), "/services/web/a is drained.")
	d.doozer("undrain", "web/a")
	b.until(text(outcome), "/services/web/a is listed.")

	// The browser's own prompt for a password does not keep the view from learning of a refused login.
	d.doozer("user", "remove", "app")
	b.until(text("#services .asof"), "The node refuses your login. Log in again.")
	b.until(texts("#services tr"), []any{})
}

// Without quorum, an action shows that it is under way, and then names its subject and the cause of its failure.
// That message ends with the outage.
func TestBrowserActsWithoutQuorum(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set(ctl.Format, "1")
	w.enqueue("/locks/db", "A")
	w.set("/services/web/a", "h:1")
	w.set(ctl.Links+"/services/web/a", "A")
	node := stalled{cutOff{lone{w}}, make(chan error), new(atomic.Bool)}
	b := browse(t, start(t, web.Config{Store: w.Store, Node: node})+"/#services")
	b.until("document.body.dataset.health", "down")

	const cause = "This node has no quorum: it cannot reach a majority of the members."
	for _, c := range []struct {
		button, action, line, progress, subject string
		err                                     error
	}{
		{"Drain", "Drain the last instance", "#services .outcome", "Draining /services/web/a…", "/services/web/a", api.ErrReadonly},
		{"End session", "End the session", "#services .notice", "Ending the session of job[A]@host…", "job[A]@host", api.ErrNoQuorum},
	} {
		b.press(c.button)
		b.until(texts(".confirm .warning")+".at(-1)", cause)
		b.untilDialogFits("quorum-" + c.button)
		b.press(c.action)
		b.until(text(c.line), c.progress)
		node.results <- c.err
		b.until(text(c.line), c.subject+": "+cause+" Nothing was written.")
	}

	node.hasRecovered.Store(true)
	b.until(texts("#services :is(.outcome, .notice)")+`.join("")`, "")
	b.until("document.body.dataset.health", "well")
}

// stalled is a node without quorum, whose linearizable reads wait for their result.
type stalled struct {
	cutOff
	results      chan error
	hasRecovered *atomic.Bool // its status has quorum again
}

func (n stalled) Status(ctx context.Context) (*proto.Status, error) {
	if n.hasRecovered.Load() {
		return n.lone.Status(ctx)
	}
	return n.cutOff.Status(ctx)
}

func (n stalled) Sync(ctx context.Context) error {
	select {
	case err := <-n.results:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// The late outcome of a change must not replace that of a later change of the same instance, even if that
// change fails. The test answers the page's requests itself, and holds back the answers to drains.
func TestBrowserDropsOutdatedOutcomeOfDrain(t *testing.T) {
	t.Parallel()
	b := browse(t, start(t, web.Config{Store: newWriter(t).Store}))
	b.eval(`!!import(location.origin + "/static/drain.js").then(async ({ drainButtons }) => {
		let answer;
		const late = new Promise((resolve) => { answer = resolve; });
		const send = window.fetch;
		window.fetch = async (url, options) => {
			if (!String(url).includes("slow")) return send(url, options);
			if (options.method === "POST") return late.then(() => Response.json({ rev: 1, ended: [], kept: [] }));
			if (String(url).includes("fails")) return Response.json({ error: "REV_MISMATCH" }, { status: 412 });
			return Response.json({ rev: 2, ended: [], kept: [] });
		};

		const last = {}, changes = [];
		const change = (name, markRev) => new Promise((hasSpoken) => {
			const instance = { path: "/slow/" + name, mayDrain: true, isDrainable: true, markRev, drains: markRev ? [{ by: "ann" }] : [] };
			const say = (outcome) => { last[name] = outcome.rev ?? outcome; hasSpoken(); };
			const text = markRev ? "Undrain" : "Drain";
			changes.push(Object.values(drainButtons(instance, say)).find((one) => one.text === text).act());
			document.querySelector("dialog.confirm").close("yes");
		});
		for (const name of ["stays", "returns", "fails"]) await change(name, 0);
		for (const name of ["returns", "fails"]) await change(name, 2);
		answer();
		await Promise.all(changes);
		window.outcomes = Object.values(last);
	})`)
	b.until("window.outcomes ?? []", []any{1.0, 2.0, "/slow/fails has changed meanwhile. Nothing was written."})
}
