package writer

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/test/kit/fakenode"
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
func TestStatusWithoutAnswer(t *testing.T) {
	t.Parallel()
	n, addr, end, err := fakenode.Serve()
	assert.Equal(t, nil, err)
	defer end()

	f := following(t, addr, slog.DiscardHandler)
	ctx, cancel := context.WithCancel(t.Context())
	var publishing sync.WaitGroup
	publishing.Go(func() { f.publishStatus(ctx, nil) })
	defer publishing.Wait()
	defer cancel()

	file := filepath.Join(f.dir, status.FileName)
	written := func() time.Time {
		info, err := os.Stat(file)
		if err != nil {
			return time.Time{}
		}
		return info.ModTime()
	}

	for written().IsZero() {
		time.Sleep(time.Millisecond)
	}
	silent := make(chan struct{})
	defer close(silent)

	n.DoLater(func() { <-silent })
	times := make(map[time.Time]bool)
	for f.state.get(time.Now()).Errors[status.Cluster] == "" {
		times[written()] = true
		time.Sleep(time.Millisecond)
	}
	assert.T(t, len(times) > 2, len(times))
}
