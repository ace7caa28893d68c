package child

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// TestMain runs the tests, or answers a question as doozer-backup does.
func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != AnswerCommand {
		os.Exit(m.Run())
	}
	if err := Answer(context.Background(), os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

var noon = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)

// timeOf returns the time of a revision in these tests: a minute each.
func timeOf(rev int64) time.Time { return noon.Add(time.Duration(rev) * time.Minute) }

type testJournal struct {
	*journal.Journal
	t   *testing.T
	dir string
}

// begin begins with a snapshot, as after a recovery that has lost revisions.
func (j *testJournal) begin(id string, rev int64, value string) {
	assert.Equal(j.t, nil, j.Begin("local", id, rev))
	h := &journal.Head{Cluster: "local", Id: id, Rev: rev, Time: timeOf(rev).UnixNano()}
	assert.Equal(j.t, nil,
		journal.SaveSnapshot(journal.SnapshotPath(j.dir, rev), h, func(yield func(store.File, error) bool) {
			for _, path := range []string{"/a/x", "/ab", "/b/y", "/ctl/name"} {
				if !yield(store.File{Path: path, Value: []byte(value), Rev: rev}, nil) {
					return
				}
			}
		}))
	j.Keep()
}

func (j *testJournal) set(rev int64) {
	c := &journal.Change{Path: "/a/x", Value: fmt.Append(nil, rev)}
	assert.Equal(j.t, nil, j.Append(&journal.Record{
		Rev:     rev,
		Time:    timeOf(rev).UnixNano(),
		Changes: []*journal.Change{c},
	}))
	assert.Equal(j.t, nil, j.Commit())
}

// newJournal returns the journal of a node. The changes after revision 20 and up to 40 are missing.
// The last revision is 50.
func newJournal(t *testing.T) *testJournal {
	dir := t.TempDir()
	own, err := journal.Open(dir, journal.Config{SegmentBytes: 100, Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	j := &testJournal{own, t, dir}
	t.Cleanup(func() { j.Close() })
	j.begin("ONE", 10, "first")
	for rev := int64(12); rev <= 20; rev += 2 {
		j.set(rev)
	}

	j.begin("TWO", 40, "second")
	for rev := int64(42); rev <= 50; rev += 2 {
		j.set(rev)
	}
	return j
}

// readerOf returns a reader whose children run the program that find returns.
func readerOf(dir string, find func() (string, error)) *PastReader {
	return NewPastReader(dir, Program{Find: find, Env: os.Environ(), ExitUsage: 64})
}

func TestRevAt(t *testing.T) {
	r := readerOf(newJournal(t).dir, os.Executable)
	for _, c := range []struct {
		at, kept, rev int64
		why           string
	}{
		{9, 100, 0, "the journal begins at 2026-10-01T12:10:00Z"},
		{10, 100, 10, ""},
		{11, 100, 10, ""},
		{18, 100, 18, ""},
		{20, 100, 0, "the journal lacks changes of that time"},
		{39, 100, 0, "the journal lacks changes of that time"},
		{40, 100, 40, ""},
		{43, 100, 42, ""},
		{50, 100, 0, "the journal ends before that time"},
		{50, 50, 50, ""}, // the node has what follows
		{60, 45, 50, ""},
	} {
		rev, err := r.RevAt(t.Context(), timeOf(c.at), c.kept)
		assert.Equal(t, c.rev, rev, c.at, c.kept, err)
		if c.why != "" {
			assert.Equal(t, c.why, err.(*past.JournalError).Error(), c.at)
		}
	}
}

// read returns the wanted files, and where their range ends.
func read(ctx context.Context, r *PastReader, w past.Wanted) (text string, err error) {
	last, err := r.Files(ctx, w, func(f store.File) bool {
		text += fmt.Sprintf("%s %s %d\n", f.Path, f.Value, f.Rev)
		return true
	})
	if last != "" {
		text += "up to " + last
	}
	return text, err
}

func TestFiles(t *testing.T) {
	j := newJournal(t)
	r := readerOf(j.dir, os.Executable)
	for _, c := range []struct {
		rev  int64
		area string
		most int64
		want string
	}{
		{10, "/a", math.MaxInt64, "/a/x first 10\n/ctl/name first 10\n"},
		{15, "/a", math.MaxInt64, "/a/x 14 14\n/ctl/name first 10\n"},
		{15, "/a*", math.MaxInt64, "/ab first 10\n/ctl/name first 10\n"},
		{15, "/a?", math.MaxInt64, "/ab first 10\n/ctl/name first 10\n"},
		{46, "/", math.MaxInt64, "/a/x 46 46\n/ab second 40\n/b/y second 40\n/ctl/name second 40\n"},
		{46, "/", 3 * store.EntryWeight, "/a/x 46 46\n/ab second 40\n/ctl/name second 40\nup to /ab"},
		{46, "/", 0, "/a/x 46 46\n/ctl/name second 40\nup to /a/x"},
		{46, "/b", 4 * store.EntryWeight, "/b/y second 40\n/ctl/name second 40\n"},
		{9, "/a", math.MaxInt64, "the journal begins at 2026-10-01T12:10:00Z"},
		{30, "/a", math.MaxInt64, "the journal lacks changes of that time"},
		{60, "/a", math.MaxInt64, "the journal lacks changes of that time"},
	} {
		got, err := read(t.Context(), r, past.Wanted{Rev: c.rev, Area: past.AreaOf(c.area), Most: c.most})
		if err != nil {
			got = err.Error()
		}
		assert.Equal(t, c.want, got, c.rev, c.area)
	}

	// The program that writes the journal ends and starts again.
	assert.Equal(t, nil, j.Close())
	again, err := journal.Open(j.dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	j.Journal = again
	j.set(52)
	got, err := read(t.Context(), r, past.Wanted{Rev: 52, Area: past.AreaOf("/a/x"), Most: math.MaxInt64})
	assert.Equal(t, "/a/x 52 52\n/ctl/name second 40\n", got, err)
}

// Parts are bounded, and together they are the tree of their revision, although files come and go
// while the journal is read, and the journal gets a snapshot between two parts.
func TestParts(t *testing.T) {
	j, rnd := newJournal(t), rand.New(rand.NewPCG(1, 2))
	const rev, most = 200, 8 * store.EntryWeight
	for next := int64(51); next <= rev+20; next++ {
		c := &journal.Change{Path: fmt.Sprintf("/d%s/%d", []string{"", "-x"}[rnd.IntN(2)], rnd.IntN(20))}
		if c.Del = rnd.IntN(4) == 0; !c.Del {
			c.Value = fmt.Append(nil, next)
		}
		assert.Equal(t, nil, j.Append(&journal.Record{Rev: next, Time: timeOf(next).UnixNano(), Changes: []*journal.Change{c}}))
	}
	assert.Equal(t, nil, j.Commit())
	a, err := journal.Disk{}.Read(j.dir)
	assert.Equal(t, nil, err)

	r, w := readerOf(j.dir, os.Executable), past.Wanted{Rev: rev, Area: past.AreaOf("/d*/*"), Most: most}
	got := make(map[string]store.File)
	for parts := int64(1); parts == 1 || w.After != ""; parts++ {
		before := len(got)
		w.After, err = r.Files(t.Context(), w, func(f store.File) bool {
			if _, twice := got[f.Path]; !ctl.Contains(f.Path) {
				assert.T(t, !twice, f.Path)
				got[f.Path] = f
			}
			return true
		})
		assert.Equal(t, nil, err)
		assert.T(t, int64(len(got)-before) <= most/store.EntryWeight, len(got)-before)

		between, err := a.At(min(50+30*parts, rev+10), nil)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(j.dir, between.Head.Rev), between.Head,
			between.Match(store.MustCompileGlob("/**"))))
	}

	want, err := a.SelectAt(rev, journal.Selection{Match: store.MustCompileGlob("/d*/*").Match}, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, want.Files, got)
}

// A node that knows no parts would take one for all files.
func TestOlderNodeGetsNoPart(t *testing.T) {
	r := readerOf(newJournal(t).dir, os.Executable)
	_, err := r.ask(t.Context(), question{Rev: 46, Area: "/", Most: 2 * store.EntryWeight})
	assert.T(t, err != nil && strings.Contains(err.Error(), "the node runs a release before 1.11.0"), err)
}

// A process shows its progress before it has the answer, and the node counts that.
func TestSignsOfProgress(t *testing.T) {
	var signs strings.Builder
	synctest.Test(t, func(t *testing.T) {
		progress := signProgress(t.Context(), bufio.NewWriter(&signs))
		for range 6 {
			time.Sleep(signEvery / 2)
			assert.Equal(t, nil, progress(1))
		}
	})
	assert.Equal(t, "   ", signs.String())

	const line = `{"rev":7}`
	r := readerOf(t.TempDir(), script(t, "echo '"+signs.String()+line+"'"))
	rev, err := r.RevAt(t.Context(), noon, 1)
	assert.Equal(t, int64(7), rev, err)
	assert.Equal(t, int64(signs.Len()+len(line)+1), r.Progress())
}

// script returns a function that finds a shell script in place of doozer-backup.
func script(t *testing.T, text string) func() (string, error) {
	path := filepath.Join(t.TempDir(), "doozer-backup")
	assert.Equal(t, nil, os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o700))
	return func() (string, error) { return path, nil }
}

// If the journal or its program cannot answer, the node gets an error that names the cause.
func TestNoAnswer(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		find func() (string, error)
		why  string
	}{
		{os.Executable, "the journal is empty"},
		{func() (string, error) { return "", os.ErrNotExist }, "the journal cannot be read: file does not exist"},
		{
			script(t, "echo usage >&2; exit 64"),
			"the journal cannot be read, because doozer-backup is of another release than the node",
		},
		{script(t, "echo doozer-backup: the disk is gone >&2; exit 1"), "the journal cannot be read: the disk is gone"},
		{script(t, `echo '{}'; echo nonsense`), "the journal cannot be read: not a file of a journal"},
	} {
		_, err := read(t.Context(), readerOf(dir, c.find), past.Wanted{Rev: 5, Area: past.AreaOf("/")})
		why, ok := err.(*past.JournalError)
		assert.T(t, ok && strings.HasPrefix(why.Why, c.why), c.why, err)
	}
}

// A disk that hangs holds up neither the node nor more than a few processes.
func TestDiskHangs(t *testing.T) {
	r := readerOf(t.TempDir(), script(t, "read question; read end"))
	ctx, cancel := context.WithCancel(t.Context())
	results := make(chan error)
	for range 10 {
		go func() {
			_, err := r.RevAt(ctx, noon, 1)
			results <- err
		}()
	}
	for deadline := time.Now().Add(time.Minute); len(r.running) < maxProcesses; time.Sleep(time.Millisecond) {
		assert.T(t, time.Now().Before(deadline), "too few processes run")
	}

	soon, stop := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer stop()
	_, err := r.RevAt(soon, noon, 1)
	assert.Equal(t, "the disk of the journal does not answer", err.Error())

	cancel()
	for range 10 {
		assert.Equal(t, context.Canceled, <-results)
	}
}

// On a busy machine, processes that have answered end late. Later questions wait for that.
func TestProcessesEndLate(t *testing.T) {
	const endsLate = `sleep 1 & echo '{"rev":7}'` // sleep keeps standard error open
	r := readerOf(t.TempDir(), script(t, endsLate))
	for range maxProcesses + 1 {
		rev, err := r.RevAt(t.Context(), noon, 1)
		assert.Equal(t, int64(7), rev, err)
	}
}

func TestLogOfJournal(t *testing.T) {
	r := readerOf(newJournal(t).dir, os.Executable)
	q := past.LogQuery{Path: "/a"}
	q.To = 60
	var revs []int64
	var gaps []past.LogGap
	for more := true; more; {
		part, err := r.Log(t.Context(), q)
		assert.Equal(t, nil, err)
		for _, c := range part.Changes {
			revs = append(revs, c.Rev)
		}
		more, q.To, gaps = part.More, part.After, append(gaps, part.Gaps...)
	}
	assert.Equal(t, []int64{50, 48, 46, 44, 42, 20, 18, 16, 14, 12}, revs)
	assert.Equal(t, []past.LogGap{{After: 50, UpTo: 60}, {After: 20, UpTo: 40}}, gaps)
	assert.Equal(t, int64(10), q.To)
}

func TestLogKeepsNewestRevisions(t *testing.T) {
	part := &past.LogPart{Changes: []proto.LogEntry{{Rev: 1}, {Rev: 1}, {Rev: 2}, {Rev: 3}, {Rev: 3}}}
	dropOldRevisions(part, past.LogBytes+1)
	assert.T(t, part.After == 1 && len(part.Changes) == 3, part)
	dropOldRevisions(part, 2*past.LogBytes)
	assert.T(t, part.After == 2 && len(part.Changes) == 2, part)
}
