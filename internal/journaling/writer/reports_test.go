package writer

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// recordedService is a ServiceManager that keeps its messages.
type recordedService []string

func (s *recordedService) Ready() error    { return s.Status("(ready)") }
func (s *recordedService) Stopping() error { return s.Status("(stopping)") }

func (s *recordedService) Status(line string) error {
	*s = append(*s, line)
	return nil
}

func TestTellsServiceManager(t *testing.T) {
	var got recordedService
	m := &serviceReporter{manager: &got, log: slog.New(slog.DiscardHandler)}
	for _, h := range []status.Journal{
		{},
		{Cluster: "c", Durable: 5, ClusterRev: 7},
		{Cluster: "c", Durable: 8, ClusterRev: 7},
	} {
		m.reportStatus(h)
	}
	m.reportStopping()

	assert.Equal(t, recordedService{
		"the first snapshot of the cluster is on its way",
		"(ready)", "cluster c is on disk up to revision 5 of 7",
		"cluster c is on disk up to revision 8 of 8",
		"(stopping)",
	}, got)
}

// TestStatusWithoutAnswer: the status file stays up to date while the cluster does not answer.
func TestStatusWithoutAnswer(t *testing.T) { synctest.Test(t, testStatusWithoutAnswer) }

func testStatusWithoutAnswer(t *testing.T) {
	network := new(memnet.Network)
	l, err := network.Listen("127.0.0.1:0")
	assert.Equal(t, nil, err)
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n, end, err := fakenode.ServeAt(l, server.Config{Store: st})
	assert.Equal(t, nil, err)
	defer end()

	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) }
	f := followingWith(t, client.Config{DialContext: dial}, l.Addr().String(), slog.DiscardHandler)
	ctx, cancel := context.WithCancel(t.Context())
	var publishing sync.WaitGroup
	publishing.Go(func() { f.publishStatus(ctx, nil) })
	publishing.Go(func() { f.keepPolling(ctx) })
	defer publishing.Wait()
	defer cancel()

	time.Sleep(statusEvery / 2) // the file has been written, and the test looks between two writes
	silent := make(chan struct{})
	defer close(silent)
	n.DoLater(func() { <-silent })

	// The next poll begins within statusEvery, and hangs for pollTimeout.
	for range pollTimeout / statusEvery {
		assert.Equal(t, nil, os.Remove(filepath.Join(f.dir, status.FileName)))
		time.Sleep(statusEvery)
	}
	assert.Equal(t, "", f.state.get(time.Now()).Errors[status.Cluster])
	time.Sleep(2 * statusEvery)
	assert.NotEqual(t, "", f.state.get(time.Now()).Errors[status.Cluster])
}

func TestBackupCommitsPulsesThatAPollFindsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, q := writing(t, 0)
		w, ended := f.newCommitter(q, nil), make(chan error)
		go func() { ended <- w.run(t.Context()) }()
		durableAfterPut := func(rev int64, path string) int64 {
			recs := changes(path)
			recs[0].Rev = rev
			assert.Equal(t, nil, q.put(t.Context(), recs))
			time.Sleep(time.Second)
			return f.state.durableRev()
		}
		assert.Equal(t, int64(2), durableAfterPut(2, "/a"))
		assert.Equal(t, int64(2), durableAfterPut(3, ctl.NodeFile("N", ctl.Applied)))

		f.state.setClusterRev(3, "node", time.Now())
		synctest.Wait()
		assert.Equal(t, int64(3), f.state.durableRev())

		q.end(errEnough)
		assert.Equal(t, errEnough, <-ended)
	})
}
