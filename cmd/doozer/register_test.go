//go:build unix

package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/ctl"
)

// expectFile waits until a file has a value. "" stands for no file.
func expectFile(t *testing.T, addr, path, want string) {
	t.Helper()
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	var value []byte
	for end := time.Now().Add(awaitLimit); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		value, _, err = c.Get(t.Context(), path)
		assert.Equal(t, nil, err)
		if string(value) == want {
			return
		}
	}
	t.Fatalf("%s has %q, not %q", path, value, want)
}

// A service is in the list while its HTTP server says that it is well, and the tree says why it is
// not.
func TestRegisterCheckHTTP(t *testing.T) {
	addr := serveSessions(t)
	var sick atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if sick.Load() {
			http.Error(w, "no database", http.StatusServiceUnavailable)
		}
	}))
	defer service.Close()

	sick.Store(true)
	d := startDoozer(t, addr, "register", "-check-http", service.URL+"/health?key=secret",
		"-check-interval", "0.05", "-check-failures", "2",
		"-check-timeout", "1m", "/services/web/a", "10.0.0.1:80", "sleep", "600")
	reason := "GET " + service.URL + "/health: 503 Service Unavailable: no database"
	for range 2 {
		assert.Equal(t, "doozer: the service is unhealthy, and not listed: "+reason, d.until(t, "healthy"))
		expectFile(t, addr, "/ctl/unhealthy/services/web/a", reason)
		expectFile(t, addr, "/services/web/a", "")
		sick.Store(false)
		assert.Equal(t, "doozer: the service is healthy, and listed", d.until(t, "healthy"))
		expectFile(t, addr, "/services/web/a", "10.0.0.1:80")
		expectFile(t, addr, "/ctl/unhealthy/services/web/a", "")
		sick.Store(true)
	}
	assert.Equal(t, nil, d.Process.Signal(syscall.SIGTERM))
	d.end()
}

// A check command that hangs is killed, with all that it has started. One that ends well can leave
// nothing behind.
func TestRegisterCheckCommand(t *testing.T) {
	addr := serveSessions(t)
	pids, healthy := filepath.Join(t.TempDir(), "pids"), filepath.Join(t.TempDir(), "healthy")
	check := fmt.Sprintf(`sleep 600 & echo $! >>%s; test -e %s || { echo it hangs; sleep 600; }`, pids, healthy)
	d := startDoozer(t, addr, "register", "-check", check, "-check-timeout", "0.5", "-check-interval", "0.05",
		"/services/web/a", "x", "sleep", "600")
	expectFile(t, addr, "/ctl/unhealthy/services/web/a", "no result within 500ms")
	for end := time.Now().Add(awaitLimit); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if list, _ := os.ReadFile(pids); len(list) > 0 { // a check can be killed before it starts anything
			break
		}
	}

	assert.Equal(t, nil, os.WriteFile(healthy, nil, 0o600))
	expectFile(t, addr, "/services/web/a", "x")
	assert.Equal(t, nil, d.Process.Signal(syscall.SIGTERM))
	d.end()
	list, err := os.ReadFile(pids)
	assert.Equal(t, nil, err)
	started := strings.Fields(string(list))
	assert.T(t, len(started) >= 2, started)

	for _, pid := range started {
		runs := func() bool {
			stat, err := os.ReadFile("/proc/" + pid + "/stat")
			return err == nil && !bytes.Contains(stat, []byte(") Z "))
		}
		for end := time.Now().Add(awaitLimit); runs(); time.Sleep(10 * time.Millisecond) {
			// a killed process ends a moment later
			assert.T(t, time.Now().Before(end), pid, "runs still")
		}
	}
}

// A server that is killed and starts again at the same address stays listed, with and without a health check.
func TestRegisterAfterKill(t *testing.T) {
	addr := serveSessions(t)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	for name, flags := range map[string][]string{"plain": nil, "checked": {"-check", "true"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := "/services/web/" + name
			start := func() *running {
				// A third of the lease is the time in which the second process has to take the path.
				return startDoozer(t, addr, slices.Concat([]string{"register", "-lease", "9"}, flags,
					[]string{path, "10.0.0.1:80", "sleep", "600"})...)
			}
			killed := start()
			expectFile(t, addr, path, "10.0.0.1:80")
			session, from, err := c.Get(t.Context(), ctl.Links+path)
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, killed.Process.Kill())
			_ = killed.Wait()

			d := start()
			d.until(t, "the service is registered")
			owner, taken, err := c.Get(t.Context(), ctl.Links+path)
			assert.Equal(t, nil, err)
			assert.NotEqual(t, string(session), string(owner))
			expectFile(t, addr, path, "10.0.0.1:80")
			for change, err := range c.PastChanges(t.Context(), path, from, taken) {
				assert.T(t, err == nil && !change.Del, change, err)
			}
			assert.Equal(t, nil, d.Process.Signal(syscall.SIGTERM))
			d.end()
		})
	}
}

func TestCheckFlags(t *testing.T) {
	t.Setenv("DOOZER_URI", testnode.MustServe(t))
	for _, args := range []string{
		"-check-http localhost -check-http http://127.0.0.1/",
		"-check-http localhost",
		"-check-tcp 80",
		"-check-interval 0 -check true",
		"-check-failures 0 -check true",
	} {
		var errs bytes.Buffer
		status := run(append(append([]string{"register"}, strings.Fields(args)...), "/a/b", "x", "true"), nil,
			&bytes.Buffer{}, &errs)
		assert.Equal(t, 64, status, args, errs.String())
	}
}
