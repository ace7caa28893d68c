package journal

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha/doozer/store"
)

const benchRecords = 200_000

// benchRecord returns a small change of one of the files.
func benchRecord(rev int64, files int64) *Record {
	value := []byte(fmt.Sprintf("%064d", rev))
	return &Record{Rev: rev, Time: rev, Changes: []*Change{{Path: fmt.Sprintf("/bench/%d", rev%files), Value: value}}}
}

func benchJournal(b *testing.B, files int64) (dir string) {
	b.Helper()
	dir = b.TempDir()
	j, err := Open(dir, Config{Log: quiet, Disk: Disk{hooks{}}})
	if err != nil {
		b.Fatal(err)
	}
	defer j.Close()

	if err := j.Begin("c", "i", 1); err != nil {
		b.Fatal(err)
	}
	if err := SaveSnapshot(SnapshotPath(dir, 1), &Head{Rev: 1}, filesOf(store.File{Path: "/x", Rev: 1})); err != nil {
		b.Fatal(err)
	}
	fill(b, j, files, 2)
	return dir
}

// fill appends benchRecords records, starting with a revision, in batches of 1,000.
func fill(b *testing.B, j *Journal, files, from int64) {
	for i := range int64(benchRecords) {
		if err := j.Append(benchRecord(from+i, files)); err != nil {
			b.Fatal(err)
		}
		if i%1000 == 999 {
			if err := j.Commit(); err != nil {
				b.Fatal(err)
			}
		}
	}
}

func perRecord(b *testing.B) {
	b.ReportMetric(float64(b.N)*benchRecords/b.Elapsed().Seconds(), "records/s")
}

// BenchmarkAppend measures appending without the disk.
func BenchmarkAppend(b *testing.B) {
	j, err := Open(b.TempDir(), Config{Log: quiet, Disk: Disk{hooks{}}})
	if err != nil {
		b.Fatal(err)
	}
	defer j.Close()

	if err := j.Begin("c", "i", 1); err != nil {
		b.Fatal(err)
	}
	from := int64(2)
	b.ReportAllocs()
	for b.Loop() {
		fill(b, j, 1000, from)
		from += benchRecords
	}
	perRecord(b)
}

// BenchmarkAt reads the tree of the last record.
func BenchmarkAt(b *testing.B) {
	for _, files := range []int64{1000, benchRecords} {
		b.Run(fmt.Sprint("files=", files), func(b *testing.B) {
			dir := benchJournal(b, files)
			b.ReportAllocs()
			for b.Loop() {
				a, err := Read(dir)
				if err != nil {
					b.Fatal(err)
				}
				if _, err := a.At(benchRecords+1, nil); err != nil {
					b.Fatal(err)
				}
			}
			perRecord(b)
		})
	}
}

// BenchmarkLoadLatest loads a tree of 100 MB, and builds a store from it as a node does. Half as
// many bytes of changes follow the snapshot.
func BenchmarkLoadLatest(b *testing.B) {
	const total = 100 << 20
	for _, size := range []int{64, 1024} {
		b.Run(fmt.Sprint("value=", size), func(b *testing.B) {
			dir := b.TempDir()
			files := total / (size + store.EntryWeight + len("/bench/000/0000000"))
			if err := saveLargeJournal(dir, files, size); err != nil {
				b.Fatal(err)
			}

			b.ReportAllocs()
			var loading time.Duration
			for b.Loop() {
				begun := time.Now()
				l, err := LoadLatest(dir)
				if err != nil {
					b.Fatal(err)
				}
				loading += time.Since(begun)
				if _, err := store.Restore(store.Config{}, l.Head.Rev, l.Head.Rev, l.Files()); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(loading.Seconds()*1000/float64(b.N), "load-ms/op")
		})
	}
}

// saveLargeJournal writes a snapshot with a number of files, and changes of half of its size.
func saveLargeJournal(dir string, files, size int) error {
	j, err := Open(dir, Config{Log: quiet, Disk: Disk{hooks{}}})
	if err != nil {
		return err
	}
	defer j.Close()

	rev := int64(files)
	if err := j.Begin("c", "i", rev); err != nil {
		return err
	}

	path := func(i int) string { return fmt.Sprintf("/bench/%03d/%07d", i*1000/files, i) }
	err = SaveSnapshot(SnapshotPath(dir, rev), &Head{Rev: rev}, func(yield func(store.File, error) bool) {
		for i := range files {
			if !yield(store.File{Path: path(i), Value: make([]byte, size), Rev: int64(i + 1)}, nil) {
				return
			}
		}
	})
	if err != nil {
		return err
	}

	j.Keep()
	for i := range files / 2 {
		c := &Change{Path: path(i * 7919 % files), Value: make([]byte, size)}
		if err := j.Append(&Record{Rev: rev + int64(i+1), Time: 1, Changes: []*Change{c}}); err != nil {
			return err
		}
		if i%1000 == 0 {
			if err := j.Commit(); err != nil {
				return err
			}
		}
	}
	return j.Commit()
}

// BenchmarkCommit makes one record at a time durable, as the journal of a quiet node does.
func BenchmarkCommit(b *testing.B) {
	j, err := Open(b.TempDir(), Config{Log: quiet, Ahead: true})
	if err != nil {
		b.Fatal(err)
	}
	defer j.Close()

	if err := j.Begin("c", "i", 1); err != nil {
		b.Fatal(err)
	}
	r := benchRecord(1, 1)
	b.ReportAllocs()
	for b.Loop() {
		r.Rev++
		if err := j.Append(r); err != nil {
			b.Fatal(err)
		}
		if err := j.Commit(); err != nil {
			b.Fatal(err)
		}
	}
}
