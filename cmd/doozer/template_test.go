package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// templateRun is "doozer template" of the number in /c/v, after a 9 also of /c/w, and after a 66 or a 131 of
// $PASSWORD. It has one node, and runs in virtual time, which stands still during a hook.
type templateRun struct {
	t      *testing.T
	writer *client.Client
}

// eachTemplate runs a test with and without -saved. /c/v begins with the value first. The reload adds the text to
// the file "reloads", unless there is a file "down". The check refuses, and quotes, a text that begins with 13.
func eachTemplate(t *testing.T, first string, flags []string, test func(*testing.T, *templateRun)) {
	for name, saving := range map[string][]string{"plain": nil, "saved": {"-saved", "copy", "-glob", "/c/**"}} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			assert.Equal(t, nil, os.WriteFile("tmpl", []byte(`{{int (getv "/c/v")}}{{if eq (getv "/c/v") "9"}}{{getv "/c/w"}}{{end}}`+
				`{{if eq (getv "/c/v") "66"}}{{int (env "PASSWORD")}}{{end}}`+
				`{{if eq (getv "/c/v") "131"}}{{env "PASSWORD"}}{{end}}`+"\n"), 0o600))
			inVirtualTime(t, func(t *testing.T) {
				addr := memcluster.StartNode(t, peer.Config{Addr: virtualAddr}).Addr
				writer, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), addr)
				assert.Equal(t, nil, err)
				defer writer.Close()
				r := &templateRun{t, writer}
				r.set("/c/v", first)

				var running sync.WaitGroup
				defer running.Wait()
				life, stop := context.WithCancel(t.Context())
				defer stop()
				inv := subcmd.NewInvocation(strings.NewReader(""), io.Discard, io.Discard)
				inv.Life, inv.Dial = life, virtual.Dialer(t)
				running.Go(func() {
					runArgs(inv, slices.Concat([]string{"-a", addr, "template"}, flags, saving, []string{
						"-check", `read v <$DOOZER_FILE; case $v in 13*) echo "$DOOZER_FILE: $v is unlucky" >&2; exit 1; esac`,
						"-reload", `if test -e down; then echo no server; exit 1; fi; read v <out; echo $v >>reloads`, "tmpl", "out",
					}))
				})
				time.Sleep(100 * time.Millisecond)
				test(t, r)
			})
		})
	}
}

func (r *templateRun) set(path, value string) int64 {
	rev, err := r.writer.Set(r.t.Context(), path, client.Clobber, []byte(value))
	assert.Equal(r.t, nil, err)
	return rev
}

// reloads returns the texts that the reloads have found so far.
func (r *templateRun) reloads() string {
	text, _ := os.ReadFile("reloads")
	return strings.Join(strings.Fields(string(text)), " ")
}

// expect checks the template's row in the list of watchers for a revision, and returns it.
func (r *templateRun) expect(rev int64, state proto.Watcher_State, message string) *proto.Watcher {
	r.t.Helper()
	fleet, err := watchers.List(r.t.Context(), r.writer.Watchers, []string{"/c"}, rev)
	assert.Equal(r.t, nil, err)
	assert.Equal(r.t, 1, len(fleet.Watchers), fleet)
	w := fleet.Watchers[0]
	assert.T(r.t, w.State == state && strings.Contains(w.Message, message), w)
	assert.Equal(r.t, client.ProcessLabel("doozer template out"), w.Program)
	return w
}

func TestTemplateReloadsThreeTimesInABurst(t *testing.T) {
	eachTemplate(t, "0", nil, func(t *testing.T, r *templateRun) {
		for i := range 20 {
			r.set("/c/v", fmt.Sprint(101+i))
			time.Sleep(260 * time.Millisecond)
		}
		time.Sleep(time.Second)
		assert.Equal(t, "0 101 113 120", r.reloads())

		// Changes that leave the text alone are no burst.
		for range 8 {
			time.Sleep(250 * time.Millisecond)
			r.set("/c/v", "120")
		}
		r.set("/c/v", "7")
		time.Sleep(10 * time.Millisecond)
		assert.Equal(t, "0 101 113 120 7", r.reloads())
	})
}

func TestTemplateConfirmsAfterItsReload(t *testing.T) {
	eachTemplate(t, "x", []string{"-quiet-period", "5"}, func(t *testing.T, r *templateRun) {
		assert.Equal(t, int64(0), r.expect(0, proto.Watcher_REJECTED, "error calling int").Rev)
		r.expect(r.set("/c/v", "1"), proto.Watcher_CURRENT, "")
		running := r.set("/c/v", "2")
		r.expect(running, proto.Watcher_CURRENT, "")

		held := r.set("/c/v", "3")
		assert.Equal(t, running, r.expect(held, proto.Watcher_BEHIND, "").Rev)
		assert.Equal(t, "1 2", r.reloads())
		time.Sleep(5 * time.Second)
		r.expect(held, proto.Watcher_CURRENT, "")
		r.expect(r.set("/c/v", "3"), proto.Watcher_CURRENT, "")

		time.Sleep(5 * time.Second)
		r.expect(r.set("/c/v", "13"), proto.Watcher_REJECTED, "-check failed: exit status 1: out: 13 is unlucky")
		r.expect(r.set("/c/v", "3"), proto.Watcher_CURRENT, "") // an undo does not wait
		assert.Equal(t, "1 2 3", r.reloads())

		time.Sleep(5 * time.Second)
		assert.Equal(t, nil, os.WriteFile("down", nil, 0o600))
		failed := r.set("/c/v", "4")
		r.expect(failed, proto.Watcher_REJECTED, "-reload failed: exit status 1: no server")
		assert.Equal(t, nil, os.Remove("down"))
		time.Sleep(2 * time.Second)
		r.expect(failed, proto.Watcher_CURRENT, "")
		assert.Equal(t, "1 2 3 4", r.reloads())
	})
}

func TestTemplateKeepsItsEnvironmentOutOfARejection(t *testing.T) {
	t.Setenv("PASSWORD", "hunter2")
	eachTemplate(t, "0", nil, func(t *testing.T, r *templateRun) {
		w := r.expect(r.set("/c/v", "66"), proto.Watcher_REJECTED, "template: tmpl:1:")
		assert.T(t, !strings.Contains(w.Message, "hunter2"), w.Message)
		r.expect(r.set("/c/v", "x"), proto.Watcher_REJECTED, "error calling int")

		time.Sleep(5 * time.Second)
		w = r.expect(r.set("/c/v", "131"), proto.Watcher_REJECTED, "-check failed: exit status 1; the template reads")
		assert.T(t, !strings.Contains(w.Message, "hunter2"), w.Message)
	})
}

// A registration watches its own file, but runs no configuration.
func TestRegistrationIsNoFollower(t *testing.T) {
	eachTemplate(t, "0", nil, func(t *testing.T, r *templateRun) {
		registration, err := r.writer.Register(t.Context(), "/c/www", "a", []byte("10.0.0.7:80"))
		assert.Equal(t, nil, err)
		defer registration.Close(t.Context())
		time.Sleep(time.Minute)
		count, _, err := watchers.Count(t.Context(), r.writer.Watchers, []string{"/c/www/a"})
		assert.Equal(t, nil, err)
		templates, _, err := watchers.Count(t.Context(), r.writer.Watchers, []string{"/c/www/none"})
		assert.Equal(t, nil, err)
		assert.Equal(t, templates, count)
	})
}

func TestTemplateSpreadsItsReloads(t *testing.T) {
	eachTemplate(t, "0", []string{"-spread", "100000h"}, func(t *testing.T, r *templateRun) {
		r.expect(r.set("/c/v", "1"), proto.Watcher_BEHIND, "")
		r.expect(r.set("/c/v", "0"), proto.Watcher_CURRENT, "")
		assert.Equal(t, "0", r.reloads())
	})
}

// The template follows only /c/v at first. Neither the mirror that it replaces nor the clients' own watches count.
func TestTemplateConfirmsAChangeThatNeedsFurtherFiles(t *testing.T) {
	eachTemplate(t, "0", nil, func(t *testing.T, r *templateRun) {
		r.set("/c/w", "1")
		change := watchers.Change{Paths: []string{"/"}, Begun: time.Now(), Rev: r.set("/c/v", "9")}
		fleet, err := watchers.Await(t.Context(), r.writer.Watchers, change, nil)
		assert.Equal(t, nil, err)
		assert.T(t, fleet.Outcome == watchers.Confirmed && len(fleet.Watchers) == 1, fleet)
		assert.Equal(t, "0 91", r.reloads())
	})
}
