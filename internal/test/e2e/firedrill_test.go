package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
)

// page is the text of a page of the manual.
type page struct{ text string }

func readPage(t *testing.T, name string) *page {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../doc", name))
	assert.Equal(t, nil, err)
	return &page{text: string(text)}
}

// section returns the text below a heading, up to the next heading of its level.
func (p *page) section(t *testing.T, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(p.text, "\n## "+heading+"\n")
	assert.T(t, found, heading)
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

// commands returns the lines of a section that a reader would type: the indented blocks that begin
// with a shell command, and not with "$ " or with output.
func (p *page) commands(t *testing.T, heading string) (lines []string) {
	t.Helper()
	for block := range strings.SplitSeq(p.section(t, heading), "\n\n") {
		if !typed.MatchString(block) {
			continue
		}
		for line := range strings.SplitSeq(strings.TrimRight(block, "\n"), "\n") {
			lines = append(lines, strings.TrimPrefix(line, "    "))
		}
	}
	assert.T(t, len(lines) > 0, heading)
	return lines
}

// prompted returns the lines that follow the prompt "$ ".
func (p *page) prompted(t *testing.T) (lines []string) {
	t.Helper()
	for line := range strings.SplitSeq(p.text, "\n") {
		if command, ok := strings.CutPrefix(line, "    $ "); ok {
			lines = append(lines, command)
		}
	}
	assert.T(t, len(lines) > 0)
	return lines
}

var typed = regexp.MustCompile(`^    (\./bin/|doozer|test |[A-Z]+=|sleep |kill |rm |wait |while |export |printf )`)

// typist is a shell into which commands are typed. It replaces the addresses on the page by free
// ones. The nodes that it starts end with the test.
type typist struct {
	t     *testing.T
	dir   string
	ports map[string]string
	lines []string
}

var portOnPage = regexp.MustCompile(`(127\.0\.0\.1):(80\d\d)`)

// moved returns a line with the ports of this run.
func (y *typist) moved(line string) string {
	line = portOnPage.ReplaceAllStringFunc(line, func(addr string) string {
		if y.ports[addr] == "" {
			y.ports[addr] = freeAddr(y.t)
		}
		return y.ports[addr]
	})

	flags, isNode := strings.CutPrefix(line, "./bin/doozerd ")
	if !isNode {
		return line
	}

	hasPage := strings.Contains(flags, " -http ")
	switch {
	case !strings.Contains(" "+flags, " -listen "): // the default addresses
		flags = "-l " + y.moved("127.0.0.1:8046") + " " + flags
		if !hasPage {
			flags = "-w " + y.moved("127.0.0.1:8080") + " " + flags
		}
	case !hasPage:
		flags = "-w 127.0.0.1:0 " + flags
	}
	return "./bin/doozerd " + flags
}

// run types all lines, and returns the output. Each line is printed before its own output.
func (y *typist) run() string {
	y.t.Helper()
	script := "set -m\n"
	for _, line := range y.lines {
		script += fmt.Sprintf("echo %s\n%s\n", quote("$ "+line), line)
	}

	script += "kill -9 $(jobs -p) 2>/dev/null; wait\n"
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = y.dir
	cmd.Env = append(cmd.Environ(), "DOOZER_URI="+y.moved("127.0.0.1:8046")) // the first node's address is the default
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var out testcluster.Output
	cmd.Stdout, cmd.Stderr = &out, &out
	assert.Equal(y.t, nil, cmd.Start())
	late := time.AfterFunc(5*patience, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	_ = cmd.Wait() // the last command kills the processes that the drill has started
	return out.String()
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// after returns the output of the n-th command that contains a text.
func after(t *testing.T, shown, command string, n int) string {
	t.Helper()
	for part := range strings.SplitSeq("\n"+shown, "\n$ ") {
		line, rest, _ := strings.Cut(part, "\n")
		if strings.Contains(line, command) {
			if n--; n == 0 {
				return rest
			}
		}
	}
	t.Fatalf("%q was not typed so often:\n%s", command, shown)
	return ""
}

// These scripts wait on a machine that is slower than the manual assumes, as a person would by
// looking again.
const (
	clusterReads = `until doozer rev >rev 2>&1; do sleep 0.3; done`
	backupIsWell = `until doozer-backup status -d backup >status 2>&1; do sleep 0.3; done`
	journalsEnd  = `for disk in "$@"; do flock "$disk/lock" true; done`

	// showMembers prints the list that ended the wait. The next one can have a late node again.
	showMembers = `until doozer members >members; [ "$(grep -c 'yes     yes' members)" = 3 ]; ` +
		`do sleep 0.3; done; cat members`
)

// awaited matches commands that need no sleep before them, since typeDrill waits for a condition.
var awaited = regexp.MustCompile(`^doozer get /config/| -force-quorum `)

// readDrills returns the runbook, with each drill as a section.
func readDrills(t *testing.T) *page {
	t.Helper()
	return &page{text: strings.ReplaceAll(readPage(t, "recover.md").text, "\n### ", "\n## ")}
}

// typeDrill adds all commands of the drill. Three nodes are started, killed and restarted. With a
// backup, two of them fail permanently, and then all three.
func typeDrill(t *testing.T, y *typist) {
	t.Helper()
	for name, script := range map[string]string{
		"reads.sh": clusterReads,
		"well.sh":  backupIsWell,
		"idle.sh":  journalsEnd,
	} {
		assert.Equal(t, nil, os.WriteFile(filepath.Join(y.dir, name), []byte(script), 0o600))
	}

	note := func(lines []string) {
		for i, line := range lines {
			switch {
			case strings.HasPrefix(line, "doozerd join "):
				line = strings.Replace(line, " -dir ", " -http "+freeAddr(t)+" -dir ", 1)
			case strings.HasPrefix(line, "sleep ") && i+1 < len(lines) && awaited.MatchString(lines[i+1]):
				continue
			case line == "doozer members":
				line = showMembers
			case strings.HasPrefix(line, "doozer get ") && i > 0 && strings.HasPrefix(lines[i-1], "sleep "):
				y.lines = append(y.lines, "sh reads.sh")
			case strings.Contains(line, " wait-durable "):
				line = strings.Replace(line, " -t 10 ", " -t "+patience.String()+" ", 1)
			case strings.HasPrefix(line, "rm -r"), strings.HasPrefix(line, "mv "):
				y.lines = append(y.lines,
					"sh idle.sh "+strings.Join(regexp.MustCompile(`node\d/data`).FindAllString(line, -1), " "))
			case strings.Contains(line, " -force-quorum "):
				y.lines = append(y.lines, "until grep -q 'has data from which' drill.log; do sleep 0.3; done")
			case line == "doozer-backup status -d backup":
				y.lines = append(y.lines, "sh well.sh")
			}
			y.lines = append(y.lines, y.moved(line))
			// Killed nodes keep their ports until they have ended.
			if nodes, ok := strings.CutPrefix(line, "kill -9 "); ok {
				y.lines = append(y.lines, "wait "+nodes)
			}
		}
	}

	lesson, _, found := strings.Cut(readPage(t, "try.md").text, "\n## Clean up\n") // the drills need the nodes
	assert.T(t, found)
	start := (&page{text: lesson}).prompted(t)
	note([]string{"unset DOOZER_URI"}) // the reader has none, and it would override the client file
	note(start)
	for _, node := range []string{"1", "2", "3"} {
		note([]string{fmt.Sprintf("kill $N%s && wait $N%s", node, node)})
		note(start[slices.IndexFunc(start, func(line string) bool {
			return strings.Contains(line, "-config node"+node)
		}):][:1])
		note([]string{"doozer members"})
	}

	drills := readDrills(t)
	for _, heading := range []string{
		"Drills", "Drill 1: bad data", "Drill 2: one disk dies", "Drill 3: two machines are lost",
	} {
		note(drills.commands(t, heading))
	}
	note([]string{"wait $D", "doozer members", "doozer status 2>&1"})

	// The runbook compares two nodes. As on a node's machine, the login is in a default client file.
	compare := printed.Block(t, "recover-rare.md", "odd.jsonl",
		"10.0.0.3", "127.0.0.1:8058", "10.0.0.1", "127.0.0.1:8056", "\n", " && ")
	note([]string{"(cp node3/client .doozer-client; unset DOOZER_CLIENT_FILE; export HOME=$PWD; " +
		compare + "cat odd.jsonl)"})

	// The runbook also restores the snapshot of a survivor. The backup has to follow that cluster.
	restore := drills.commands(t, "Drill 4: all machines are lost")
	note([]string{"kill -9 $N1 $N3", "doozer-backup snapshot -local -o nodes.snap", "kill -9 $N2",
		"rm -r node1/data node2/data node3/data", "doozerd -config node1/doozerd.conf -restore-journal nodes.snap"})
	note(restore[slices.IndexFunc(restore, func(line string) bool { return strings.HasSuffix(line, "N1=$!") }):])
	note([]string{"doozer -t 10 wait-durable $(doozer put /config/later later)",
		"doozer-backup status -d backup"})
	note(restore)
}

// The manual's pages for operators, typed as they are printed: all nodes of a cluster lose power,
// they are restarted one by one, a directory is deleted, and then machines are lost with their disks.
func TestFireDrill(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "bash")
	y := &typist{t: t, dir: t.TempDir(), ports: map[string]string{}}
	for _, folder := range []string{".", "node1", "node2", "node3"} {
		t.Cleanup(func() { awaitJournals(t, filepath.Join(y.dir, folder)) })
	}
	typeDrill(t, y)
	y.lines = append(y.lines, "sh well.sh", "doozer-backup verify -d backup && echo verified",
		"doozer-backup show nodes.snap '/config/**'",
		"doozer walk '/ctl/origin'", "doozer get -r 16400 /config/precious",
		"doozer-backup status -d backup && echo well", "echo new | doozer set /config/precious 99999")
	for _, line := range readDrills(t).commands(t, "After the drills") {
		y.lines = append(y.lines, strings.Replace(line, "rm -r ", "ls -d ", 1)) // a failed test prints the logs
	}

	shown := y.run()
	defer func() {
		if t.Failed() {
			logs, _ := filepath.Glob(filepath.Join(y.dir, "*.log"))
			t.Log(shown)
			for _, path := range logs {
				text, err := os.ReadFile(path)
				t.Logf("%s:\n%s%v", filepath.Base(path), text, err)
			}
		}
	}()

	for n := 1; n <= 9; n++ { // after the start, a kill, three restarts and four drills
		members := after(t, shown, "doozer members", n)
		assert.Equal(t, 3, strings.Count(members, "yes     yes"), n, members)
	}

	for n := 1; n <= 4; n++ { // after each drill
		got := after(t, shown, "get /config/precious", n)
		assert.T(t, strings.Contains(got, " 8\nprecious"), n, got)
	}
	forced := after(t, shown, " -force-quorum ", 1)
	assert.T(t, strings.Contains(forced, "It has no write that the survivors lack") || strings.Contains(forced, "It is older"))
	assert.T(t, strings.Contains(forced, "The cluster serves"))
	assert.T(t, !strings.Contains(after(t, shown, "doozer status 2>&1", 1), "two clusters"))
	assert.T(t, strings.Contains(after(t, shown, "cat odd.jsonl", 1), `"value":"precious"`))
	assert.T(t, strings.Contains(after(t, shown, "undo -dry-run", 1), "+precious"))
	assert.T(t, strings.Contains(after(t, shown, "wait-durable", 1), "/ctl/backup/a "))
	assert.T(t, strings.Contains(after(t, shown, "verify -d backup", 1), " 0 damaged or missing"))
	assert.T(t, strings.Contains(after(t, shown, "verify -d backup", 2), "verified"))
	assert.T(t, regexp.MustCompile(`/config/precious \d+ 8`).MatchString(after(t, shown, "show nodes.snap", 1)))
	assert.T(t, strings.Contains(after(t, shown, "get -r 16400", 1), "too late"))
	assert.T(t, strings.Contains(after(t, shown, "status -d backup && echo well", 1), "well"))
	assert.T(t, strings.Contains(after(t, shown, "set /config/precious 99999", 1), client.ErrRevMismatch.Error()))
	assert.T(t, !strings.Contains(after(t, shown, "ls -d ", 1), "ls: "))
}

// awaitJournals returns when no program writes the journals in the folders of dir any longer, since
// their nodes have ended.
func awaitJournals(t *testing.T, dir string) {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(dir, "*", "id"))
	assert.Equal(t, nil, err)
	for _, id := range dirs {
		poll.UntilNil(t, id+" is of a journal without a program", func() error {
			if journal.InUse(filepath.Dir(id)) {
				return errors.New("a program writes it")
			}
			return nil
		})
	}
}
