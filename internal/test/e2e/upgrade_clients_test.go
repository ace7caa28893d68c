package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A secure cluster of the latest release is upgraded under the load of its own client. New clients
// begin once all nodes are upgraded. Then all of them outlast the death of each node.
func TestClientsOfBothReleasesThroughUpgrade(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	doozerd := filepath.Join(t.TempDir(), "doozerd")
	assert.Equal(t, nil, os.Symlink(released(t), doozerd))
	oldProgram := buildWithReleasedClient(t, "testdata/counting_client.go")
	cluster := testcluster.ForTest(t, testcluster.Config{Doozerd: doozerd, Rights: []string{"write /chaos/**"}})
	admin, err := cluster.Admin.Dial(t.Context())
	assert.Equal(t, nil, err)
	defer admin.Close()

	oldClient := startProgram(t, oldProgram, cluster.User.Env(), "old client", consistency.Counters+"old/count")
	names, counters := []string{"old"}, make([]consistency.Counter, 4)
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	awaitWrites := func() {
		assert.Equal(t, nil, cluster.AwaitWell(ctx))
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for range 3 {
			rev, err := admin.Rev(limited)
			assert.Equal(t, nil, err)
			for _, name := range names {
				_, err = admin.OneFile().Wait(limited, consistency.Counters+name+"/count", rev+1)
				assert.Equal(t, nil, err)
			}
		}
	}

	program, err := exec.LookPath("doozerd")
	assert.Equal(t, nil, errors.Join(err, os.Remove(doozerd), os.Symlink(program, doozerd)))
	for i := range cluster.Machines {
		awaitWrites()
		assert.Equal(t, nil, cluster.Restart(ctx, i))
	}
	for i := range counters {
		counters[i].Name = fmt.Sprint("new", i)
		names = append(names, counters[i].Name)
		c, err := cluster.User.Dial(ctx)
		assert.Equal(t, nil, err)
		load.Go(func() {
			defer c.Close()
			for wait.Sleep(ctx, 2*time.Millisecond) {
				limited, cancel := context.WithTimeout(t.Context(), time.Minute)
				if err := counters[i].Increment(limited, c); err != nil {
					t.Error(err)
				}
				cancel()
			}
		})
	}
	awaitWrites()

	for i := range cluster.Machines {
		cluster.Kill(i)
		assert.Equal(t, nil, cluster.Start(i))
		awaitWrites()
	}
	oldClient.Kill()
	stop()
	load.Wait()
	files, err := consistency.ReadCounters(t.Context(), admin)
	assert.Equal(t, nil, err)
	for i := range counters {
		assert.Equal(t, consistency.Problems(nil), counters[i].Check(files, nil))
	}
	t.Logf("%d writes of new clients, and %d of the old one", len(files)-len(names),
		files[consistency.Counters+"old/count"].Writes)
}
