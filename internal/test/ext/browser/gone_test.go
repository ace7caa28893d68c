package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// wrappedCells lists the owners and dates that take more than one line.
const wrappedCells = `[...document.querySelectorAll("#services td:is(.by, .since)")].filter((td) => {
  const range = document.createRange();
  range.selectNodeContents(td);
  return range.getBoundingClientRect().height > 2 * parseFloat(getComputedStyle(td).fontSize);
}).map((td) => td.textContent)`

func TestBrowserFollowsRegistrations(t *testing.T) {
	t.Parallel()
	d := startDailyWork(t)
	d.admin, d.user = d.logIn("any:"+d.Admin.Secret, 1280), d.logIn(d.User.Secret, 390)
	d.findGoneInstances()
	d.undoInChanges()
}

// registerFor lists an instance in a session that is never renewed, and so expires after its lease.
func (d *dailyWork) registerFor(name, value, owner string, lease time.Duration) {
	deadline := time.Now().Add(lease)
	session := strings.ReplaceAll(name, "/", ".")
	_, err := d.db.Commit(d.t.Context(), new(client.Txn).
		Set(ctl.Sessions+"/"+session, client.Clobber, fmt.Appendf(nil, "%d %s", deadline.UnixNano(), owner)).
		Set(ctl.Links+ctl.Sessions+"/"+session, client.Clobber, ctl.FormatLifetime(lease)).
		Set("/services/"+name, client.Clobber, []byte(value)).
		Set(ctl.Links+"/services/"+name, client.Clobber, []byte(session)))
	assert.Equal(d.t, nil, err)
}

// findGoneInstances lets the only server of one service crash, while another service is deployed.
func (d *dailyWork) findGoneInstances() {
	const owner = "gunicorn[471123]@shop-prod-eu-west-17"
	d.admin.visit("#services")
	d.user.visit("#services")
	d.registerFor("billing/a", "10.0.3.7:8443", "<b>java[812]@pay-1", time.Second)
	d.registerFor("shop/new", `{"host":"10.0.12.117:8080","weight":2,"tags":["eu"]}`, owner, time.Hour)
	d.registerFor("shop/consul", `{"Name":"shop","Address":"10.0.12.118","Port":8080}`, owner, time.Hour)
	d.registerFor("shop/crashed", "10.0.12.4:8080", "shop", time.Second)
	d.admin.untilSays(".departed.others td.instance", "shop/crashed")
	for i := range 12 {
		old, err := d.db.Register(d.t.Context(), "/services/shop", fmt.Sprint("old-", i), []byte("10.0.12.5:8080"))
		assert.Equal(d.t, nil, err)
		assert.Equal(d.t, nil, old.Close(d.t.Context()))
	}

	for _, b := range []*tab{d.admin, d.user} {
		b.until(texts(".departed.down td:not(.since)"),
			[]any{"billing/a", "expired: its session was not renewed", "10.0.3.7:8443", "<b>java[812]@pay-1"})
		b.until(text("#services h2"), "Gone from services that are down 1")
		b.untilSays(".departed.down td.since", "20")
		b.until(text(".departed.others td.instance"), "shop/old-11")
		b.untilSays(".departed.others td.look", "unregistered: its session was closed by ")
		b.untilSays(".departed .shortfall", "omits 3 instances that left earlier.")
		b.untilSays(".departed .shortfall", "history is shorter than a day")
		b.untilSays("#services", `needs the address in the key "host"`)
		b.until(`[...document.querySelectorAll(".departed")].map((el) => getComputedStyle(el).opacity)`, []any{"1", "1"})
		b.endStep("gone")
		b.until(`[...document.querySelectorAll("#services .scroll")].every((el) => el.scrollWidth <= el.clientWidth)`, true)
	}
	b := d.admin
	b.until(wrappedCells, []any{})

	b.visit("#services?filter=expired")
	b.until(texts("#services td.instance"), []any{"billing/a", "shop/crashed"})
	d.registerFor("billing/a", "10.0.3.7:8443", owner, time.Hour)
	b.until(texts("#services td.instance"), []any{"shop/crashed"})

	// The filter also finds an instance for which the list has no room.
	b.visit("#services?filter=SHOP/old-0")
	b.until(texts("#services td.instance"), []any{"shop/old-0"})
}

// The output of the last check of an instance that is gone counts as a value.
func TestBrowserHidesOutputOfCheck(t *testing.T) {
	t.Parallel()
	n, now := pasttest.NewNode(t, 100), time.Now()
	const crashed = ctl.Unhealthy + "/services/web/crashed"
	n.Set(now, crashed, "password=hunter2 is refused")
	n.Set(now, ctl.Links+crashed, "S")
	n.Set(now, ctl.Sessions+"/S", "1766370000000000000")
	n.Commit(now, store.Step{Kind: store.Del, Path: crashed, Rev: store.Clobber})
	b := browse(t, start(t, web.Config{Store: n.Store, Past: past.New(n.Store, n)})+"/#services")
	b.untilSays(".departed td.look", "; last failed check: password=hunter2 is refused")
	b.press("Hide values")
	b.until(`document.querySelector(".departed td.look").innerText.split("; ")[1].trim()`, "last failed check:")
}

// undoInChanges checks that a registration has no button, and that a restricted user learns that an
// undo can be incomplete.
func (d *dailyWork) undoInChanges() {
	const note = "Files that you may not read are left out, if there are any."
	const newestButtons = `[...document.querySelectorAll("#changes .change")].slice(0, 3)
  .map((row) => row.querySelector(".name").textContent + " " + row.querySelector(".back")?.textContent)`

	for b, name := range map[*tab]string{d.admin: "admin", d.user: "user"} {
		file := "/services/cache/" + name
		d.registerFor("cache/"+name, "h:1", "cache", time.Hour)
		d.doozer("rm", file)
		d.doozer("put", "-ttl", "600", file, "h:2")
		b.visit("#changes")
		b.until(newestButtons, []any{file + " Undo", file + " ", file + " "})

		b.press("Undo")
		b.untilSays(".confirm", "Delete 1 file")
		b.until(fmt.Sprintf("%s.includes(%q)", text(".confirm .warnings"), note), b == d.user)
		b.press("Delete 1 file")
		b.untilSays("#changes .notice", "is undone.")
		b.until(fmt.Sprintf("%s.endsWith(%q)", text("#changes .notice"), note), b == d.user)
	}
}
