package robustness

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"golang.org/x/sync/errgroup"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var (
	runs   = flag.Int("runs", 0, "the `number` of runs of TestInARow")
	atOnce = flag.Int("at-once", 3, "the `number` of these runs at a time; each mostly waits for its faults")

	// Each step waits for a condition, so only a cluster that hangs reaches this limit.
	patience = flag.Duration("patience", 10*time.Minute, "the most `time` for recording a run, and for checking it")
)

// The modules of the programs.
const (
	daemonModule = "../../../.."
	etcdModule   = daemonModule + "/cmd/doozer-etcd"
)

func TestMain(m *testing.M) {
	traffic.RequestTimeout, traffic.WatchTimeout = requestTimeout, watchTime
	etcd := testenv.Programs{Tests: m, Packages: []string{"."}, Folder: etcdModule}
	os.Exit(testenv.Programs{
		Tests: etcd, Packages: []string{"./cmd/doozerd", "./cmd/doozer-backup"}, Folder: daemonModule,
	}.Run())
}

// needsCluster prepares a test that starts clusters.
func needsCluster(t *testing.T) {
	if runtime.GOOS != "linux" {
		testenv.SkipWithout(t, "Linux")
	}
	testenv.TrackSourcesIn(t, daemonModule, "./cmd/doozerd", "./cmd/doozer-backup")
	testenv.TrackSourcesIn(t, etcdModule, ".")
}

// scenarios returns one scenario for each kind of traffic, without faults.
func scenarios() []scenario {
	return []scenario{
		{name: "etcd", traffic: traffic.EtcdPutDeleteLease},
		{name: "Kubernetes", traffic: traffic.Kubernetes},
	}
}

// TestEachFault runs each kind of traffic under all kinds of faults. Then it falsifies the history
// that has passed, so a pass cannot come from a checker that sees nothing.
func TestEachFault(t *testing.T) {
	needsCluster(t)
	for kind, s := range scenarios() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
				s.faults, s.rand = faults(), seeded.New(seed+uint64(kind))
				s.rand.Shuffle(len(s.faults), func(i, j int) { s.faults[i], s.faults[j] = s.faults[j], s.faults[i] })
				h, err := run(t.Context(), t.Output(), "run", s)
				assert.T(t, err == nil, err)
				checkFalsified(t, h)
			})
		})
	}
}

// TestInARow makes as many runs as -runs says, and ends at the first failure. Each run has two
// faults. Any ten runs in a row begin with all pairs of a traffic and a fault.
func TestInARow(t *testing.T) {
	if *runs == 0 {
		t.Skip("only make etcd-robustness runs it")
	}
	needsCluster(t)
	group, failed := errgroup.WithContext(t.Context())
	group.SetLimit(*atOnce)
	var passed atomic.Int64
	random := modeltest.Rand(t)
	for i := range *runs {
		all, kinds := scenarios(), faults()
		s := all[i%len(all)]
		s.rand = seeded.New(random.Uint64())
		s.faults = []fault{kinds[i/len(all)%len(kinds)], kinds[random.IntN(len(kinds))]}
		group.Go(func() error {
			if failed.Err() != nil {
				return nil
			}
			_, err := run(t.Context(), os.Stdout, fmt.Sprintf("run %d", i+1), s)
			if err == nil {
				passed.Add(1)
			}
			return err
		})
	}
	err := group.Wait()
	fmt.Printf("%d of %d runs passed\n", passed.Load(), *runs)
	assert.T(t, err == nil, err)
}

// run runs a scenario, and prints a line about it. Unless it passes, it keeps a folder with the
// history, the logs and the journals. No run is repeated.
func run(ctx context.Context, out io.Writer, name string, s scenario) (*history, error) {
	dir, err := os.MkdirTemp("", "etcd-robustness-")
	if err != nil {
		return nil, err
	}

	begin := time.Now()
	h, err := record(ctx, dir, s)
	var log bytes.Buffer
	if err == nil {
		err = h.validate(&log)
	}
	line := fmt.Sprintf("%s, %s, %.1f s: %s; %v", name, s.name, time.Since(begin).Seconds(),
		strings.Join(h.happened, ", "), h.count())
	if err == nil {
		fmt.Fprintln(out, "ok  ", line)
		return h, os.RemoveAll(dir)
	}

	fmt.Fprintf(io.MultiWriter(out, &log), "FAIL %s\n     %v\n     The report is in %s\n", line, err, dir)
	return h, errors.Join(err, h.save(dir), os.WriteFile(filepath.Join(dir, "checker.log"), log.Bytes(), 0o666))
}
