package browser

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

var stepPictures = flag.String("steps", "", "folder where the tests leave a picture of each step")

const appYAML = "host: DB-prod-2\nport: 5432\npool: 10\n"

// dailyWork is a node with TLS, an administrator at a desktop, and a user with rules on a phone.
type dailyWork struct {
	*testcluster.Cluster
	t           *testing.T
	db          *client.Client // of the user
	admin, user *tab

	session *client.Session    // of the user
	leader  *client.Leadership // of that session, in the directory that is deleted
}

// startDailyWork starts the node and the client, but opens no tab.
func startDailyWork(t *testing.T) *dailyWork {
	findChromium(t)
	d := &dailyWork{t: t, Cluster: testcluster.ForTest(t, testcluster.Config{
		Members: 1, Rights: []string{"write /app/**", "write /services/**", "read /shared/**"},
	})}
	var err error
	cfg := d.User.Config()
	cfg.Patient, cfg.SessionLease = true, patience // its locks outlast a stall of the machine
	d.db, err = cfg.Dial(t.Context(), d.User.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { d.db.Close() })
	return d
}

func TestBrowserDailyWork(t *testing.T) {
	t.Parallel()
	d := startDailyWork(t)
	d.put("/app/db.yaml", appYAML)
	d.put("/app/old/long", strings.Repeat("filler\n", 100)+"url = pg://db-prod-2/<b>\n")
	d.put("/app/old/db-prod-2/key", "\xff")
	d.doozer("put", "-ttl", "600", "/app/old/workers.ttl", "1")
	d.doozer("put", "/billing/db", "db-prod-2")
	d.doozer("put", "/shared/motd", "hello")
	d.admin, d.user = d.logIn("any:"+d.Admin.Secret, 1280), d.logIn(d.User.Secret, 390)

	d.fitPhone()
	d.search()
	d.deleteFile()
	d.downloadDirectory()
	d.deleteDirectory()
	d.mergeEdit()
	d.hideValues()
	d.endLock()
	d.drainInstances()
}

func (d *dailyWork) logIn(secret string, width int64) *tab {
	b, url := browse(d.t, "about:blank"), d.Machines[0].URL
	_, err := chromedp.Call(b.ctx, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
	assert.Equal(d.t, nil, err)
	b.do(chromedp.EmulateViewport(width, 720),
		chromedp.Navigate(strings.Replace(url, "//", "//"+secret+"@", 1)+"/static/icon.svg"), chromedp.Navigate(url))
	return b
}

func (d *dailyWork) put(path, value string) {
	d.t.Helper()
	_, err := d.db.Set(d.t.Context(), path, client.Clobber, []byte(value))
	assert.Equal(d.t, nil, err)
}

// doozer runs a command as the administrator, and returns its output.
func (d *dailyWork) doozer(args ...string) string {
	d.t.Helper()
	cmd := exec.CommandContext(d.t.Context(), "doozer", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), d.Admin.Env()...), d.t.Output()
	out, err := cmd.Output()
	assert.Equal(d.t, nil, err, args)
	return string(out)
}

// untilSays waits until the first visible element that matches contains a text.
func (b *tab) untilSays(selector, part string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`((all, part) => all.includes(part) ? part : all)(%s, %q)`, text(selector), part), part)
}

// tabTo moves the focus by keyboard to the control with a label, and presses Enter.
func (b *tab) tabTo(label string) {
	b.t.Helper()
	b.until(fmt.Sprintf("%s.includes(%q)", texts("a, button"), label), true)
	for n := 0; b.eval("document.activeElement.textContent") != label; n++ {
		assert.T(b.t, n < 100, "the keyboard does not reach", label)
		b.keys(kb.Tab)
	}
	b.keys(kb.Enter)
}

// endStep checks that nothing is out of sight at the side. With -steps it saves a picture.
func (b *tab) endStep(name string) {
	b.t.Helper()
	b.until(`[...document.querySelectorAll("html, .tree, .panel, .view, dialog")].every((el) => el.scrollWidth <= el.clientWidth)`, true)
	if *stepPictures != "" {
		png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		assert.Equal(b.t, nil, err)
		name = fmt.Sprintf("%v-%s.png", b.eval("innerWidth"), name)
		assert.Equal(b.t, nil, os.WriteFile(filepath.Join(*stepPictures, name), png, 0o644))
	}
}

// fitPhone checks that the bars leave three quarters of a phone's screen to the tree.
func (d *dailyWork) fitPhone() {
	b := d.user
	b.untilSays(".rows", "db.yaml")
	b.until(text("#banner"), "well: the cluster works.") // a single node is no cause for a warning
	b.until(bannerIsCut, false)
	b.endStep("bars")
	b.until(`document.querySelector("#tree .list").getBoundingClientRect().top <= innerHeight / 4`, true)
	b.until(texts("#rev, .rev, #time .at"), []any{})

	rev := strings.TrimSpace(d.doozer("rev"))
	b.visit("#/shared/motd")
	d.doozer("put", "/shared/motd", "hello again")
	b.untilSays(".rows", "hello again")
	b.until(text("#file .body .text"), "hello again")
	b.typed("#time .moment", rev+"\r")
	b.until(text("#file .body .text"), "hello")
	b.endStep("past")
	b.visit("#/")
}

func (d *dailyWork) search() {
	names := texts(".row.file .name")
	for b, more := range map[*tab][]any{d.user: nil, d.admin: {"db"}} {
		b.typed("#tree .filter", "db-PROD-2")
		b.until(names, append([]any{"db.yaml", "key", "long"}, more...))
		b.until(texts(".row.file .value")+"[2]", "101: url = pg://db-prod-2/<b>")
		b.endStep("search")
	}
	d.doozer("put", "/billing/db", "db-prod-3")
	d.put("/app/new", "db-prod-2")
	d.admin.until(names, []any{"db.yaml", "new", "key", "long"})
}

func (d *dailyWork) deleteFile() {
	b := d.admin
	b.visit("#/app/new")
	b.untilSays("#file .origin", " by app@127.0.0.1")
	b.tabTo("Delete")
	b.until(text(".confirm h2"), "Delete /app/new?")
	b.eval(`document.querySelector(".confirm .danger").dispatchEvent(new MouseEvent("click", { detail: 2 }))`)
	b.until(`document.querySelector(".confirm").open`, true)
	b.keys(kb.Escape)
	b.until(text(".confirm"), "none")
	assert.Equal(d.t, "db-prod-2", d.doozer("get", "-o", "raw", "/app/new"))
	b.keys(kb.Enter)
	b.tabTo("Delete the file")
	b.until(text("#file .facts"), "There is no file here.")
}

func (d *dailyWork) downloadDirectory() {
	b := d.user
	var err error
	d.session, err = d.db.NewSession(d.t.Context())
	assert.Equal(d.t, nil, err)
	d.leader, err = d.db.Election("/app/old/workers").Campaign(d.t.Context(), d.session, []byte("10.0.0.1:80"))
	assert.Equal(d.t, nil, err)
	b.visit("#/shared")
	b.endStep("directory")
	b.press("Actions for this directory")
	b.until(texts("#file > .buttons button"), []any{"Copy", "Download"})

	b.visit("#/app/old")
	b.tabTo("Actions for this directory")
	b.eval(`URL.createObjectURL = (blob) => { window.saved = blob; }; HTMLAnchorElement.prototype.click = () => {}; 0`)
	b.tabTo("Download")
	b.untilSays("#file .notice", "doozer import app-old.jsonl /app/old")
	b.until("saved.text()", d.doozer("export", "/app/old", "-"))
}

func (d *dailyWork) deleteDirectory() {
	b := d.user
	b.untilSays(".rows", "10.0.0.1:80")
	b.press("Delete")
	b.press("Delete 4 files")
	b.untilSays("#file .notice", "This would take a lock from a program that may still run.")

	_, err := d.session.Set(d.t.Context(), "/app/old/workers/a", client.Missing, []byte("10.0.0.2:80"))
	assert.Equal(d.t, nil, err)
	assert.Equal(d.t, nil, d.leader.Resign(d.t.Context()))
	b.untilSays(".rows", "10.0.0.2:80")
	b.press("Delete")
	b.until(text(".confirm h2"), "Delete 4 files below /app/old?")
	b.untilSays(".confirm", "Sessions own 1 file")
	b.endStep("delete")
	d.put("/app/old/long", "rewritten")
	b.press("Delete 4 files")
	b.untilSays("#file .notice", "has changed meanwhile. Nothing was written.")

	b.untilSays(".rows", "rewritten")
	b.press("Delete")
	b.tabTo("Delete 4 files")
	b.until(text("#file .notice"), "Deleted 4 files.")
	b.untilSays("#file .facts", "There is no file here")
	d.put("/app/old/long", "later")
	b.tabTo("Undo the deletion")
	b.untilSays(".confirm .warnings", "left alone: /app/old/long.")
	b.endStep("undo")
	b.tabTo("Write 2 files")
	b.untilSays("#file .notice", "is undone in /app/old, except for /app/old/long.")
	assert.Equal(d.t, "later", d.doozer("get", "-o", "raw", "/app/old/long"))
}

func (d *dailyWork) mergeEdit() {
	for _, b := range []*tab{d.user, d.admin} {
		b.visit("#/app/db.yaml")
		b.press("Edit")
	}
	b := d.admin
	b.typed(field, "host: DB-prod-2\rport: 1\rpool: 10\r")
	d.user.typed(field, "host: DB-prod-2\r port: 6432\r")
	d.user.tabTo("Save")
	d.user.untilSays(".confirm", "not valid YAML: line 2")
	d.user.endStep("broken")
	d.user.keys(kb.Enter)
	d.user.until(`document.querySelector(".confirm") === null`, true) // Until then, the editor takes no keys.
	d.user.until("document.activeElement.localName", "textarea")
	d.user.typed(field, "host: DB-prod-2\rport: 6432\rpool: 10\r")
	d.user.tabTo("Show changes")
	d.user.until(texts(".preview :is(.old, .new)"), []any{"port: 5432", "port: 6432"})
	d.user.until(text("#file .message"), "none")
	d.user.endStep("preview")
	d.user.press("Save")

	b.until(text(".conflict h3"), "The file was changed meanwhile by app@127.0.0.1:")
	b.until(texts(".conflict :is(.old, .new)"), []any{"port: 5432", "port: 6432"})
	b.until(text(".conflict .primary"), "none")
	b.typed(field, "host: DB-prod-2\rport: 5432\rpool: 10\rtls: on\r")
	b.endStep("conflict")
	b.press("Merge both changes")
	b.until(texts(".preview .new"), []any{"tls: on"})
	b.tabTo("Save")
	b.until(text("#file .body .text"), "host: DB-prod-2\nport: 6432\npool: 10\ntls: on\n")
}

func (d *dailyWork) hideValues() {
	const showsValue = `document.body.innerText.search(/: ?6432/) >= 0`
	b := d.admin
	_, err := d.db.Register(d.t.Context(), "/services/db", "1", []byte("10.0.0.2:6432"))
	assert.Equal(d.t, nil, err)
	for _, place := range []string{"#services", "#changes", "#/?filter=port", "#/app/db.yaml"} {
		b.visit(place)
		if place == "#changes" {
			b.press("Show value")
		}
		b.until(showsValue, true)
		b.press("Hide values")
		b.until(showsValue, false)
		b.press("Hide values")
	}

	b.press("Hide values")
	b.do(chromedp.Reload())
	b.press("Edit")
	b.until(`document.querySelector("textarea").checkVisibility()`, false)
	b.until(showsValue, false)
	b.endStep("hidden")
	b.press("Hide values")
}

func (d *dailyWork) endLock() {
	ctx, b := d.t.Context(), d.admin
	d.user.visit("#services")
	b.visit("#services")
	d.user.until(serviceRows+"[1]", "None that you may see")
	session, err := d.db.NewSession(ctx)
	assert.Equal(d.t, nil, err)
	lock, err := session.Lock(ctx, "/app/migration")
	assert.Equal(d.t, nil, err)

	holder := fmt.Sprintf("[%d]@", os.Getpid())
	d.user.untilSays("#services tr:not(.heading) .place a", holder)
	d.user.until(texts("#services button"), []any{"Drain", "End session"}) // the user may write the lock
	d.user.endStep("locks")
	b.untilSays("#services tr:not(.heading) .place a", holder)
	b.tabTo(b.eval(text("#services tr:not(.heading) .place a")).(string))
	b.until(texts("#services td.node"), []any{session.Name()})

	// A holder that has released the lock during the question keeps its session.
	b.tabTo("End session")
	b.untilSays(".confirm", "The holder may still run.")
	b.endStep("locks")
	assert.Equal(d.t, nil, lock.Unlock(ctx))
	b.tabTo("End the session")
	b.untilSays("#services .notice", "No session was ended.")
	b.until(serviceRows+"[1]", "No locks are held")

	// The place outlasts the session, so the next holder would wait. The list shows it until then.
	lock, err = session.Lock(ctx, "/app/migration")
	assert.Equal(d.t, nil, err)
	assert.Equal(d.t, nil, session.DelayExpiry(ctx, time.Hour))
	d.user.press("End session")
	d.user.press("End the session")
	d.user.untilSays("#services .notice", "Its locks pass on within")
	_, ttl, err := d.db.TimeLeft(ctx, lock.Path())
	assert.T(d.t, err == nil && ttl > time.Hour, ttl, err)
	b.untilSays("#services .heading:has(.place) .look", "1 holder, 0 waiters")
	b.untilSays("#services tr:has(.place):not(.heading) td.look", "holder: its session has ended, and the lock passes on in 1 h")
	b.untilSays("#services tr:not(.heading) .place a", holder)
	d.user.untilSays("#services tr:has(.place):not(.heading) td.look", "holder: its session has ended")
	d.user.until(texts("#services button"), []any{"Drain", "At once"})
	b.endStep("stopping")
	d.user.tabTo("At once")
	d.user.tabTo("Pass the locks on")
	d.user.untilSays("#services .notice", "have passed on.")
	b.until(serviceRows+"[1]", "No locks are held")
	d.skipWaitByCommand()
}

// skipWaitByCommand frees the lock of a session that the page has ended with "doozer rm -now".
func (d *dailyWork) skipWaitByCommand() {
	ctx, b := d.t.Context(), d.admin
	session, err := d.db.NewSession(ctx)
	assert.Equal(d.t, nil, err)
	_, err = session.Lock(ctx, "/app/migration")
	assert.Equal(d.t, nil, err)
	b.visit("#services?filter=" + session.Name())
	b.press("End session")
	b.press("End the session")
	b.until(texts("#services button"), []any{"At once"})
	d.doozer("rm", "-now", "/ctl/sess/"+session.Name())
	b.until(serviceRows+"[1]", "No locks are held")
}
