package clients

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The scripts and services of the guide for configuration work as it describes. Through a broken
// file, a hotfix and an outage, every worker answers every request, and each service can restart.
// Package examples compares the guide's outputs.
func TestConfigurationGuide(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	testenv.NeedsTool(t, "git", "gunicorn", "jq")
	usePython(t)
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1})
	g := &configGuide{t: t, dir: webtest.BundleTypeScript(t)}
	g.run(0, "DOOZER_CLIENT_FILE="+cluster.Admin.File+"\n"+g.block("user add"))
	g.save("stage.sh", g.block("to promote"))
	g.save("promote.sh", g.block("doozer cp"))
	g.save("app.py", g.block("def application"))
	const reload = webtest.Repository + "/doc/examples/reload/"
	testenv.TrackFile(t, reload+"service.mjs")
	testenv.TrackFile(t, reload+"service/main.go")
	g.save("service.mjs", webtest.ReadFile(t, reload+"service.mjs"))
	build := exec.Command("go", "build", "-o", filepath.Join(g.dir, "service"), reload+"service")
	out, err := build.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	// The guide's directory is below the top of the checkout, which has a directory of its own.
	g.run(0, "git init ..; git config user.name Ann; git config user.email ann@example.com")
	g.run(exitUnconfirmed, g.block("mkdir config")+"echo x >config/obsolete; git add config; git commit -m More; "+stageAndPromote,
		"nobody follows")
	g.addService(g.block("--bind 127.0.0.1:8000"), 2)
	g.addService(g.find("`(env [^`]*)`", "node service.mjs"), 1)
	g.addService(g.find("`(env [^`]*)`", "./service"), 1)
	g.restart("hello")

	g.run(0, "git rm config/obsolete")
	g.commit(`{"greeting": "hi"}`)
	g.run(0, asCI+g.block("import -dry-run"), `+{"greeting": "hi"}`, "+++ /staging/shop/obsolete, missing")
	g.run(0, stageAndPromote, "1 file written, 1 deleted")
	g.await("hi", noProblem)

	g.commit(`{"greeting": "hey",}`)
	g.run(65, stageAndPromote, "not valid JSON")
	g.run(0, "git revert --no-edit HEAD; git checkout -b bad")
	g.commit(`{"greeting": 7}`)
	g.run(exitRejected, "git checkout -; git merge --no-ff --no-edit bad; "+stageAndPromote, "greeting has to be a string")
	g.await("hi", "greeting has to be a string")
	g.restart("hi")
	g.run(0, "doozer undo -f /prod/shop")
	g.await("hi", noProblem)
	g.run(5, stageAndPromote, "changed since revision")
	g.run(0, g.typed("git revert")+stageAndPromote)

	hotfix := g.typed("doozer rev") + g.typed("jq")
	g.run(65, "jq() { false; }\n"+hotfix, "nothing was written")
	g.run(0, hotfix)
	g.await("back soon", noProblem)
	g.run(5, stageAndPromote, "changed since revision", "/prod/shop/app.json", "changes by release")
	g.run(0, "doozer put /prod/shop/blocklist 10.6.6.6")
	g.run(0, g.typed("git apply")+g.typed("Keep the hotfix")+stageAndPromote, "0 files written")
	g.run(0, "git show HEAD:./config/blocklist", "10.6.6.6")
	g.run(0, "doozer diff -exit-code -exclude secrets /prod/shop /staging/shop")

	cluster.Kill()
	g.await("back soon", anyProblem)
	workers := testcluster.Children(g.services[0].Cmd.Process.Pid)
	for _, pid := range workers { // their successors are forked during the outage
		assert.Equal(t, nil, syscall.Kill(pid, syscall.SIGKILL))
		assert.Equal(t, nil, g.services[0].Await(t.Context(), "a worker has ended", func() bool {
			return syscall.Kill(pid, 0) != nil
		}))
	}
	g.await("back soon", anyProblem)
	g.restart("back soon")

	assert.Equal(t, nil, cluster.Start())
	assert.Equal(t, nil, cluster.AwaitWell(t.Context()))
	g.await("back soon", noProblem)
	g.commit(`{"greeting": "welcome back"}`)
	g.run(0, stageAndPromote)
	g.await("welcome back", noProblem)
}

const (
	// asCI runs the next command as the guide's user for CI.
	asCI = "DOOZER_CLIENT_FILE=ci.client "

	// stageAndPromote runs the guide's first script, and then the line that it prints.
	stageAndPromote = "line=$(" + asCI + "sh stage.sh); ${line#to promote: }"
)

// The exit statuses of -wait, and that of a write that has run out of time.
const exitRejected, exitBehind, exitUnconfirmed, exitLate = 78, 79, 80, 124

// Patterns for the problem that a service reports.
const noProblem, anyProblem = "^$", "."

// configGuide is a checkout, with the services of the guide.
type configGuide struct {
	t        *testing.T
	dir      string
	services []*guideService
}

type guideService struct {
	*testcluster.Process
	line, addr string
	workers    int
}

// block returns the only fenced block of the guide that contains a marker.
func (g *configGuide) block(marker string) string {
	g.t.Helper()
	return g.find("(?ms)^```\\w+\n(.*?)^```$", marker)
}

// typed returns the only line after a prompt that contains a marker.
func (g *configGuide) typed(marker string) string {
	g.t.Helper()
	return g.find(`(?m)^    \$ (.*\n)`, marker)
}

// find returns the only match of a pattern's group that contains a marker.
func (g *configGuide) find(pattern, marker string) string {
	g.t.Helper()
	var found []string
	const page = webtest.Repository + "/doc/guide-configuration.md"
	testenv.TrackFile(g.t, page)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(webtest.ReadFile(g.t, page), -1) {
		if strings.Contains(match[1], marker) {
			found = append(found, match[1])
		}
	}
	assert.Equal(g.t, 1, len(found), marker)
	return found[0]
}

func (g *configGuide) save(name, text string) {
	assert.Equal(g.t, nil, os.WriteFile(filepath.Join(g.dir, name), []byte(text), 0o600))
}

func (g *configGuide) commit(settings string) {
	g.save("config/app.json", settings+"\n")
	g.run(0, "git commit -am Change")
}

// command returns a shell with an environment of its own, so that git sees no other repository.
func (g *configGuide) command(script string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = g.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "PYTHONPATH=" + os.Getenv("PYTHONPATH"), "PYTHONDONTWRITEBYTECODE=1",
		"HOME=" + g.dir, "DOOZER_CLIENT_FILE=release.client",
	}
	return cmd
}

// run runs a script, which has to end with a status, and to print some texts.
func (g *configGuide) run(status int, script string, texts ...string) {
	g.t.Helper()
	cmd := g.command(script)
	out, err := cmd.CombinedOutput()
	assert.Equal(g.t, status, cmd.ProcessState.ExitCode(), script, err, string(out))
	for _, text := range texts {
		assert.T(g.t, strings.Contains(string(out), text), script, text, string(out))
	}
}

// addService adds the service that a line starts, with a free port in place of the printed one.
func (g *configGuide) addService(line string, workers int) {
	addr, err := testcluster.FreeAddr()
	assert.Equal(g.t, nil, err)
	_, port, err := net.SplitHostPort(addr)
	assert.Equal(g.t, nil, err)
	line = strings.Replace(line, "8000", port, 1)
	g.services = append(g.services, &guideService{line: line, addr: addr, workers: workers})
}

// restart starts all services again, and waits for their greeting.
func (g *configGuide) restart(greeting string) {
	g.t.Helper()
	for _, s := range g.services {
		if s.Process != nil {
			s.Stop()
		}
		var err error
		s.Process, err = testcluster.Start(s.line, g.command("exec "+s.line))
		assert.Equal(g.t, nil, err)
		g.t.Cleanup(s.Process.Stop)
	}
	for _, s := range g.services {
		assert.Equal(g.t, nil, s.Await(g.t.Context(), "it listens", func() bool {
			conn, err := net.Dial("tcp", s.addr)
			return err == nil && conn.Close() == nil
		}))
	}
	g.await(greeting, "")
}

// await sends requests until each worker has answered with a greeting and a problem, and the saved
// copies have the greeting. No request may fail, and no greeting may be a number.
func (g *configGuide) await(greeting, problem string) {
	g.t.Helper()
	browser := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for i, name := range []string{"app.copy.json", "service.copy.json", "go.copy.json"} {
		var got struct {
			Greeting, Problem string
			PID               int
		}
		s, seen := g.services[i], make(map[int]bool)
		err := s.Await(g.t.Context(), "each worker says "+greeting, func() bool {
			resp, err := browser.Get("http://" + s.addr)
			assert.Equal(g.t, nil, err, s.Stderr.Tail())
			defer resp.Body.Close()
			got.Problem = ""
			assert.Equal(g.t, nil, json.NewDecoder(resp.Body).Decode(&got), s.Stderr.Tail())
			if got.Greeting == greeting && regexp.MustCompile(problem).MatchString(got.Problem) {
				seen[got.PID] = true
			}
			saved, _ := os.ReadFile(filepath.Join(g.dir, name))
			return len(seen) == s.workers && strings.Contains(string(saved), `\"`+greeting+`\"`)
		})
		assert.Equal(g.t, nil, err, got)
	}
}
