package child

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// writeIdleJournal writes one change of /config/db, and then only reports of nodes, up to revision
// last. It returns the folder. If snapshotEvery is positive, a snapshot and a new segment follow
// each such number of revisions. The revisions in deletedAt delete the file instead.
func writeIdleJournal(tb testing.TB, last, snapshotEvery int64, report []byte, deletedAt ...int64) string {
	check := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	dir := tb.TempDir()
	j, err := journal.Open(dir, journal.Config{SegmentBytes: 16 << 20, Log: slog.New(slog.DiscardHandler)})
	check(err)
	check(j.Begin("c", "i", 1))
	head := &journal.Head{Cluster: "c", Id: "i", Rev: 1}
	check(journal.SaveSnapshot(journal.SnapshotPath(dir, 1), head, func(func(store.File, error) bool) {}))
	j.Keep()

	fields := (&origin.Origin{Time: noon}).AppendFields(nil)
	c := &journal.Change{Path: "/config/db", Value: []byte("first"), Fields: fields}
	for rev := int64(2); rev <= last; rev++ {
		if slices.Contains(deletedAt, rev) {
			c = &journal.Change{Path: "/config/db", Del: true, Fields: fields}
		}
		check(j.Append(&journal.Record{Rev: rev, Changes: []*journal.Change{c}}))
		if rev%(last/100+1) == 0 || rev == last {
			check(j.Commit())
		}
		if snapshotEvery > 0 && rev%snapshotEvery == 0 {
			check(j.Commit())
			j.Rotate()
			a, err := journal.Read(dir)
			check(err)
			head, files, err := a.StreamAt(rev, nil)
			check(err)
			check(journal.SaveSnapshot(journal.SnapshotPath(dir, rev), head, files))
		}
		c = &journal.Change{Path: ctl.NodeFile(fmt.Sprintf("%016d", rev%3), ctl.Applied), Value: report, Fields: fields}
	}
	check(j.Close())
	return dir
}

// A long search answers in parts, even if it has found nothing so far.
func TestLogOfIdleJournalComesInParts(t *testing.T) {
	if testing.Short() {
		t.Skip("it writes 50 MB")
	}
	const last = 50
	r := readerOf(writeIdleJournal(t, last, 0, make([]byte, 1<<20)), os.Executable)
	q := past.LogQuery{Path: "/config/db", LogFilter: proto.LogFilter{To: last, Detail: 3}}
	part, err := r.Log(t.Context(), q)
	assert.Equal(t, nil, err)
	assert.T(t, part.More && len(part.Changes) == 0, part)

	q.To = part.After
	part, err = r.Log(t.Context(), q)
	assert.Equal(t, nil, err)
	assert.T(t, !part.More && len(part.Changes) == 1, part)
	assert.Equal(t, "/config/db fir", fmt.Sprintf("%s %s", part.Changes[0].Path, part.Changes[0].Detail.Value))
}

// A search does not open the segments in which, as the snapshots say, clients have left its path
// alone. Otherwise it would report the loss of one.
func TestSearchSkipsUntouchedSegments(t *testing.T) {
	const last = 45
	dir := writeIdleJournal(t, last, 10, nil)
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Remove(a.Segments[2].Path))

	r := readerOf(dir, os.Executable)
	for path, changes := range map[string]int{"/config/db": 1, "/config/*": 1, "/none": 0, "/": 1} {
		filter := proto.LogFilter{To: last, Clients: path == "/"}
		part, err := r.Log(t.Context(), past.LogQuery{Path: path, LogFilter: filter})
		assert.Equal(t, nil, err, path)
		assert.Equal(t, changes, len(part.Changes), path)
		assert.T(t, part.Gaps == nil && !part.More && part.Begins.Equal(noon), path, part)
	}
	for path, want := range map[string]int64{"/config": 2, "/none": 0} {
		rev, err := r.LastChange(t.Context(), past.AreaOf(path), 0, last)
		assert.Equal(t, nil, err, path)
		assert.Equal(t, want, rev, path)
	}

	// The snapshots say nothing about the reports.
	for _, path := range []string{"/", "/c*/node/**", ctl.Nodes} {
		part, err := r.Log(t.Context(), past.LogQuery{Path: path, LogFilter: proto.LogFilter{To: 40}})
		assert.Equal(t, nil, err, path)
		assert.Equal(t, 10, len(part.Changes), path)
	}
}

// The only change of a client between two snapshots is a deletion.
func TestSearchFindsLoneDeletion(t *testing.T) {
	const last, deleted int64 = 45, 25
	r := readerOf(writeIdleJournal(t, last, 10, nil, deleted), os.Executable)
	for _, path := range []string{"/config/db", "/config/d?", "/c?nfig/*"} {
		part, err := r.Log(t.Context(), past.LogQuery{Path: path, LogFilter: proto.LogFilter{To: last}})
		assert.Equal(t, nil, err, path)
		assert.Equal(t, 1, len(part.Changes), path)
		assert.Equal(t, deleted, part.Changes[0].Rev, path)
	}
	rev, err := r.LastChange(t.Context(), past.AreaOf("/config"), 0, last)
	assert.Equal(t, []any{deleted, nil}, []any{rev, err})
}

// BenchmarkLogOfIdleWeek reads a file's history from a week of three idle nodes.
func BenchmarkLogOfIdleWeek(b *testing.B) {
	const last = 6 * 7 * 24 * 3600
	r := readerOf(writeIdleJournal(b, last, 150_000, make([]byte, 40)), os.Executable)
	var slowest time.Duration
	for b.Loop() {
		q := past.LogQuery{Path: "/config/db", LogFilter: proto.LogFilter{To: last}}
		for more := true; more; {
			began := time.Now()
			part, err := r.Log(b.Context(), q)
			if err != nil {
				b.Fatal(err)
			}
			q.To, more, slowest = part.After, part.More, max(slowest, time.Since(began))
		}
	}
	b.ReportMetric(slowest.Seconds(), "s/slowest-part")
}
