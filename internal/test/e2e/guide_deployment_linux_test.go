package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestDeploymentGuide replaces two servers with the guide's commands, while nginx and a client with
// a mirror call them. The servers die at once after SIGTERM, and no caller repeats a request.
func TestDeploymentGuide(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "nginx", "python3")
	t.Parallel()
	n := startNode(t, "A", "-w", "127.0.0.1:0")
	extendLeases(t, n.c)
	dir, front := t.TempDir(), freeAddr(t)
	block := func(marker string) string { return guideBlock(t, "guide-deployment.md", marker) }
	shell := func(marker string, env ...string) *process {
		cmd := exec.Command("sh", "-ec", block(marker))
		cmd.Dir, cmd.Env = dir, append(append(os.Environ(), "DOOZER_URI="+n.addr, "HOST=127.0.0.1"), env...)
		return startCommand(t, marker, cmd)
	}
	newPort := func() string {
		_, port, err := net.SplitHostPort(freeAddr(t))
		assert.Equal(t, nil, err)
		return port
	}

	settings := "http {\nproxy_next_upstream off;\n"
	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		settings += name + "_temp_path " + name + ";\n"
	}
	template := strings.NewReplacer("listen 8000", "listen "+front, "http {", settings).Replace(block("listen 8000"))
	assert.Equal(t, nil, os.WriteFile(dir+"/nginx.tmpl", []byte(template), 0o644))
	t.Cleanup(func() { assert.Equal(t, nil, signalByPidFile(dir+"/nginx.pid", syscall.SIGTERM)) })
	before, err := n.c.Rev(timed(t))
	assert.Equal(t, nil, err)
	servers := []*process{shell("doozer register", "PORT="+newPort()), shell("doozer register", "PORT="+newPort())}
	_, err = n.c.Wait(timed(t), "/services/web/*", before)
	assert.Equal(t, nil, err)
	shell("doozer template")
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	call := func() error {
		answer, err := web.Get("http://" + front)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("nginx answers %s", answer.Status)
		}
		return nil
	}
	eventually(t, "nginx has a server", call)

	library, err := filepath.Abs("../../../client/python/src")
	assert.Equal(t, nil, err)
	const nodes = "http://10.0.0.1:8080,http://10.0.0.2:8080"
	caller := startProgram(t, "python3", []string{"PYTHONPATH=" + library, "no_proxy=*"}, "caller",
		"-Bc", strings.Replace(block(nodes), nodes, n.web, 1))
	awaitCall := func(text string) {
		called := func() bool { return strings.Contains(caller.Stdout.String(), text) }
		assert.Equal(t, nil, caller.Await(timed(t), "it prints "+text, called))
	}
	awaitCall(" 200")

	var calling sync.WaitGroup
	var calls atomic.Int64
	defer calling.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 4 {
		calling.Go(func() {
			for ; ctx.Err() == nil; pause(40 * time.Millisecond) {
				calls.Add(1)
				err := call()
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}

	for _, old := range servers {
		port := newPort()
		shell("doozer register", "PORT="+port)
		assert.Equal(t, 0, shell("$OLD", "PORT="+port, fmt.Sprint("OLD=", old.Cmd.Process.Pid)).status(t, patience))
		old.status(t, patience)
		awaitCall(port + " 200")
	}
	assert.Equal(t, nil, call())
	assert.T(t, caller.Alive())
	t.Logf("%d requests through nginx, %d by the mirror", calls.Load(), strings.Count(caller.Stdout.String(), "\n"))
}
