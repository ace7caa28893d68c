package browser

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
)

// This file has the parts of TestBrowserAgreesWithDoozer for the tree, Changes, Clients and Cluster.

// changeFiles writes some files, and runs some commands. A command that does not fit the state may fail.
func (a *agreement) changeFiles() {
	pick := func(choices ...string) string { return choices[a.rng.IntN(len(choices))] }
	dirs := []string{"/app/a", "/app/a-b", "/app/Z/ä", "/billing/a"}
	for _, dir := range dirs {
		txn := new(client.Txn)
		for _, name := range a.rng.Perm(12)[:1+a.rng.IntN(3)] {
			txn.Set(pick(dir, dir, pick(dirs...))+fmt.Sprint("/", name), client.Clobber, []byte(pick("", "on", "<b>")))
		}
		_, err := a.all.Commit(a.t.Context(), txn)
		assert.Equal(a.t, nil, err)
	}
	assert.Equal(a.t, nil, changeAtRandom(a.t.Context(), a.all, a.rng))

	for i := range 3 {
		args := []string{pick("cp", "mv", "mv", "deldir", "undo"), "-f", "-m", fmt.Sprint("step ", i), pick(dirs...)}
		if args[0] == "cp" || args[0] == "mv" {
			args = append(args, pick(dirs...))
		}
		login := []testcluster.Login{a.Admin, a.User}[a.rng.IntN(2)]
		if out, err := commandAs(a.t, login, args...).CombinedOutput(); err != nil {
			a.t.Logf("%v: %s", args, out)
		}
	}
}

// runRareCommands makes the changes that changeFiles is unlikely to make: commands of several transactions, a move
// onto equal values, and files that expire together.
func (a *agreement) runRareCommands() {
	expiring := new(client.Txn)
	for _, path := range []string{"/app/brief/a", "/app/brief/b"} {
		expiring.Set(path, client.Clobber, nil).Set(ctl.Links+path, client.Clobber, ctl.FormatLifetime(time.Second))
	}
	_, err := a.all.Commit(a.t.Context(), expiring)
	assert.Equal(a.t, nil, err)

	var lines strings.Builder
	for i := range 600 {
		fmt.Fprintf(&lines, "{\"path\":\"/%d\",\"value\":\"1\"}\n", i)
	}
	name := filepath.Join(a.t.TempDir(), "files.jsonl")
	assert.Equal(a.t, nil, os.WriteFile(name, []byte(lines.String()), 0o644))
	a.doozer("import", "-f", name, "/app/big")
	a.doozer("cp", "/app/big/7", "/app/moved/7")
	a.doozer("mv", "-f", "/app/big", "/app/moved")
}

// treeLines lists the count of files, and each file's path, revision and value. /ctl is folded.
const treeLines = `[document.querySelector("#count").textContent, ...` + shown + `.map((file) => file.join(" "))].join("\n")`

// filesOfDoozer returns what treeLines must be for a login.
func filesOfDoozer(t *testing.T, login testcluster.Login) string {
	var lines []string
	for _, f := range listWith[struct {
		Path, Value string
		Rev         int64
	}](t, login, "walk", "/**") {
		if !ctl.Contains(f.Path) {
			lines = append(lines, fmt.Sprintf("%s [%d] %s", f.Path, f.Rev, f.Value))
		}
	}
	return strings.Join(slices.Insert(lines, 0, countOf(len(lines), "file")), "\n")
}

// changeLines lists the rows of Changes after a revision, as revision, author, kind, number of files, and reason.
func changeLines(after int64) string {
	return fmt.Sprintf(`[...document.querySelectorAll("#changes > .log > li")].map((li) => {
	  const part = (name) => li.querySelector(":scope > ." + name)?.textContent ?? "";
	  const files = /^(at least )?[\d,]+(?= file)/.exec(part("summary"))?.[0].replace(",", "") ?? part("summary").split(", ").length;
	  return [part("rev"), part("by").slice("by ".length), part("kind"), files, part("reason")];
	}).filter(([rev]) => rev > %d).map((row) => row.join(" | ")).join("\n")`, after)
}

// commandsOfDoozer returns a function that says what changeLines must be for a login.
func commandsOfDoozer(after int64) func(*testing.T, testcluster.Login) string {
	return func(t *testing.T, login testcluster.Login) string {
		var lines []string
		for _, c := range listWith[struct {
			Rev              int64
			By, Kind, Reason string
			Files            int
		}](t, login, "log", "-commands", "-from", fmt.Sprint(after+1)) {
			lines = append(lines, fmt.Sprintf("%d | %s | %s | %d | %s", c.Rev, c.By, c.Kind, c.Files, c.Reason))
		}
		return strings.Join(lines, "\n")
	}
}

// cellLines returns an expression for the sorted rows of a table, with the cells of some columns. keeps is a test of a row's
// cells, in JavaScript.
func cellLines(table, keeps string, columns ...string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].map((tr) =>
	  %q.split(",").map((name) => tr.querySelector("[data-name=" + name + "]").textContent)
	).filter(%s).map((cells) => cells.join(" | ")).sort().join("\n")`, table+" tbody tr", strings.Join(columns, ","), keeps)
}

// compareClients compares the clients of two users who do nothing else. It leaves out the rates, which change all the time.
func (a *agreement) compareClients() {
	t, ctx := a.t, a.t.Context()
	for _, name := range []string{"job1", "job2"} {
		login, err := a.AddUser(ctx, name, "write /jobs/**")
		assert.Equal(t, nil, err)
		for range 1 + a.rng.IntN(3) {
			cfg := login.Config()
			cfg.Patient, cfg.SessionLease = true, patience
			db, err := cfg.Dial(ctx, a.Machines[a.rng.IntN(len(a.Machines))].Addr)
			assert.Equal(t, nil, err)
			defer db.Close()
			for range a.rng.IntN(4) {
				_, err := db.Watch(ctx, "/jobs/**", 0)
				assert.Equal(t, nil, err)
			}
			if a.rng.IntN(2) == 0 {
				_, err := db.NewSession(ctx)
				assert.Equal(t, nil, err)
			}
		}
	}

	a.admin.visit("#clients")
	lines := cellLines("#clients", `([user]) => user.startsWith("job")`, "User", "Address", "Watches", "Sessions", "Connections", "Ports", "Nodes")
	a.admin.untilAgrees(lines, func() string {
		var rows []string
		for _, c := range listWith[proto.ClientLoad](t, a.Admin, "clients", "-top", "0") {
			if strings.HasPrefix(c.User, "job") {
				rows = append(rows, fmt.Sprintf("%s | %s | %d | %d | %d | %s | %s", c.User, cmp.Or(c.Conn, c.Addr),
					c.Watches, c.Sessions, c.Conns, strings.Join(c.Ports, ", "), strings.Join(c.Nodes, ", ")))
			}
		}
		if len(rows) < 2 {
			return "a row for each user"
		}
		slices.Sort(rows)
		return strings.Join(rows, "\n")
	})

	a.user.visit("#clients")
	a.user.untilSays("#clients .asof", "not permitted")
	out, _ := commandAs(t, a.User, "clients").CombinedOutput()
	assert.T(t, strings.Contains(string(out), "only administrators and monitors see the clients"), string(out))
}

// compareNodes compares the nodes while all run, after a random member has died, and after the spare has replaced it.
func (a *agreement) compareNodes() {
	victim := 1 + a.rng.IntN(2) // the pages are those of the first machine
	steps := []func(){
		func() {},
		func() { a.Kill(victim) },
		func() { a.doozer("members", "replace", a.Machines[victim].Addr) },
	}
	next := func() { steps[0](); steps = steps[1:] }
	lines := cellLines("#members .content > .scroll", "() => true", "Slot", "Role", "Node", "Address", "Host", "Version", "Writes", "State") +
		`.replace(/unreachable.*/g, "silent").replace(/(well|slow.*|suspect)$/gm, "answers")` // a loaded machine makes nodes slow
	a.compare("#cluster", len(steps), next, lines, nodesOfDoozer)
}

// nodesOfDoozer returns the rows that Cluster must have for a login.
func nodesOfDoozer(t *testing.T, login testcluster.Login) string {
	var lines []string
	for _, n := range listWith[struct {
		Slot, Role, ID, Addr, Hostname, Version string
		Writable, Answers                       bool
	}](t, login, "status") {
		writes, state := "", "silent"
		if n.Answers {
			writes, state = map[bool]string{true: "yes", false: "no"}[n.Writable], "answers"
		}
		lines = append(lines, strings.Join([]string{n.Slot, n.Role, n.ID, n.Addr, n.Hostname, n.Version, writes, state}, " | "))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
