package e2e

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The new programs are installed before the nodes restart. So at a node of the latest release, each command
// either works or names the step to take.
func TestProgramsBeforeTheUpgrade(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const secret = "the secret of the old cluster"
	admin := []string{"DOOZER_RWSECRET=" + secret}
	old := startNodeOf(t, released(t), admin, "old")
	dir := t.TempDir()
	startProgram(t, "doozer-backup", admin, "the backup", "run", "-d", dir, "-a", old.addr, "-report", report)
	awaitBase(t, old.c)

	doozer := func(env []string, line string) (out, errs string, status int) {
		return runs(t, env, "new", "doozer", append([]string{"-a", old.addr}, strings.Fields(line)...)...)
	}
	works := func(env []string, line string) string {
		t.Helper()
		out, errs, status := doozer(env, line)
		assert.Equal(t, 0, status, line, errs)
		return strings.TrimSpace(out)
	}
	refuses := func(env []string, line string) {
		t.Helper()
		out, errs, status := doozer(env, line)
		assert.T(t, status != 0 && strings.Contains(errs, "upgrade the nodes first"), line, status, out, errs)
	}

	first := works(admin, "put /app/db-host 1")
	second := works(admin, "set /app/db-host "+first)
	template := filepath.Join(t.TempDir(), "template")
	assert.Equal(t, nil, os.WriteFile(template, []byte(`{{getv "/app/db-host"}}`), 0o600))
	for _, line := range []string{
		"get /app/db-host", "ls /app/db-host", "ls /app", "tree /app/db-host", "walk /app/**", "find /app/", "export /app -",
		"wait -r " + first + " /app/*", "template -once " + template + " " + template + ".out", "touch /app/db-host",
		"cp /app /copy", "mv -dry-run /copy /moved", "mv /copy /moved", "deldir -f /moved", "undo -f /moved", "rm /moved/db-host",
		"lock /jobs/other true", "members", "status", "log /app",
	} {
		works(admin, line)
	}
	reader := []string{"DOOZER_USER=" + works(admin, "user add reader read /app/**")}
	assert.Equal(t, "/app/db-host", works(reader, "find /app/*"))

	works(admin, "rm /app/db-host")
	_, errs, status := doozer(admin, "set /app/db-host "+second)
	assert.Equal(t, int(client.ErrRevMismatch.Code), status, errs)

	s, err := old.c.NewSession(timed(t))
	assert.Equal(t, nil, err)
	l, err := s.Lock(timed(t), "/jobs/lock")
	assert.Equal(t, nil, err)
	session := ctl.Sessions + "/" + s.Name()
	for _, line := range []string{
		"walk /app", "watch /app", "wait /app", "set /app/missing " + second,
		"rm " + session, "rm " + l.Path(), "put " + l.Path() + " x", "deldir -f /jobs", "end-sessions -f 127.0.0.1",
	} {
		refuses(admin, line)
	}
	refuses(admin, "watchers /app")
	out, errs, status := doozer(admin, "put -wait /waited 1")
	assert.T(t, status == 80 && out != "", status, out, errs)
	assert.T(t, strings.Contains(errs, "the files are written, but") && strings.Contains(errs, "upgrade the nodes first"), errs)
	refuses(reader, "user rule")
	refuses(admin, "user rule reader monitor")
	refuses(reader, "walk /app") // the node would deny an unknown verb to this user
	for _, txn := range []*client.Txn{
		new(client.Txn).Del(session, client.Clobber), new(client.Txn).Del(l.Path(), l.Token()),
		new(client.Txn).DelRange(client.Range{Dir: "/jobs"}, client.Clobber),
	} {
		_, err := old.c.Commit(timed(t), txn)
		assert.T(t, errors.Is(err, client.ErrOldNodes), err)
	}
	assert.Equal(t, nil, l.Err())
	works(admin, "rm -now "+session)
	<-l.Done()

	w, err := old.c.Watch(timed(t), "/app/*", 0)
	assert.Equal(t, nil, err)
	last := set(t, old.c, "/app/last", client.Missing, "")
	ev, err := w.Next()
	assert.Equal(t, []any{last, nil}, []any{ev.Rev, err})
	durable(t, old.c, last)
	sameAsNode(t, archive(t, dir), old, last)

	// One upgraded node is enough, except for a client that may not move.
	next := startNodeOf(t, "doozerd", admin, "new", "-a", old.addr)
	awaitValue(t, old.c, ctl.NodeFile(next.id, ctl.Addr), next.addr)
	assert.Equal(t, "/app/last", works(reader, "find /app"))
	works(admin, "set /app/missing "+works(admin, "put /joined true")) // the new node's history has this revision
	_, err = old.c.Set(timed(t), "/app/other", last, nil)
	assert.T(t, errors.Is(err, client.ErrOldNodes), err)
}

// A registration that runs for long waits for a new node, and says so. After a roll back, an unhealthy server
// does not stay listed.
func TestRegistrationBeforeTheUpgrade(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const step = "upgrade the nodes first"
	old := startNodeOf(t, released(t), nil, "old")
	_, err := old.c.Register(timed(t), "web", "now", []byte("10.0.0.1:80"))
	assert.T(t, errors.Is(err, client.ErrOldNodes) && strings.Contains(err.Error(), step), err)
	_, err = old.c.Discover(timed(t), "web")
	assert.T(t, errors.Is(err, client.ErrOldNodes), err)

	var isSick atomic.Bool
	check := client.HealthCheck{Interval: 10 * time.Millisecond, Run: func(context.Context) error {
		if isSick.Load() {
			return errors.New("its disk is full")
		}
		return nil
	}}
	r, err := client.Config{Patient: true}.RegisterInBackground(old.addr, "web", "library", []byte("10.0.0.1:80"), check)
	assert.Equal(t, nil, err)
	defer r.Close(t.Context())
	poll.Until(t, "the registration names the step", func() bool { return errors.Is(r.Problem(), client.ErrOldNodes) })
	flags := map[string][]string{"plain": nil, "anyway": {"-start-anyway"}, "replacing": {"-replace"}}
	for id, flag := range flags {
		args := slices.Concat([]string{"-a", old.addr, "register"}, flag, []string{"web/" + id, "10.0.0.1:80", "sleep", "600"})
		startProgram(t, "doozer", nil, "register "+id, args...).logged(t, step)
	}

	next := startNodeOf(t, "doozerd", nil, "new", "-a", old.addr)
	for _, id := range append(slices.Collect(maps.Keys(flags)), "library") {
		awaitValue(t, old.c, "/services/web/"+id, "10.0.0.1:80")
	}

	next.Stop()
	isSick.Store(true)
	awaitValue(t, old.c, "/services/web/library", "")
	poll.Until(t, "the step is named again", func() bool { return errors.Is(r.Problem(), client.ErrOldNodes) })
	awaitValue(t, old.c, "/services/web/plain", "10.0.0.1:80")
}

// A cluster can be upgraded before its name service, and its clients still find it. A node writes its address
// again after the file or the session is gone.
func TestNameServiceBeforeTheUpgrade(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old := startNodeOf(t, released(t), nil, "old")
	n := startNodeOf(t, "doozerd", nil, "new", "-b", "doozer:?ca="+old.addr, "-c", "shop")
	path := ctl.Services + "/shop/" + n.id
	awaitValue(t, old.c, path, n.addr)

	session, _, err := old.c.Get(timed(t), ctl.Links+path)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, old.c.Del(timed(t), path, client.Clobber))
	awaitValue(t, old.c, path, n.addr)
	assert.Equal(t, nil, old.c.Del(client.WithHolder(timed(t), client.HolderStopped), ctl.Sessions+"/"+string(session), client.Clobber))
	poll.Until(t, "another session has the file", func() bool {
		owner, _, _ := old.c.Get(timed(t), ctl.Links+path)
		return len(owner) > 0 && string(owner) != string(session)
	})
	awaitValue(t, old.c, path, n.addr)
}
