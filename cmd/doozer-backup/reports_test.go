package main

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/test/kit/fakenode"
)

func TestTellsServiceManager(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	t.Setenv("NOTIFY_SOCKET", path)
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	assert.Equal(t, nil, err)
	defer l.Close()

	m := &serviceManager{log: slog.New(slog.DiscardHandler)}
	for _, h := range []status.Journal{
		{},
		{Cluster: "c", Durable: 5, ClusterRev: 7},
		{Cluster: "c", Durable: 8, ClusterRev: 7},
	} {
		m.reportStatus(h)
	}

	for _, want := range []string{
		"STATUS=the first snapshot of the cluster is on its way",
		"READY=1", "STATUS=cluster c is on disk up to revision 5 of 7",
		"STATUS=cluster c is on disk up to revision 8 of 8",
	} {
		assert.Equal(t, nil, l.SetReadDeadline(time.Now().Add(awaitLimit)))
		buf := make([]byte, 200)
		n, err := l.Read(buf)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, string(buf[:n]))
	}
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
	publishing.Go(func() { f.publishStatus(ctx) })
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
