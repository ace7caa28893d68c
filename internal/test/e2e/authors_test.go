package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// A new cluster shows from its first change who made that, and when.
func TestNewClusterHasAuthors(t *testing.T) {
	t.Parallel()
	m := newMachines(t, 3)
	for i := range m.procs {
		m.on(i)
	}

	_, nodes := m.together()
	began := time.Now().Add(-time.Second)
	rev := set(t, nodes[0].c, "/a:b", client.Missing, "")
	ev, err := nodes[1].c.Wait(timed(t), "/a:b", rev)
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.1", ev.Author)
	assert.T(t, ev.Time.After(began), ev.Time)
}

// A cluster that recovers by itself, and one that doozer-backup restores, know who made each file
// and change, and when.
func TestAuthorsOutlastTheCluster(t *testing.T) {
	t.Parallel()
	const secret = "the secret of all nodes"
	h := startHostsWithSecret(t, 3, secret)
	env := append(h.env, "DOOZER_URI="+h.addrs[0])
	credential, errs, status := runs(t, env, "", "doozer", "user", "add", "deploy", "write", "/app/**")
	assert.Equal(t, 0, status, errs)
	deploy, err := client.Config{Secret: strings.TrimSpace(credential)}.Dial(timed(t), h.addrs[0])
	assert.Equal(t, nil, err)
	set(t, deploy, "/app/port", client.Missing, "1")
	set(t, deploy, "/app/port", client.Clobber, "2")
	deploy.Close()
	h.writeToDisks(t, "/app/other", "1") // by the administrator
	want := originsOf(t, h.c)
	assert.T(t, strings.Contains(want, "/app/port deploy@127.0.0.1 20"), want)
	assert.T(t, strings.Contains(want, "/app/other 127.0.0.1 20"), want)

	id := h.clusterID(t)
	h.cutPower(0, 1, 2)
	for i := range 3 {
		h.start(i)
	}
	h.continues(t, id)
	assert.Equal(t, want, originsOf(t, h.c))
	h.cutPower(0, 1, 2)

	// The errors may say that changes are missing: a journal that was behind the others continues
	// with a snapshot.
	log, errs, status := shell(t, "", "doozer-backup log -by -d "+h.journal(0)+" /app/port")
	assert.Equal(t, 0, status, errs)
	assert.Equal(t, 2, strings.Count(log, "deploy@127.0.0.1"), log)
	snap := filepath.Join(t.TempDir(), "saved")
	_, errs, status = shell(t, "", fmt.Sprintf("doozer-backup restore -d %s -o %s", h.journal(0), snap))
	assert.Equal(t, 0, status, errs)
	restored := startNodeOf(t, "doozerd", h.env, "restored", "-restore", snap)
	assert.Equal(t, want, originsOf(t, restored.c))
}

// originsOf returns the author and the time of each file below /app.
func originsOf(t *testing.T, c *client.Client) string {
	t.Helper()
	var all strings.Builder
	for f, err := range c.Walk(timed(t), "/app/**") {
		assert.Equal(t, nil, err)
		at, author := f.Origin()
		fmt.Fprintln(&all, f.Path, author, at.Format(time.RFC3339Nano))
	}
	return all.String()
}
