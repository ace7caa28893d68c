package browser

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// tableLines lists the rows of the view Services, without times and buttons. The instances are sorted by
// their texts, since the page orders them by urgency.
const tableLines = `(() => {
  const rowsOf = (n) => [...document.querySelectorAll("#services > .scroll")[n].querySelectorAll("tbody tr")];
  const join = (tr, cells) => [...tr.querySelectorAll(cells)].map((td) => td.textContent).join(" | ");
  let service;
  const instances = rowsOf(0).flatMap((tr) => {
    if (tr.matches(".heading")) service = join(tr, ".instance");
    const state = tr.querySelector(".look").textContent.replace(/(:| \().*/s, "").replace(" ", "-");
    return tr.matches(".heading") ? [] : [service + "/" + join(tr, ".instance, .address") + " | " + state];
  });
  return [
    ...[...document.querySelectorAll("#services > h2 .count")].map((el) => el.textContent),
    document.querySelector("#services .counts").textContent.split(": ")[1] ?? "",
    ...instances.sort(),
    ...rowsOf(1).map((tr) => join(tr, ".place, .look, .address, .token")),
    ...rowsOf(2).map((tr) => join(tr, "td")),
  ].join("\n");
})()`

// commandAs returns a command that runs doozer with a login.
func commandAs(t *testing.T, login testcluster.Login, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "doozer", args...)
	cmd.Env = append(os.Environ(), login.Env()...)
	return cmd
}

// listWith runs "doozer <verb> -o json" with a login, and returns the objects that it prints.
func listWith[T any](t *testing.T, login testcluster.Login, verb string, args ...string) (list []T) {
	t.Helper()
	out, err := commandAs(t, login, append([]string{verb, "-o", "json"}, args...)...).Output()
	assert.Equal(t, nil, err, verb, args)
	for line := range strings.Lines(string(out)) {
		var one T
		assert.Equal(t, nil, json.Unmarshal([]byte(line), &one), line)
		list = append(list, one)
	}
	return list
}

// printedLock is a line of "doozer locks -o json".
type printedLock struct {
	Path        string
	Limit, Held int
	Queue       []struct {
		Session, Obstacle, Label, Value string
		Token                           int64
	}
}

func countOf(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

// lines returns the rows that the page must have for the lock, and adds its path to the lists of its sessions.
func (l printedLock) lines(holds, awaits map[string][]string) []string {
	var holders, waiters, obstacles int
	var lines []string
	for i, p := range l.Queue {
		switch {
		case p.Obstacle != "":
			obstacles++
			lines = append(lines, p.Obstacle+" | is in the way |  | ")
		case i < max(l.Held, 1):
			role := "holder"
			if holders++; l.Limit > 1 {
				role = fmt.Sprintf("holder %d of %d", holders, l.Limit)
			}
			holds[p.Session] = append(holds[p.Session], l.Path)
			lines = append(lines, fmt.Sprintf("%s | %s | %s | %d", p.Label, role, p.Value, p.Token))
		default:
			waiters++
			awaits[p.Session] = append(awaits[p.Session], l.Path)
			lines = append(lines, fmt.Sprintf("%s | waiter %d of <all> | %s | ", p.Label, waiters, p.Value))
		}
	}
	for i := range lines {
		lines[i] = strings.Replace(lines[i], "<all>", fmt.Sprint(waiters), 1)
	}
	counts := countOf(holders, "holder") + ", " + countOf(waiters, "waiter")
	if obstacles > 0 {
		counts += ", " + countOf(obstacles, "file") + " in the way"
	}
	return slices.Insert(lines, 0, l.Path+" | "+counts+" |  | ")
}

// linesOfDoozer returns what tableLines must be for a login, by the output of doozer.
func linesOfDoozer(t *testing.T, login testcluster.Login) string {
	t.Helper()
	var instances, rows, counts []string
	inState, isService := make(map[services.State]int), make(map[string]bool)
	for _, s := range listWith[services.Status](t, login, "services") {
		inState[s.State]++
		isService[s.Service] = true
		instances = append(instances, fmt.Sprintf("%s/%s | %s | %s", s.Service, s.Instance, s.Address, s.State))
	}
	slices.Sort(instances)
	for _, state := range []services.State{"unhealthy", "unusable", "draining", "drained", "healthy", "no-check"} {
		if n := inState[state]; n > 0 {
			counts = append(counts, strings.Replace(fmt.Sprint(n, " ", state), "no-check", "with no check", 1))
		}
	}

	holds, awaits := make(map[string][]string), make(map[string][]string)
	locks := listWith[printedLock](t, login, "locks")
	for _, l := range locks {
		rows = append(rows, l.lines(holds, awaits)...)
	}
	sessions := listWith[struct {
		Session, Label string
		Files          []string
	}](t, login, "sessions")
	for _, s := range sessions {
		rows = append(rows, fmt.Sprintf("%s | %s | %s | %s | %d", s.Session, s.Label,
			strings.Join(holds[s.Session], ", "), strings.Join(awaits[s.Session], ", "), len(s.Files)))
	}
	totals := []string{fmt.Sprint(len(isService)), fmt.Sprint(len(locks)), fmt.Sprint(len(sessions)), strings.Join(counts, ", ")}
	return strings.Join(slices.Concat(totals, instances, rows), "\n")
}

// changeAtRandom makes one random change of a lock or a service. The user cannot read /billing.
// No TTL ends during a test, and no session does.
func changeAtRandom(ctx context.Context, db *client.Client, rng *rand.Rand) error {
	pick := func(choices ...string) string { return choices[rng.IntN(len(choices))] }
	session, txn := fmt.Sprint("S", rng.IntN(6)), new(client.Txn)
	set := func(path, value string) { txn.Set(path, client.Clobber, []byte(value)) }
	own := func(path, value string) {
		set(ctl.Sessions+"/"+session, fmt.Sprintf("%d job[%s]@host", time.Now().Add(time.Hour).UnixNano(), session))
		set(ctl.SessionLease(session), string(ctl.FormatLifetime(time.Hour)))
		set(path, value)
		set(ctl.Links+path, session)
	}
	del := func(path string) { txn.Del(path, client.Clobber).Del(ctl.Links+path, client.Clobber) }

	lock, instance := pick("/app/db", "/app/pool", "/app/pool/inner", "/billing/run"), "/services/"+pick("web", "db")+"/"+pick("a", "b", "c")
	place := lock + "/" + session + "-" + pick("1", "2")
	switch rng.IntN(12) {
	case 0, 1, 2, 3:
		if strings.Contains(lock, "pool") {
			own(place, session+pick(" holders=3", " holders=3", " holders=3", " holders=2", ""))
		} else {
			own(place, pick(session, session, "10.0.0.1:80"))
		}
	case 4:
		own(lock+"/"+pick("README", "note"), "a session's file with another name")
	case 5:
		del(pick(place, lock+"/README"))
	case 6:
		file := pick(place, lock+"/README")
		set(file, session)
		txn.Del(ctl.Links+file, client.Clobber)
	case 7, 8:
		own(instance, pick("10.0.0.1:80", "10.0.0.2:80", "0.0.0.0:80"))
	case 9:
		del(instance)
		own(ctl.Unhealthy+instance, pick("it fails", string(services.DrainedText(""))))
	case 10:
		set(ctl.Drained+instance, "new disk")
	default:
		del(pick(instance, ctl.Drained+instance, ctl.Unhealthy+instance))
	}
	_, err := db.Commit(ctx, txn)
	return err
}

// agreement is a cluster whose pages a test compares with the output of doozer.
type agreement struct {
	*dailyWork
	rng *rand.Rand
	all *client.Client // of the administrator
}

// compare opens a view for both users. In each round it calls change, and waits until the expression lines has the
// text that doozer gives to the same user.
func (a *agreement) compare(view string, rounds int, change func(), lines string, want func(*testing.T, testcluster.Login) string) {
	a.t.Helper()
	a.admin.visit(view)
	a.user.visit(view)
	for range rounds {
		change()
		a.admin.untilAgrees(lines, func() string { return want(a.t, a.Admin) })
		a.user.untilAgrees(lines, func() string { return want(a.t, a.User) })
	}
}

// untilAgrees waits until an expression has the result of want, which can change meanwhile.
func (b *tab) untilAgrees(expr string, want func() string) {
	b.t.Helper()
	for deadline := time.Now().Add(patience); ; {
		wanted, got, err := want(), any(nil), error(nil)
		for range 25 {
			if got, err = b.tryEval(expr); got == wanted {
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
		if time.Now().After(deadline) {
			b.t.Fatalf("the page has (error: %v):\n%v\ndoozer has:\n%s", err, got, wanted)
		}
	}
}

func (a *agreement) changeServices() {
	for range 8 {
		assert.Equal(a.t, nil, changeAtRandom(a.t.Context(), a.all, a.rng))
	}
}

// Each table says what doozer says, to an administrator and to a user with rules.
func TestBrowserAgreesWithDoozer(t *testing.T) {
	t.Parallel()
	findChromium(t)
	d := &dailyWork{t: t, Cluster: testcluster.ForTest(t, testcluster.Config{
		Members: 3, Spares: 1, Rights: []string{"write /app/**", "write /services/**"},
	})}
	db, err := d.Admin.Dial(t.Context())
	assert.Equal(t, nil, err)
	defer db.Close()
	a := &agreement{d, modeltest.Rand(t).Rand, db}
	d.admin, d.user = d.logIn("any:"+d.Admin.Secret, 1280), d.logIn(d.User.Secret, 390)
	for _, b := range []*tab{d.admin, d.user} {
		b.until(treeLines, "0 files") // a tree that begins small stays unfolded
	}

	a.compare("#services", 10, a.changeServices, tableLines, linesOfDoozer)
	d.admin.endStep("random")
	d.user.endStep("random")

	d.admin.resize(1280, 6000) // the tree and Changes have only the rows that are in sight
	d.user.resize(390, 6000)
	from, err := db.Rev(t.Context())
	assert.Equal(t, nil, err)
	a.compare("#/", 3, a.changeFiles, treeLines, filesOfDoozer)
	a.runRareCommands()
	a.compare("#changes", 3, a.changeFiles, changeLines(from), commandsOfDoozer(from))
	a.compareClients()
	a.compareNodes()
}
