// Package recipes runs the programs of doc/recipes.md through signals and the loss of a node.
package recipes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

func TestMain(m *testing.M) { os.Exit(webtest.Run(m)) }

func TestTrackPrograms(t *testing.T) { webtest.TrackPrograms(t) }

// buildGo builds the program in a folder, or else the given files in that folder's module. It returns the
// program's path.
func buildGo(t *testing.T, folder string, files ...string) string {
	webtest.TrackFolder(t, folder)
	program := filepath.Join(t.TempDir(), filepath.Base(folder))
	out, err := exec.Command("go", append([]string{"build", "-C", folder, "-buildvcs=false", "-o", program}, files...)...).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	return program
}

// A worker is one process of a recipe.
type worker struct {
	*testcluster.Process
	command []string
	seen    int // the length of its output at the latest call of crew.mark
}

// lines returns the words of each complete line that the worker has printed from an offset on.
func (w *worker) lines(from int) (all [][]string) {
	for line := range strings.Lines(w.Stdout.String()[from:]) {
		if strings.HasSuffix(line, "\n") {
			all = append(all, strings.Fields(line))
		}
	}
	return all
}

// column returns one word of each of these lines.
func (w *worker) column(from, word int) (all []string) {
	for _, words := range w.lines(from) {
		all = append(all, words[word])
	}
	return all
}

// A crew is the workers of one recipe, on a secure cluster of their own.
type crew struct {
	t         *testing.T
	cluster   *testcluster.Cluster
	admin     *client.Client
	all, live []*worker // the oldest first
}

// newCrew starts a cluster, whose user has only one rule.
func newCrew(t *testing.T, members int, rule string) *crew {
	cluster := testcluster.ForTest(t, testcluster.Config{Members: members, Rights: []string{rule}})
	c := &crew{t: t, cluster: cluster, admin: require.Value(cluster.Admin.Dial(t.Context()))(t)}
	t.Cleanup(func() {
		c.admin.Close()
		for _, w := range c.all {
			if w.Kill(); t.Failed() {
				t.Logf("%s:\n%s%s", w.Name, w.Stdout.Tail(), w.Stderr.Tail())
			}
		}
	})
	return c
}

func (c *crew) start(command []string) *worker {
	cmd := exec.Command(command[0], command[1:]...)
	python := require.Value(filepath.Abs(webtest.Repository + "/client/python/src"))(c.t)
	cmd.Env = slices.Concat(os.Environ(), c.cluster.User.Env(), []string{"PYTHONPATH=" + python, "PYTHONDONTWRITEBYTECODE=1"})
	name := fmt.Sprint(filepath.Base(command[len(command)-1]), " ", len(c.all))
	w := &worker{Process: require.Value(testcluster.Start(name, cmd))(c.t), command: command}
	c.all, c.live = append(c.all, w), append(c.live, w)
	return w
}

// terminateOldest ends a worker by a signal, even if it is stopped. It must exit cleanly, and close its
// session before.
func (c *crew) terminateOldest(signal syscall.Signal) {
	w := c.live[0]
	c.live = c.live[1:]
	w.Signal(signal)
	w.Signal(syscall.SIGCONT)
	poll.Until(c.t, w.Name+" exits", func() bool { return !w.Alive() })
	assert.Equal(c.t, 0, w.Cmd.ProcessState.ExitCode(), w.Name)
	for line := range strings.Lines(w.Stderr.String()) {
		assert.T(c.t, !strings.Contains(strings.ToLower(line), "warn"), w.Name, line)
	}
}

func (c *crew) killOldest() {
	c.live[0].Kill()
	c.live = c.live[1:]
}

// mark makes worker.seen the end of each output.
func (c *crew) mark() {
	for _, w := range c.all {
		w.seen = strings.LastIndex(w.Stdout.String(), "\n") + 1
	}
}

// files returns the files that match a glob.
func (c *crew) files(glob string) []client.File {
	var found []client.File
	poll.UntilNil(c.t, "the cluster lists "+glob, func() error {
		found = nil
		for f, err := range c.admin.Walk(c.t.Context(), glob) {
			if err != nil {
				return err
			}
			found = append(found, f)
		}
		return nil
	})
	return found
}

// paths returns the paths of the files that match a glob.
func (c *crew) paths(glob string) (all []string) {
	for _, f := range c.files(glob) {
		all = append(all, f.Path)
	}
	return all
}

// fillQuota gives a directory a quota, and writes small files to the directory filler until one is refused.
// Their names begin with a letter.
func (c *crew) fillQuota(dir, filler string) {
	c.set("/ctl/quota"+dir, "12kB")
	for i := 0; ; i++ {
		_, err := c.admin.Set(c.t.Context(), fmt.Sprint(filler, "/f", i), client.Missing, []byte("small"))
		if errors.Is(err, client.ErrQuota) {
			return
		}
		assert.Equal(c.t, nil, err)
	}
}

// sessionsOf returns the names of a worker's sessions. Their labels have the id of the process.
func (c *crew) sessionsOf(w *worker) (names []string) {
	for _, f := range c.files(ctl.Sessions + "/*") {
		if strings.Contains(string(f.Value), fmt.Sprintf("[%d]", w.Cmd.Process.Pid)) {
			names = append(names, filepath.Base(f.Path))
		}
	}
	return names
}

// holdsFileIn reports whether a file that matches a glob belongs to a session of the worker.
func (c *crew) holdsFileIn(w *worker, glob string) bool {
	sessions := c.sessionsOf(w)
	return slices.ContainsFunc(c.files(ctl.Links+glob), func(link client.File) bool {
		return slices.Contains(sessions, string(link.Value))
	})
}

func (c *crew) set(path, value string) {
	require.Value(c.admin.Set(c.t.Context(), path, client.Clobber, []byte(value)))(c.t)
}
