package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A new node refuses writes that a node of release 1.9.0 accepts. Both apply them alike, and new nodes
// recover the same tree from the journals.
func TestReleasesAgreeOnRefusedWrites(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	ctx := t.Context()
	doozerd := filepath.Join(t.TempDir(), "doozerd")
	assert.Equal(t, nil, os.Symlink(released(t, release190), doozerd))
	cluster := testcluster.ForTest(t, testcluster.Config{
		Doozerd: doozerd, Rights: []string{"write /app/**"}, Flags: []string{"-max-bytes", "1MB"},
	})
	program, err := exec.LookPath("doozerd")
	assert.Equal(t, nil, errors.Join(err, os.Remove(doozerd), os.Symlink(program, doozerd)))
	const upgraded, old = 0, 1
	assert.Equal(t, nil, cluster.Restart(ctx, upgraded))
	assert.Equal(t, nil, cluster.AwaitWell(ctx))

	dial := func(login testcluster.Login, machine int) *client.Client {
		cfg := login.Config()
		cfg.Pinned = true
		c, err := cfg.Dial(ctx, cluster.Machines[machine].Addr)
		assert.Equal(t, nil, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	admin := dial(cluster.Admin, upgraded)
	_, err = admin.Set(ctx, "/ctl/quota/app", client.Missing, []byte("10kB"))
	assert.Equal(t, nil, err)
	poll.Until(t, "the quota is counted", func() bool {
		st, err := admin.Status(ctx)
		return err == nil && len(st.Quotas) == 1
	})

	day, large := string(ctl.FormatLifetime(24*time.Hour)), strings.Repeat("x", 100_000)
	writes := []struct {
		by          testcluster.Login
		path, value string
	}{
		{cluster.User, "/ctl/drained/app/a", large},
		{cluster.User, "/ctl/unhealthy/app/a", large},
		{cluster.User, "/ctl/link/app/a", day},
		{cluster.Admin, "/ctl/own", strings.Repeat(large, 12)},
		{cluster.User, "/ctl/link/ctl/sess/leak", day},
		{cluster.User, "/ctl/sess/leak", "1"},
		{cluster.Admin, "/ctl/raised-max-bytes/x", "1"},
		{cluster.Admin, "/ctl/link/ctl/recovery/durable", day},
	}
	for _, w := range writes {
		_, err := admin.Rev(ctx) // The new node has then applied the previous write.
		assert.Equal(t, nil, err)
		_, err = dial(w.by, upgraded).Set(ctx, w.path, client.Clobber, []byte(w.value))
		assert.NotEqual(t, nil, err, w.path)
		_, err = dial(w.by, old).Set(ctx, w.path, client.Clobber, []byte(w.value))
		assert.Equal(t, nil, err, w.path)
	}

	// filesAt lists the files that no node rewrites by itself.
	filesAt := func(machine int) (files []string) {
		for f, err := range dial(cluster.Admin, machine).Walk(ctx, "/**") {
			assert.Equal(t, nil, err)
			if !ctl.IsStatusPath(f.Path) || strings.HasPrefix(f.Path, ctl.Sessions) {
				files = append(files, fmt.Sprintf("%s %d %d", f.Path, f.Rev, len(f.Value)))
			}
		}
		return files
	}
	want := filesAt(old)
	assert.T(t, len(want) > len(writes), want)
	assert.Equal(t, want, filesAt(upgraded))

	cluster.Kill()
	assert.Equal(t, nil, cluster.Start())
	assert.Equal(t, nil, cluster.AwaitReady(ctx))
	for machine := range cluster.Machines {
		assert.Equal(t, want, filesAt(machine))
	}
}
