package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// pageCommand is a command on the page, with the output that follows it there.
type pageCommand struct{ line, output string }

// pageCommands returns the commands of pages of the manual, also those in the steps of a list.
func pageCommands(t *testing.T, pages ...string) (all []pageCommand) {
	t.Helper()
	command := regexp.MustCompile(`(?m)^ {4,}\$ (.*)\n((?:    [^$].*\n)*)`)
	for _, page := range pages {
		page = filepath.Join(repository, "doc", page)
		testenv.TrackFile(t, page)
		text, err := os.ReadFile(page)
		assert.Equal(t, nil, err)
		for _, m := range command.FindAllStringSubmatch(string(text), -1) {
			all = append(all, pageCommand{m[1], strings.ReplaceAll(m[2], "    ", "")})
		}
	}
	return all
}

// TestPage types the commands of the pages about etcd's API, with other addresses.
func TestPage(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	testenv.NeedsTool(t, "curl")
	folder := t.TempDir()
	assert.Equal(t, nil, testenv.BuildPrograms(folder, "."))
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	env := append(os.Environ(), "ETCDCTL_API=3", "PATH="+folder+":"+os.Getenv("PATH"))
	etcd, node, empty := startEtcd(t), "", ""
	var server *testcluster.Process
	start := func(line, cluster string) *testcluster.Process {
		line = strings.NewReplacer("127.0.0.1:2379", addr, "10.0.0.5:2379", etcd,
			"/var/lib/etcd", filepath.Join(folder, "etcd"), "etcdctl --user",
			"etcdctl --endpoints "+addr+" --user").Replace(line)
		cmd := exec.Command("sh", "-c", "exec "+line)
		cmd.Dir, cmd.Env = folder, append(env[:len(env):len(env)], "DOOZER_URI="+cluster)
		p, err := testcluster.Start("a command on the page", cmd)
		assert.Equal(t, nil, err)
		t.Cleanup(p.Kill)
		return p
	}

	await := func(p *testcluster.Process, condition string, done func() bool) {
		t.Helper()
		assert.Equal(t, nil, p.Await(patientContext(t), condition, done), p.Stderr.String())
	}

	for _, c := range pageCommands(t, "etcd.md", "etcd-api.md", "moving.md") {
		line, background := strings.CutSuffix(c.line, " &")
		setting, isSetting := strings.CutPrefix(line, "export ")
		switch {
		case isSetting:
			p := start("echo "+setting, node)
			<-p.Ended()
			env = append(env, strings.TrimSpace(p.Stdout.String()))
		case background:
			if server != nil {
				server.Stop()
			}
			server = start(line+" -l 127.0.0.1:0 -w false", "")
			started, err := server.AwaitNode(patientContext(t))
			assert.Equal(t, nil, err)
			node = started.Addr
			await(server, "it serves", func() bool {
				return strings.Contains(server.Stderr.String(), "doozer-etcd serves")
			})
		case strings.Contains(line, " import "):
			if empty == "" {
				_, empty = startNodeIn(t, env)
			}
			for range 2 { // each step can be repeated
				p, want := start(line, empty), importSays(line)
				await(p, want, func() bool { return strings.Contains(p.Stdout.String()+p.Stderr.String(), want) })
				p.Stop()
			}
		case strings.Contains(line, " make-mirror "):
			p, target := start(line, node), dialClient(t, etcd)
			await(p, "the other side has the key", func() bool {
				a, err := target.Get(t.Context(), "/app/web/port")
				return err == nil && len(a.Kvs) == 1
			})
		default:
			p := start(line, node)
			<-p.Ended()
			assert.Equal(t, 0, p.Cmd.ProcessState.ExitCode(), line, p.Stderr.String())
			assert.T(t, c.output == "" || c.output == p.Stdout.String(), line, p.Stdout.String())
		}
	}
}

// importSays returns what a step of an import prints when it has done its work.
func importSays(line string) string {
	switch {
	case strings.HasSuffix(line, " -dry-run"):
		return " to add, "
	case strings.HasSuffix(line, " -finish"):
		return "both sides are equal"
	}
	return "the import has all changes of etcd"
}
