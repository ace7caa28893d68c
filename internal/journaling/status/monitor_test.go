package status

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/proto"
)

// The state of a journal is there at once, although its disk hangs: nobody writes to this pipe.
func TestJournalDiskHangs(t *testing.T) {
	j := &Monitor{dir: t.TempDir()}
	assert.Equal(t, nil, unix.Mkfifo(filepath.Join(j.dir, "status.json"), 0o600))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { j.Follow(ctx); close(ended) }()
	assert.Equal(t, "its state is not known yet", j.State().Problem)

	j.latest.Store(&reading{at: time.Now().Add(-time.Minute), state: proto.OwnJournal{Rev: 7}})
	assert.Equal(t, &proto.OwnJournal{Rev: 7, Problem: "its disk does not answer"}, j.State())

	stop()
	w, err := unix.Open(filepath.Join(j.dir, "status.json"), unix.O_WRONLY, 0) // lets the reader go on
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, unix.Close(w))
	<-ended
	assert.Equal(t, "it has not begun", j.State().Problem)
	assert.Equal(t, "x", j.ExplainWait("x"))
	j.SetFailure("permission denied")
	assert.Equal(t, "permission denied", j.State().Problem)
	assert.Equal(t, "x; the journal of this node fails: permission denied", j.ExplainWait("x"))
	j.latest.Store(&reading{at: time.Now()}) // a program that runs by itself writes it
	assert.Equal(t, "", j.State().Problem)
}

// A journal works while its status is recent and has no errors.
func TestReadOwnJournal(t *testing.T) {
	dir := t.TempDir()
	none := readOwnJournal(fsenv.OS{}, dir).state
	assert.Equal(t, "it has not begun", none.Problem)
	assert.Tf(t, none.Free > 0, "%d bytes are free, want some", none.Free)

	soon := time.Now().Add(time.Hour) // a slow machine does not make it old
	old := time.Now().Add(-time.Minute).UTC()
	for _, c := range []struct {
		errors  string
		updated time.Time
		problem string
	}{
		{"{}", soon, ""},
		{`{"disk": "full"}`, soon, "full"},
		{"{}", old, "the last sign of its program was at " + old.Format(time.DateTime) + " UTC"},
	} {
		text := fmt.Sprintf(`{"durable_rev": 77, "errors": %s, "updated": %q}`,
			c.errors, c.updated.Format(time.RFC3339Nano))
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, FileName), []byte(text), 0o600))
		own := readOwnJournal(fsenv.OS{}, dir).state
		assert.Equal(t, c.problem, own.Problem)
		assert.Equal(t, int64(77), own.Rev)
	}
}

// A journal could not reach its node before that started. That is no fault, unless it lasts.
func TestErrorsFromBeforeTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMonitor(t.TempDir())
		save := func() {
			j := Journal{PID: 1, Updated: time.Now(), Errors: map[Component]string{Cluster: "refused", Watch: "refused"}}
			assert.Equal(t, nil, j.Save(fsenv.OS{}, m.dir))
			time.Sleep(1500 * time.Millisecond)
		}
		m.NoteStart()
		go m.Follow(t.Context())
		save()
		assert.Equal(t, "", m.State().Problem)
		time.Sleep(reconnectTime)
		save()
		assert.Equal(t, "refused; refused", m.State().Problem)
	})
}

func TestLacksSnapshot(t *testing.T) {
	for j, want := range map[*Journal]bool{
		{NoSnapshot: true, Errors: map[Component]string{Watch: "any words"}}: true,
		{Errors: map[Component]string{Watch: "any words"}}:                   false,
		{NoSnapshot: true}: false, // the error is outdated
	} {
		assert.Equal(t, want, j.lacksSnapshot(), j.Errors)
	}
}

func TestReadingFromBeforeTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for j, want := range map[*Journal]string{
			{}:                                    "",
			{Updated: time.Now().Add(-time.Hour)}: "",
			{Errors: map[Component]string{Watch: "lost"}}:                 "",
			{Errors: map[Component]string{Watch: "lost", "disk": "full"}}: "full",
		} {
			m := NewMonitor(t.TempDir())
			assert.Equal(t, nil, j.Save(fsenv.OS{}, m.dir))
			m.latest.Store(readOwnJournal(fsenv.OS{}, m.dir))
			m.NoteStart()
			assert.Equal(t, want, m.State().Problem)
			m.SetFailure("it has crashed")
			assert.Equal(t, "it has crashed", m.State().Problem)
			m.SetFailure("")

			time.Sleep(reconnectTime)
			m.latest.Store(readOwnJournal(fsenv.OS{}, m.dir))
			assert.NotEqual(t, want, m.State().Problem)
		}
	})
}

// The end of the program shows within two readings, also just after the node's start.
func TestEndOfTheProgram(t *testing.T) {
	for name, c := range map[string]struct {
		pid             int
		isLocked, fails bool
		age             time.Duration
	}{
		"it has exited":                 {pid: 0, isLocked: true, fails: true},
		"it was killed":                 {pid: 1, fails: true},
		"it is only late":               {pid: 1, isLocked: true},
		"it ended with an earlier node": {pid: 0, age: time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := NewMonitor(t.TempDir())
			m.IsLocked = func(string) bool { return c.isLocked }
			m.NoteStart()
			go m.Follow(t.Context())
			time.Sleep(time.Second / 2)
			j := Journal{PID: c.pid, Updated: time.Now().Add(-c.age)}
			assert.Equal(t, nil, j.Save(fsenv.OS{}, m.dir))
			time.Sleep(2 * time.Second)
			assert.Equal(t, c.fails, m.State().Problem != "", name)
		})
	}
}
