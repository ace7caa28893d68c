//go:build linux

package release

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The load of each program. Six programs make at most 600 writes a second, for which two cores suffice.
const (
	busyWriters = 4
	busyPause   = 40 * time.Millisecond
)

// backupHost runs the backup of the nodes at nodeHosts.
const backupHost = "10.0.0.4"

// "doozerd roll" takes a busy cluster with TLS and secrets from the latest release to this one, and back.
// No call fails, no write and no lock is lost, no server is unlisted, and no mirror misses a change. Between
// each installation and its roll, the installed commands do their everyday work at the other release's nodes.
//
// The programs in testdata/busy run in Go, Python and TypeScript, each with the library of both releases,
// and with its default lease. A program logs in as a restricted user, and takes DIRECTORY/lock once.
// Each of its writers then creates the files DIRECTORY/data/WRITER/N, with the path as the value. Every
// other write is a transaction that checks the lock. No write has a condition on its own file, so the
// cluster would accept a duplicate. A program also registers in the service busy, and mirrors
// /app/settings/*, where a script creates the files 1, 2, 3 and so on. It never repeats a call, and prints
// these lines:
//
//	locked SESSION TOKEN
//	wrote PATH REVISION MILLISECONDS
//	mirrors FILES HIGHEST-VALUE
//	failed PATH ERROR
//	lost
func TestMaintenanceThereAndBack(t *testing.T) {
	if *released == "" {
		t.Skip("make maintenance")
	}
	testenv.NeedsTool(t, "python3", "node", "npm")
	testenv.NeedsRelease(t, testenv.LatestRelease)
	oldSource, err := testenv.ReleaseSource(testenv.LatestRelease)
	assert.Equal(t, nil, err)

	h := bootHosts(t, 4, debsIn(t, *released, "doozer"))
	programs := slices.Concat(h.installPrograms(t, "old", oldSource), h.installPrograms(t, "new", "../.."))
	h.startSSH(t)
	h.expect(true, "doozerd init prod "+strings.Join(nodeHosts, " "), "")
	for _, addr := range nodeHosts {
		h.expect(true, "ssh "+addr+" sudo doozerd join - <prod.cluster", "")
	}
	h.expect(true, "ssh "+backupHost+" sudo doozerd join -backup - <prod.cluster", "has the tree on disk")
	h.expect(true, "sudo doozer status -wait -t 3m", "yes")

	begun := time.Now()
	defer func() {
		if t.Failed() {
			t.Log("what has happened:\n" + h.timeline(begun))
		}
		t.Logf("the machine has stalled for %v", h.meter.LostSince(begun))
	}()
	h.startPrograms(t, programs)
	h.startCommands("old")
	h.prepareChores()
	h.addOrderedUser()
	oldRelease := h.checkRunningRelease(t)

	h.installFrom(t, *packages)
	h.startCommands("new")
	h.doChores(t, newAtOld)
	h.roll(true, "", "-dry-run")
	assert.NotEqual(t, oldRelease, h.rollBusy(t, programs))
	h.doChores(t, newAtNew)
	h.storeNewData()

	h.downgradeUsers()
	h.installFrom(t, *released)
	h.doChores(t, oldAtNew)
	assert.Equal(t, oldRelease, h.rollBusy(t, programs))
	h.checkNewData()
}

// addOrderedUser creates a user whose permissions depend on the order of its groups.
func (h hosts) addOrderedUser() {
	h.expect(true, "sudo doozer user add @shop write '/shop/**' && doozer user add @audit read '/**'", "")
	h.expect(true, "sudo doozer user add kim @shop @audit -save kim.client && doozer put /shop/title first", "")
	h.expect(false, "doozer -client-file kim.client put /shop/title second", "permission denied")
}

// storeNewData lets the cluster store what the latest release never writes: a user whose groups add up, a
// monitor, a membership with a TTL, an instance with metadata and a warning, and a drain that the node has made.
func (h hosts) storeNewData() {
	h.expect(false, "doozer -client-file kim.client put /shop/title second", "permission denied")
	h.expect(true, "sudo doozer user list", "the groups of kim do not add up yet")
	h.expect(true, "sudo doozer user upgrade -f", "kim: read becomes write for files such as /shop/x")
	h.expect(true, "doozer -client-file kim.client put /shop/title second", "")
	h.expect(true, "sudo doozer user add lee monitor read '/shop/**' -save lee.client && doozer user join -ttl 1h @shop lee", "")

	h.background("warned", "doozer register -meta zone=a -check false -check-warn 1 web/warned 10.0.0.8:80 sleep infinity")
	h.background("drained", "doozer register web/drained 10.0.0.9:80 sleep infinity")
	h.await("sudo doozer services web/warned", "warning")
	h.await("sudo doozer services web/drained", "no-check")
	h.expect(true, "sudo doozer drain -m 'new disk' -ttl 1h -host 10.0.0.9", "/services/web/drained is drained")
}

// downgradeUsers takes the step that the manual demands before the old package is installed.
func (h hosts) downgradeUsers() {
	h.expect(false, "sudo doozer user downgrade", "-f confirms these changes")
	h.expect(true, "sudo doozer user downgrade -f", "kim: write becomes read for files such as /shop/x")
}

// checkNewData checks what the latest release makes of the results of storeNewData and downgradeUsers.
func (h hosts) checkNewData() {
	for _, user := range []string{"kim", "lee"} {
		h.expect(true, "doozer -client-file "+user+".client get /shop/title", "second")
		h.expect(false, "doozer -client-file "+user+".client put /shop/title third", "permission denied")
	}
	h.expect(true, "sudo doozer services web/warned", "10.0.0.8:80")
	h.expect(true, "sudo doozer get /services/web/warned", "zone")

	h.expect(true, "sudo systemctl restart drained", "") // with the old doozer
	h.await("sudo doozer services web/drained", "sleep[")
	h.expect(true, "sudo doozer services web/drained", "new disk")
	h.expect(false, "sudo doozer get /services/web/drained", "no such file")
	h.expect(true, "sudo doozer undrain -host 10.0.0.9", "/services/web/drained is listed")

	h.expect(true, "ssh "+backupHost+" sudo doozer-backup verify -d /var/lib/doozer-backup", " 0 damaged or missing")
}

// busyProgram is a program of testdata/busy with the library of one release.
type busyProgram struct {
	unit    string // the name of its service, such as python-old
	command string // its command line, without the arguments
}

// dir returns the directory of the program's lock and files in the tree.
func (p busyProgram) dir() string { return "/app/" + p.unit }

// installPrograms puts the programs into a folder of the operator, with the libraries from a source tree.
func (h hosts) installPrograms(t *testing.T, folder, source string) []busyProgram {
	programs, err := filepath.Abs("testdata/busy")
	assert.Equal(t, nil, err)
	build := t.TempDir()
	says(t, "go", "-C", source, "build", "-o", build+"/busy", programs+"/main.go")
	says(t, "cp", "-r", programs+"/busy.py", programs+"/busy.mts", source+"/client/python/src/doozer", build)

	library := t.TempDir()
	says(t, "cp", "-r", source+"/client/typescript/.", library)
	says(t, "sh", "-ec", `cd "$0"; npm install --ignore-scripts --no-audit
		cd "$1"; echo {} >package.json; npm install --no-audit "./$(npm pack --silent "$0")"`, library, build)
	says(t, "cp", "-r", build, h.at[firstHost].path(home+"/"+folder))

	// The hosts have the files of this machine, but not its PATH.
	python := strings.TrimSpace(says(t, "python3", "-c", "import sys; print(sys.executable)"))
	node := strings.TrimSpace(says(t, "node", "-p", "process.execPath"))
	return []busyProgram{
		{"go-" + folder, folder + "/busy"},
		{"python-" + folder, python + " " + folder + "/busy.py"},
		{"typescript-" + folder, node + " " + folder + "/busy.mts"},
	}
}

// settingsScript creates a file in /app/settings twice a second, with the doozer that is installed at that moment.
const settingsScript = `n=1
while doozer -client-file app.client put /app/settings/$n $n; do n=$((n + 1)); sleep 0.5; done
`

// settingsTemplate renders the figures that the programs print about their mirrors, and a list of servers.
const settingsTemplate = `{{$all := getvs "/app/settings/*"}}{{$highest := 0}}
{{- range $all}}{{$highest = max $highest .}}{{end}}mirrors {{len $all}} {{$highest}}
{{service "busy"}}
`

// startPrograms creates the user, and starts the programs, the script that changes their settings, and
// watches that record each of their writes and each change of their registrations.
func (h hosts) startPrograms(t *testing.T, programs []busyProgram) {
	h.expect(true, "sudo doozer user add app write '/app/**' write '/services/**' -save app.client", "")
	h.expect(false, "doozer -client-file app.client put /other 1", "permission denied")
	h.expect(false, "doozer -a 10.0.0.2 -tlsca app.client ls /app", "permission denied")

	rev := strings.TrimSpace(h.at[firstHost].mustRun("doozer", "rev"))
	h.background("renewals", "doozer watch -o json '/ctl/sess/*' >&2") // for the timeline
	h.background("history", "doozer watch -o json -r "+rev+" '/app/*/data/**'")
	h.background("listings", "doozer watch -o json -r "+rev+" '/services/busy/*'")
	h.at[firstHost].write(home+"/settings.sh", settingsScript)
	h.at[firstHost].write(home+"/settings.tmpl", settingsTemplate)
	h.background("settings", "sh settings.sh")
	for _, p := range programs {
		h.background(p.unit, fmt.Sprintf("env DOOZER_CLIENT_FILE=app.client %s %s %d %d",
			p.command, p.dir(), busyWriters, busyPause.Milliseconds()))
	}
	for _, p := range programs {
		h.await("cat "+p.unit+".out", "locked ")
	}
	h.awaitCalls(t, programs)
}

// startCommands starts a registration and a template with the installed doozer. They run until the test ends.
func (h hosts) startCommands(age string) {
	const doozer = "doozer -client-file app.client "
	h.background("register-"+age, doozer+"register -check true busy/register-"+age+" 10.0.0.1:80 sleep infinity")
	h.background("template-"+age, doozer+"template settings.tmpl template-"+age+".txt")
	h.await("sudo cat template-"+age+".txt", "mirrors ")
}

// installFrom installs the package from a folder on all hosts.
func (h hosts) installFrom(t *testing.T, folder string) {
	deb := debsIn(t, folder, "doozer")[0]
	for _, b := range h.at {
		says(t, "cp", deb, b.path("/packages"))
		b.mustRun("dpkg", "--no-triggers", "-i", "/packages/"+filepath.Base(deb))
	}
}

// rollBusy rolls out the installed package, and checks the cluster and the programs. It returns the release
// that runs afterwards.
func (h hosts) rollBusy(t *testing.T, programs []busyProgram) (release string) {
	before, rolling := h.readOutputs(t, programs), time.Now()
	require.Contains(t, h.roll(true, "4123"), "Done: all machines")
	after, took := h.readOutputs(t, programs), time.Since(rolling)
	release = h.checkRunningRelease(t)
	t.Logf("the roll to %s took %v", release, took.Round(time.Second))
	for _, p := range programs {
		during := after[p].writes[len(before[p].writes):]
		if writers := countByWriter(during); len(writers) != busyWriters {
			t.Errorf("%s: some of its %d writers made no progress during the roll: %v", p.unit, busyWriters, writers)
		}
		t.Logf("%s: %d writes during the roll, of which the slowest took %v", p.unit, len(during), slowestOf(during))
	}

	h.roll(true, "", "-strict")
	h.expect(true, "sudo doozer status -wait -t 3m", "yes")
	h.checkPrograms(t, programs)
	h.checkRegistrations(t, programs)
	h.checkMirrors(t, programs)
	return release
}

// checkRegistrations checks that each program and each "doozer register" is listed, and was never unlisted.
// The registrations of this release are listed as soon as there is a new node.
func (h hosts) checkRegistrations(t *testing.T, programs []busyProgram) {
	names := []string{"register-old", "register-new"}
	for _, p := range programs {
		names = append(names, p.unit)
	}
	for _, name := range names {
		h.await("sudo doozer get /services/busy/"+name, "10.0.0.1:80")
	}

	marker := fmt.Sprint("/services/busy/marker-", time.Now().UnixNano())
	h.at[firstHost].mustRun("doozer", "put", marker, "10.0.0.1:80")
	h.await("grep -F "+marker+" listings.out", marker)
	changes := decodeLines[busyWrite](t, h.readWholeLines(t, "listings"))
	for _, change := range changes {
		if change.Value != "10.0.0.1:80" {
			t.Errorf("%s was unlisted at revision %d", change.Path, change.Rev)
		}
	}
	t.Logf("%d registrations are listed, after %d changes in their directory", len(names), len(changes))
}

// checkMirrors checks that the script has never failed, and that each mirror gets all files that the script
// has created up to now. A mirror that has missed a file has fewer files than its highest value.
func (h hosts) checkMirrors(t *testing.T, programs []busyProgram) {
	assert.Equal(t, "ActiveState=active", h.at[firstHost].showUnit("settings", "ActiveState"))
	created := len(strings.Fields(h.at[firstHost].mustRun("doozer", "getdir", "/app/settings")))
	outputs := []string{"template-old.txt", "template-new.txt"}
	for _, p := range programs {
		outputs = append(outputs, p.unit+".out")
	}
	for _, output := range outputs {
		var files, highest int
		h.at[firstHost].until(fmt.Sprint(output, " reports the setting ", created), func() bool {
			latest, _ := h.try("sudo grep ^mirrors " + output + " | tail -n 1")
			_, err := fmt.Sscanf(latest, "mirrors %d %d\n", &files, &highest)
			return err == nil && highest >= created
		})
		assert.Equal(t, highest, files, output)
	}
	t.Logf("%d mirrors have all %d settings", len(outputs), created)
}

// checkRunningRelease checks that each node, each journal and the backup run the release that is
// installed on the first host, and returns that release.
func (h hosts) checkRunningRelease(t *testing.T) string {
	releaseOf := func(b *booted, program string) string { return strings.Fields(b.mustRun(program, "-v"))[1] }
	installed := releaseOf(h.at[firstHost], "doozerd")
	for addr, b := range h.at {
		units := []string{"doozerd", "doozer-journal"}
		if addr == backupHost {
			units = []string{"doozer-backup"}
		}
		for _, unit := range units {
			// This link leads to the program of the process, even if a package has replaced the file.
			running := "/proc/" + strings.TrimPrefix(b.showUnit(unit, "MainPID"), "MainPID=") + "/exe"
			assert.Equal(t, installed, releaseOf(b, running), addr, unit)
			assert.Equal(t, "NRestarts=0", b.showUnit(unit, "NRestarts"), addr, unit)
		}
	}
	return installed
}

// busyWrite is a write as a program, the tree or the watch reports it.
type busyWrite struct {
	Path  string `json:"path"`
	Value string `json:"value"`
	Rev   int64  `json:"rev"`
	By    string `json:"by"` // the user and the address; only the watch reports them

	took time.Duration // the duration of the call; only the program reports it
}

// busyLock is a queue entry, as "doozer locks -o json" prints it.
type busyLock struct {
	Session string `json:"session"`
	Token   int64  `json:"token"`
}

// busyOutput is what a program has printed so far.
type busyOutput struct {
	lock     busyLock
	lostLock bool
	writes   []busyWrite // the acknowledged writes
	failures []string    // the lines about failed calls
}

// readWholeLines returns the output of a background service, without a line that it is still writing.
func (h hosts) readWholeLines(t *testing.T, unit string) string {
	text, err := os.ReadFile(h.at[firstHost].path(home + "/" + unit + ".out"))
	assert.Equal(t, nil, err)
	return string(text[:strings.LastIndexByte(string(text), '\n')+1])
}

// readOutputs parses what the programs have printed so far.
func (h hosts) readOutputs(t *testing.T, programs []busyProgram) map[busyProgram]busyOutput {
	outputs := map[busyProgram]busyOutput{}
	for _, p := range programs {
		var out busyOutput
		for line := range strings.Lines(h.readWholeLines(t, p.unit)) {
			var err error
			switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
			case "locked":
				_, err = fmt.Sscan(rest, &out.lock.Session, &out.lock.Token)
			case "wrote":
				var w busyWrite
				_, err = fmt.Sscan(rest, &w.Path, &w.Rev, &w.took)
				w.took *= time.Millisecond
				out.writes = append(out.writes, w)
			case "mirrors": // see checkMirrors
			case "lost":
				out.lostLock = true
			default:
				out.failures = append(out.failures, line)
			}
			assert.Equal(t, nil, err, p.unit, line)
		}
		outputs[p] = out
	}
	return outputs
}

// countByWriter returns the number of writes for each writer's directory.
func countByWriter(writes []busyWrite) map[string]int {
	counts := map[string]int{}
	for _, w := range writes {
		counts[path.Dir(w.Path)]++
	}
	return counts
}

// slowestOf returns the duration of the slowest write.
func slowestOf(writes []busyWrite) (slowest time.Duration) {
	for _, w := range writes {
		slowest = max(slowest, w.took)
	}
	return slowest
}

// awaitCalls waits until all calls that are under way have returned, and returns the outputs. It does
// not wait for a program that has already reported a fault.
func (h hosts) awaitCalls(t *testing.T, programs []busyProgram) (outputs map[busyProgram]busyOutput) {
	before := h.readOutputs(t, programs)
	h.at[firstHost].until("each writer has made another write", func() bool {
		outputs = h.readOutputs(t, programs)
		return !slices.ContainsFunc(programs, func(p busyProgram) bool {
			out := outputs[p]
			return !out.lostLock && out.failures == nil && len(countByWriter(out.writes[len(before[p].writes):])) < busyWriters
		})
	})
	return outputs
}

// decodeLines decodes a JSON object from each line.
func decodeLines[T any](t *testing.T, text string) (all []T) {
	for line := range strings.Lines(text) {
		var one T
		assert.Equal(t, nil, json.Unmarshal([]byte(line), &one), line)
		all = append(all, one)
	}
	return all
}

// readHistory waits until the watch has seen all changes up to now, and returns the changes of each path.
func (h hosts) readHistory(t *testing.T) map[string][]busyWrite {
	marker := fmt.Sprint("/app/marker/data/", time.Now().UnixNano())
	h.at[firstHost].mustRun("doozer", "put", marker, "1")
	h.await("grep -F "+marker+" history.out", marker)

	changes := map[string][]busyWrite{}
	for _, w := range decodeLines[busyWrite](t, h.readWholeLines(t, "history")) {
		changes[w.Path] = append(changes[w.Path], w)
	}
	return changes
}

// readQueue returns the holder and the waiters of a lock.
func (h hosts) readQueue(t *testing.T, lock string) (queue []busyLock) {
	type listed struct {
		Queue []busyLock `json:"queue"`
	}
	for _, l := range decodeLines[listed](t, h.at[firstHost].mustRun("doozer", "locks", "-o", "json", lock)) {
		queue = append(queue, l.Queue...)
	}
	return queue
}

// checkPrograms checks the results of the programs since their start. No call has failed. Each
// acknowledged write is in the tree of each node, and has happened once, at the acknowledged revision.
// Each lock has its first session and token.
func (h hosts) checkPrograms(t *testing.T, programs []busyProgram) {
	outputs := h.awaitCalls(t, programs)
	history := h.readHistory(t)
	trees := map[string]map[string]busyWrite{}
	for _, addr := range nodeHosts {
		trees[addr] = map[string]busyWrite{}
		files := h.at[firstHost].mustRun("doozer", "-client-file", home+"/app.client", "-a", addr, "-t", "1m",
			"walk", "-o", "json", "/app/*/data/**")
		for _, file := range decodeLines[busyWrite](t, files) {
			trees[addr][file.Path] = file
		}
	}

	for _, p := range programs {
		out := outputs[p]
		var lost, notOnce []string
		for _, w := range out.writes {
			lacksWrite := func(addr string) bool {
				file := trees[addr][w.Path]
				return file.Rev != w.Rev || file.Value != w.Path
			}
			if slices.ContainsFunc(nodeHosts, lacksWrite) {
				lost = append(lost, fmt.Sprint(w.Path, " at ", w.Rev))
			}
			if seen := history[w.Path]; len(seen) != 1 || seen[0].Rev != w.Rev || !strings.HasPrefix(seen[0].By, "app@") {
				notOnce = append(notOnce, fmt.Sprint(w.Path, " at ", w.Rev, ": ", seen))
			}
		}
		queue := h.readQueue(t, p.dir()+"/lock")
		held := !out.lostLock && slices.Equal(queue, []busyLock{out.lock})

		t.Logf("%s: %d acknowledged writes, %d lost, %d not exactly once, %d failed calls, lock %v held: %v",
			p.unit, len(out.writes), len(lost), len(notOnce), len(out.failures), out.lock, held)
		for fault, cases := range map[string][]string{
			"failed calls": out.failures, "lost writes": lost, "writes that did not happen exactly once": notOnce,
		} {
			if len(cases) > 0 {
				t.Errorf("%s has %s, such as %q", p.unit, fault, cases[:min(len(cases), 5)])
			}
		}
		if !held {
			t.Errorf("%s has lost its lock %v, whose queue is %v", p.unit, out.lock, queue)
		}
	}
}
