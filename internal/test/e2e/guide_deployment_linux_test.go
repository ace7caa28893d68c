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
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestDeploymentGuide replaces two servers with the guide's commands, while nginx and a client with
// a mirror call them. The servers die at once, and no caller repeats a request.
//
// No fixed -drain is enough on a slow machine. So the test ends each drain when the callers have
// left the server. cmd/doozer tests the signal at the end of a drain.
func TestDeploymentGuide(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "nginx", "python3")
	t.Parallel()
	const asServer = "DOOZER_CLIENT_FILE=server.client"
	dir, front := t.TempDir(), freeAddr(t)
	extendLeases(t, startGuideCluster(t, "guide-deployment.md", dir))
	block := func(marker string) string { return printed.Block(t, "guide-deployment.md", marker) }
	adapted := strings.NewReplacer("-drain 5", "-drain 1h -check-timeout 5m", "-t 5", "-t ${LIMIT:-300}",
		` "$HOST:$PORT"`, ` "${VALUE:-$HOST:$PORT}"`)
	shell := func(marker string, env ...string) *process {
		cmd := exec.Command("sh", "-ec", adapted.Replace(block(marker)))
		cmd.Dir, cmd.Env = dir, append(append(os.Environ(), "HOST=127.0.0.1"), env...)
		return startCommand(t, marker, cmd)
	}
	newPort := func() string {
		_, port, err := net.SplitHostPort(freeAddr(t))
		assert.Equal(t, nil, err)
		return port
	}

	callerFile := filepath.Join(dir, "caller.client")
	asCaller := "DOOZER_CLIENT_FILE=" + callerFile

	settings := "http {\nproxy_next_upstream off;\n"
	template := strings.NewReplacer("listen 8001", "listen "+front, "http {", settings).Replace(block("listen 8001"))
	assert.Equal(t, nil, os.WriteFile(dir+"/nginx.tmpl", []byte(template), 0o644))
	t.Cleanup(func() { stopNginx(t, dir) })
	var servers []*process
	ports := []string{newPort(), newPort()}
	for _, port := range ports {
		servers = append(servers, shell("exec doozer register", asServer, "PORT="+port))
		poll.UntilNil(t, "the server is listed", func() error {
			return exec.CommandContext(timed(t), "doozer", "-client-file", callerFile,
				"stat", "/services/web/127.0.0.1:"+port).Run()
		})
	}
	listed, errs, _ := runs(t, []string{asCaller}, "", "doozer", "services", "web")
	assert.Equal(t, 2, strings.Count(listed, " healthy "), listed, errs)
	proxy := shell("exec doozer template", asCaller)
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
	poll.UntilNil(t, "nginx has a server", call)
	leak, err := web.Get("http://" + front + "/server.client")
	assert.Equal(t, nil, err)
	leak.Body.Close()
	assert.Equal(t, http.StatusNotFound, leak.StatusCode, "the servers publish their secret")

	library, err := filepath.Abs("../../../client/python/src")
	assert.Equal(t, nil, err)
	caller := startProgram(t, "python3", []string{"PYTHONPATH=" + library, "no_proxy=*", asCaller}, "caller",
		"-Bc", strings.Replace(block("from_file()"), "from_file()", "from_file(timeout=300)", 1))
	awaitCall := func(text string) {
		called := func() bool { return strings.Contains(caller.Stdout.String(), text) }
		assert.Equal(t, nil, caller.Await(timed(t), "it prints "+text, called))
	}
	awaitCall(" 200")

	var calling sync.WaitGroup
	var calls [4]atomic.Int64
	defer calling.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for i := range calls {
		calling.Go(func() {
			for ; ctx.Err() == nil; pause(40 * time.Millisecond) {
				calls[i].Add(1)
				err := call()
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}

	progress := func() []int64 {
		counts := []int64{int64(strings.Count(caller.Stdout.String(), "\n"))}
		for i := range calls {
			counts = append(counts, calls[i].Load())
		}
		return counts
	}

	// The first server leaves the rotation, and returns.
	assert.Equal(t, 0, shell("doozer drain", asServer, "PORT="+ports[0]).status(t, patience))
	poll.Until(t, "nginx has no line for the server", func() bool {
		conf, err := os.ReadFile(dir + "/nginx.conf")
		return err == nil && !strings.Contains(string(conf), ":"+ports[0]+" ")
	})
	assert.Equal(t, 0, shell("doozer undrain", asServer, "PORT="+ports[0]).status(t, patience))

	for _, old := range servers {
		port := newPort()
		shell("exec doozer register", asServer, "PORT="+port, `VALUE={"host":"127.0.0.1","port":`+port+`,"tags":["new"]}`)
		deploy := shell("$OLD", asServer, "PORT="+port, fmt.Sprint("OLD=", old.Cmd.Process.Pid))
		assert.Equal(t, 0, deploy.status(t, patience))
		isDrained := drained(old, progress)
		limit, cancel := context.WithTimeout(ctx, 5*patience)
		err := old.Await(limit, "its callers leave", func() bool { return t.Failed() || !caller.Alive() || isDrained() })
		cancel()
		assert.Equal(t, nil, err)
		old.Kill() // the server dies with its doozer
		awaitCall(port + " 200")
	}
	assert.Equal(t, nil, call())
	assert.T(t, caller.Alive())
	t.Logf("requests by the mirror, and by each caller of nginx: %d", progress())

	// The proxy restarts while it cannot reach the cluster.
	stop()
	calling.Wait()
	proxy.Stop()
	stopNginx(t, dir)
	poll.Until(t, "nginx has stopped", func() bool {
		_, err := os.Stat(dir + "/nginx.pid")
		return err != nil && call() != nil
	})
	shell("exec doozer template", "DOOZER_URI="+freeAddr(t), "LIMIT=0.1")
	poll.UntilNil(t, "nginx has its last servers", call)
}

// drained returns a condition: a server has logged no request while each caller has made 60. With
// three listed servers, the chance of that is below 1e-10. progress counts each caller's requests.
func drained(server *process, progress func() []int64) func() bool {
	log, since := server.Stderr.String(), progress()
	return func() bool {
		counts := progress()
		latest := server.Stderr.String()
		if latest != log {
			log, since = latest, counts
		}
		for i := range counts {
			if counts[i] < since[i]+60 {
				return false
			}
		}
		return true
	}
}
