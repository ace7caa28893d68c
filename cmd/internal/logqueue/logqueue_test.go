package logqueue

import (
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
)

// disk takes some time for each write, and fails when it has no room left.
type disk struct {
	text  strings.Builder
	delay time.Duration
	room  int
}

func (d *disk) Write(b []byte) (int, error) {
	time.Sleep(d.delay)
	n, _ := d.text.Write(b[:min(len(b), d.room)])
	d.room -= n
	if n < len(b) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func TestSlowReaderGetsNewestLinesAndOneReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const written, fit = 3000, maxBytes / 1024
		out := &disk{delay: time.Millisecond, room: math.MaxInt}
		q, begun := New(out), time.Now()
		NewLog(q, "json", slog.LevelError, "program", "p")
		var want strings.Builder
		for i := range written {
			fmt.Fprintf(q, "%1023d\n", i)
			synctest.Wait()
			if i == 0 || i >= written-fit {
				fmt.Fprintf(&want, "%1023d\n", i)
			}
		}
		assert.Equal(t, time.Duration(0), time.Since(begun))
		assert.Equal(t, int64(written-fit-1), q.Dropped())

		q.Flush()
		fmt.Fprintln(q, "later")
		q.Flush()
		rest, inOrder := strings.CutPrefix(out.text.String(), want.String())
		assert.T(t, inOrder, "the log does not begin with the first line and the newest ones")
		require.Contains(t, rest, `"program":"p","lines":1975}`+"\nlater\n")
		assert.Equal(t, 2, strings.Count(rest, "\n"))
	})
}

func TestFailedWritesAreReportedWhenTheLogWorks(t *testing.T) {
	out := new(disk)
	q := New(out)
	for _, step := range []struct {
		room int
		line string
	}{{2, "torn"}, {0, "lost"}, {len("\nfits\n"), "fits"}, {1000, "works"}} {
		out.room = step.room
		_, err := fmt.Fprintln(q, step.line)
		assert.Equal(t, nil, err)
		q.Flush()
	}
	assert.Equal(t, int64(2), q.Dropped())
	require.Contains(t, out.text.String(), "to\nfits\nworks\ntime=")
	require.Contains(t, out.text.String(), " lines=2\n")
}

func TestFlushGivesUpOnBlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, begun := New(&disk{delay: time.Hour}), time.Now()
		q.Flush()
		fmt.Fprintln(q, "last words")
		q.Flush()
		assert.Equal(t, flushTimeout, time.Since(begun))
		time.Sleep(time.Hour) // synctest fails if a goroutine outlives the last line
	})
}

// Go ends a process with SIGPIPE when it writes to a standard error whose reader has exited. So the test
// runs itself as a child process.
func TestClosedPipeDoesNotEndTheProcess(t *testing.T) {
	const childVariable = "LOGQUEUE_TEST_CHILD"
	if os.Getenv(childVariable) != "" {
		q := New(os.Stderr)
		fmt.Fprintln(q, "lost")
		poll.Until(t, "the line is dropped", func() bool { return q.Dropped() == 1 })
		return
	}

	reader, writer, err := os.Pipe()
	assert.Equal(t, nil, err)
	defer writer.Close()
	assert.Equal(t, nil, reader.Close())

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	child.Env, child.Stderr = append(os.Environ(), childVariable+"=1"), writer
	out, err := child.Output()
	assert.Equal(t, nil, err, string(out))
	require.Contains(t, string(out), "--- PASS: "+t.Name())
}
