package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// watchdog plays a service manager. It returns the variables for a program, and the number of its
// signs of life.
func watchdog(t *testing.T) (env []string, beats *atomic.Int64) {
	t.Helper()
	dir, err := os.MkdirTemp("", "notify") // the name of a socket has to be short
	assert.Equal(t, nil, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	addr := &net.UnixAddr{Name: filepath.Join(dir, "s"), Net: "unixgram"}
	l, err := net.ListenUnixgram("unixgram", addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	beats = new(atomic.Int64)
	go func() {
		for message := make([]byte, 1<<10); ; {
			n, err := l.Read(message)
			if err != nil {
				return
			}
			if string(message[:n]) == "WATCHDOG=1" {
				beats.Add(1)
			}
		}
	}()
	return []string{"NOTIFY_SOCKET=" + addr.Name, "WATCHDOG_USEC=400000"}, beats
}

// linkedPrograms returns a folder with a doozerd whose doozer-backup can be replaced.
func linkedPrograms(t *testing.T) (bin string) {
	t.Helper()
	bin = t.TempDir()
	for name, place := range map[string]func(old, new string) error{
		"doozerd":       os.Link, // it would follow a symbolic link to the real folder
		"doozer-backup": os.Symlink,
	} {
		program, err := exec.LookPath(name)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, place(program, filepath.Join(bin, name)))
	}
	return bin
}

// Service managers end nodes that are not alive, and a node can have the only copy of a tree that
// its journal cannot save. So a failed journal makes no node count as dead. All places where people
// look show the reason.
func TestNodeOutlivesItsJournal(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, reason string
		disk         func(t *testing.T) string
		spoil        func(t *testing.T, bin, dir, addr string)
	}{
		{
			"the disk is full",
			"no space left on device",
			func(t *testing.T) string { return smallDisk(t, 4096) },
			func(t *testing.T, _, dir, addr string) {
				fill(t, filepath.Join(dir, "ballast"))
				shell(t, addr, "head -c 100000 /dev/zero | doozer -t 1 set /big -1") // it cannot be saved
			},
		},
		{
			"the folder is read-only",
			"read-only file system",
			func(t *testing.T) string { return smallDisk(t, 4096) },
			func(t *testing.T, _, dir, _ string) {
				writer := journalWriter(t, dir)
				assert.Equal(t, nil, testcluster.Freeze(writer)) // an open file would make the mount busy
				out, err := exec.Command("sh", "-c", `mount --bind "$0" "$0" && mount -o remount,bind,ro "$0"`,
					dir).CombinedOutput()
				assert.Equal(t, nil, err, string(out))
				t.Cleanup(func() { assert.Equal(t, nil, exec.Command("umount", "--lazy", dir).Run()) })
				// it could still write to the files that it has open
				assert.Equal(t, nil, syscall.Kill(writer, syscall.SIGKILL))
			},
		},
		{
			"the program ends at once",
			"doozer-backup has ended: exit status 3",
			(*testing.T).TempDir,
			func(t *testing.T, bin, dir, _ string) {
				program := filepath.Join(bin, "doozer-backup")
				assert.Equal(t, nil, os.Remove(program))
				assert.Equal(t, nil, os.WriteFile(program, []byte("#!/bin/sh\nexit 3\n"), 0o700))
				assert.Equal(t, nil, syscall.Kill(journalWriter(t, dir), syscall.SIGKILL))
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir, bin := c.disk(t), linkedPrograms(t)
			addr, err := testcluster.FreeAddr()
			assert.Equal(t, nil, err)
			env, beats := watchdog(t)
			cmd := exec.Command(filepath.Join(bin, "doozerd"), "-l", addr, "-w", "127.0.0.1:0", "-recover", dir)
			cmd.Env = append(os.Environ(), env...)
			p := startCommand(t, "A", cmd)
			node, err := p.AwaitNode(timed(t))
			assert.Equal(t, nil, err)
			ask := func(path string) (int, string) {
				resp, err := http.Get(strings.TrimSuffix(node.Web, "/") + path)
				assert.Equal(t, nil, err)
				defer resp.Body.Close()
				text, err := io.ReadAll(resp.Body)
				assert.Equal(t, nil, err)
				return resp.StatusCode, string(text)
			}
			shows := func(where, text string, ask func() string) {
				t.Helper()
				poll.UntilNil(t, where+" shows "+text, func() error {
					if got := ask(); !strings.Contains(got, text) {
						return fmt.Errorf("it shows %s", got)
					}
					return nil
				})
			}
			metrics := func() string { _, text := ask("/metrics"); return text }
			shows("a metric", "\ndoozerd_own_journal_working 1\n", metrics)
			// Only a failure after the journal has saved something is a warning.
			shows("the readiness", "200 ok\n", func() string { return fmt.Sprintln(ask("/readyz")) })
			noteFault(t)
			c.spoil(t, bin, dir, addr)

			shows("a metric", "\ndoozerd_own_journal_working 0\n", metrics)
			shows("doozer status", c.reason, func() string { out, _, _ := shell(t, addr, "doozer status"); return out })
			shows("the page's view of the cluster", c.reason, func() string {
				_, text := ask("/v1/cluster")
				return text
			})
			readiness := func() string { _, text := ask("/readyz?verbose"); return text }
			shows("the readiness", "[!]journal of this node: ", readiness)
			shows("the readiness", c.reason, readiness)

			before := beats.Load()
			poll.UntilNil(t, "the watchdog hears the node", func() error {
				if n := beats.Load() - before; n < 10 {
					return fmt.Errorf("%d times", n)
				}
				return nil
			})
			checkLivez(t, node.Web)
			assert.Equal(t, nil, repeatExpired(t, time.Second, func() (bool, error) { // the limit of -alive
				began := time.Now()
				out, errs, status := shell(t, addr, "doozerd -alive -l "+addr)
				if status != 0 || out != "ok\n" || errs != "" {
					return excuses.stalls.StalledSince(began), fmt.Errorf("doozerd -alive: status %d: %s%s", status, out, errs)
				}
				return false, nil
			}))
			assert.T(t, p.Alive())
		})
	}
}
