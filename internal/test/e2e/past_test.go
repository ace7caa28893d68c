package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// A node whose history is short reads older files from its journal, also after it was killed.
func TestPastFromTheJournal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startLone(t, dir, "-hist", "20")
	set(t, n.c, "/others", client.Clobber, "first")
	n.saved("/others", "first") // the journal has begun
	before := time.Now().Add(-time.Hour)
	rev := set(t, n.c, "/config/title", client.Clobber, "one")
	pause(5 * time.Millisecond) // times have milliseconds
	then := time.Now()
	pause(5 * time.Millisecond)
	set(t, n.c, "/config/title", client.Clobber, "two")
	set(t, n.c, "/config/new", client.Clobber, "")

	for {
		set(t, n.c, "/others", client.Clobber, "")
		if _, _, err := n.c.Get(timed(t), "/config/title", client.At(rev)); err != nil {
			assert.T(t, errors.Is(err, client.ErrTooLate), err)
			break
		}
	}

	n.saved("/others", "")
	doozer := func(args ...string) (out string, err error) {
		text, err := exec.CommandContext(timed(t), "doozer",
			append([]string{"-a", n.addr}, args...)...).CombinedOutput()
		return strings.TrimSpace(string(text)), err
	}

	at := then.Format(time.RFC3339Nano)
	for range 2 {
		out, err := doozer("get", "-o", "raw", "-at", at, "/config/title")
		assert.Equal(t, "one", out, err)
		out, err = doozer("export", "-at", at, "/config", "-")
		assert.T(t, err == nil && strings.HasPrefix(out, `{"path":"/title"`) && !strings.Contains(out, "new"), out, err)
		out, err = doozer("get", "-at", before.Format(time.RFC3339Nano), "/config/title")
		assert.T(t, err != nil && strings.Contains(out, "the history of this node, which begins at") &&
			strings.Contains(out, "the journal begins at"), out)
		out, err = doozer("log", "/config")
		assert.T(t, err == nil && strings.Count(out+"\n", " set /config/title 3 127.0.0.1\n") == 2, out, err)
		out, err = doozer("log", "-since", at, "/config/title")
		assert.T(t, err == nil && strings.Count(out, " set ") == 1, out, err)
		n.Kill()
		n = startLone(t, dir, "-hist", "20")
	}

	out, err := doozer("undo", "-f", "-at", at, "/config")
	assert.Equal(t, nil, err, out)
	expect(t, n.c, "/config/title", "one")
	_, missing := get(t, n.c, "/config/new")
	assert.T(t, missing == client.Missing, missing)
}

// A deletion is the last change of a directory, also if only the journal still has it.
func TestUndoDeletionFromTheJournal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startLone(t, dir)
	doozer := func(args ...string) {
		t.Helper()
		out, err := exec.CommandContext(timed(t), "doozer", append([]string{"-a", n.addr}, args...)...).CombinedOutput()
		assert.Equal(t, nil, err, args, string(out))
	}
	for _, path := range []string{"/some/kept", "/some/deleted", "/all/a", "/all/b/c", "/file"} {
		set(t, n.c, path, client.Clobber, path)
	}
	set(t, n.c, "/some/kept", client.Clobber, "newer")
	doozer("del", "/some/deleted", "-1")
	doozer("deldir", "-f", "/all")
	doozer("del", "/file", "-1")
	n.Kill()

	n = startLone(t, dir)
	doozer("undo", "-f", "/some", "/all", "/file")
	for _, path := range []string{"/some/deleted", "/all/a", "/all/b/c", "/file"} {
		expect(t, n.c, path, path)
	}
	expect(t, n.c, "/some/kept", "newer")
}
