package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A runningTool is a program that runs for long, with a check that it has the latest change of its site.
type runningTool struct {
	*testcluster.Process
	works func(*testcluster.Process) error
}

// startTools starts the programs of TestToolsHeal, with the site's secret file.
func (s *site) startTools(t *testing.T) (tools []runningTool) {
	start := func(works func(*testcluster.Process) error, args ...string) {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = s.folder
		cmd.Env = append(slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "DOOZER") }),
			"DOOZER_URI="+s.Admin.Addr, "DOOZER_TLSCA=ca.pem", "DOOZER_USER_FILE=secret")
		p := require.Value(testcluster.Start(path.Base(args[0])+" "+args[1], cmd))(t)
		t.Cleanup(p.Stop)
		tools = append(tools, runningTool{p, works})
	}
	hasValue := func(text string) error { return unless(strings.Contains(text, s.value), "no %s in %q", s.value, text) }
	printsValue := func(p *testcluster.Process) error { return hasValue(p.Stdout.String()) }

	start(printsValue, "doozer", "leader", "-follow", s.dir+"boss")
	// The command of exec is a new process for each change, which has to inherit the new secret.
	start(printsValue, "doozer", "exec", path.Clean(s.dir), "sh", "-c", "doozer get -o raw "+s.dir+"value; exec sleep 600")
	assert.Equal(t, nil, writePrivate(s.folder+"/app.tmpl", `{{getv "`+s.dir+`value"}}`))
	start(func(*testcluster.Process) error {
		text, err := os.ReadFile(s.folder + "/app.conf")
		return cmp.Or(err, hasValue(string(text)))
	}, "doozer", "template", "app.tmpl", "app.conf")
	start(func(*testcluster.Process) error {
		_, err := s.file("/services/" + s.name + "/a")
		return err
	}, "doozer", "register", s.name+"/a", "127.0.0.1:80", "sleep", "600")
	start(func(*testcluster.Process) error {
		saved, err := exec.CommandContext(s.ctx, "doozer-backup", "export", "-d", s.folder+"/backup", s.dir+"value").Output()
		return cmp.Or(err, hasValue(string(saved)))
	}, "doozer-backup", "run", "-d", "backup")

	if !testing.Short() { // the gateway takes long to compile
		addr := require.Value(testcluster.FreeAddr())(t)
		start(func(*testcluster.Process) error { return askGateway(s.ctx, addr) },
			buildProgram(t, webtest.Repository+"/cmd/doozer-etcd", ".")+"/doozer-etcd", "-l", addr, "-users-only=false")
	}
	return tools
}

// askGateway writes a key with etcd's JSON API.
func askGateway(ctx context.Context, addr string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/v3/kv/put", strings.NewReader(`{"key":"YQ=="}`))
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	return unless(answer.StatusCode == http.StatusOK, "%s", answer.Status)
}

// The tools that run for long follow the file of their secret, and outlast the removal of their user.
func TestToolsHeal(t *testing.T) {
	t.Parallel()
	s := newSite(t, "tools", rotation{}, testcluster.ForTest(t, testcluster.Config{Members: 1}))
	s.rules = "admin"
	assert.Equal(t, nil, errors.Join(deploy(s), createUser(s), s.publish()))
	tools := s.startTools(t)
	var cancel context.CancelFunc
	s.ctx, cancel = context.WithTimeout(s.ctx, trialLimit)
	defer cancel()

	allWork := func(s *site) error {
		for _, tool := range tools {
			if err := s.await(func() error { return tool.works(tool.Process) }); err != nil {
				return fmt.Errorf("%s: %w\n%s", tool.Name, err, tool.Stderr.Tail())
			}
		}
		return nil
	}
	awaitDenial := func(s *site) error {
		return s.await(func() error {
			return unless(strings.Contains(tools[0].Stderr.String(), "no longer accepts the secret"), "%s reports no denial", tools[0].Name)
		})
	}
	publish := (*site).publish
	for i, step := range []healingStep{
		allWork,
		removeUser, publish, awaitDenial, createUser, allWork,
		addSecret, deploy, removeOldSecret, publish, allWork,
	} {
		if err := step(s); err != nil {
			t.Fatalf("step %d: %v", i+1, err)
		}
	}
}
