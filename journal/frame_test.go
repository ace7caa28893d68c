package journal

import (
	"bytes"
	"io"
	"math"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// A damaged record with a value full of frame headers must not slow down the search for the next
// frame.
func TestSlowResync(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 1 << 30})
	mark := []byte("dzjr\x00\xff\xff\xff")
	v := bytes.Repeat(mark, 1<<20/len(mark)/16) // 64 KiB only
	j.Append(&Record{Rev: 101, Time: 1, Changes: []*Change{{Path: "/a", Value: v}}})
	for i := int64(102); i < 102+20; i++ {
		j.Append(&Record{Rev: i, Time: 1, Changes: []*Change{{Path: "/a", Value: make([]byte, 1<<20)}}})
	}

	if err := j.Commit(); err != nil {
		t.Fatal(err)
	}
	path := j.path
	j.Close()
	b := mustRead(t, path)
	b[60] ^= 1
	mustWrite(t, path, b)
	begun := processorTime(t)
	a, _ := Read(dir)

	for range a.Records(0, math.MaxInt64) {
	}
	took := processorTime(t) - begun
	t.Logf("64 KiB of marks: %v; so 1 MiB: %v", took, took*16)
	if took > 2*time.Second {
		t.Error("too slow")
	}
}

// processorTime returns the processor time of this process. Other programs hardly change how much a
// function needs.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	assert.Equal(t, nil, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// A frame inside a value is not mistaken for the next frame after damage.
func TestFrameInValue(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 4, 1)
	inner := mustRead(t, j.path)
	r := record(revision(4))
	r.Changes[0].Value, r.Changes[0].Del = bytes.Repeat(inner, 3), false
	assert.Equal(t, nil, j.Append(r))
	assert.Equal(t, nil, j.Commit())
	start := int64(len(inner))
	put(t, j, 5, 8, 1)
	assert.Equal(t, nil, j.Close())
	b := mustRead(t, j.path)
	b[start] ^= 1
	mustWrite(t, j.path, b)
	revs, damage, gaps := contents(t, dir)
	assert.Equal(t, append(revisions(3), revision(5), revision(6), revision(7)), revs)
	assert.Equal(t, 1, len(damage))
	assert.Equal(t, start, damage[0].Offset)
	assert.Equal(t, []*Gap{{After: revision(3), UpTo: revision(4)}}, gaps)
}

// Any bytes can be read to the end without a panic.
func FuzzScan(f *testing.F) {
	dir := f.TempDir()
	var seg []byte
	seg = appendFrame(seg, place{seq: 1}, kindHead, &Head{Version: 1, Cluster: "c", Rev: begin, Gap: true})
	for i := 1; i < 4; i++ {
		r := record(revision(i))
		r.Step = 3
		seg = appendFrame(seg, place{1, int64(len(seg))}, kindRecord, r)
	}

	f.Add(seg)
	f.Add(seg[:len(seg)-3])
	f.Add(append([]byte("dzjr\x00\xff\xff\xff"), seg...))
	var whole bytes.Buffer
	if err := WriteSnapshot(&whole, &Head{Cluster: "c", Rev: begin},
		filesOf(store.File{Path: "/a", Rev: 1}, store.File{Path: "/b", Rev: 2})); err != nil {
		f.Fatal(err)
	}

	f.Add(whole.Bytes())
	f.Add(whole.Bytes()[:whole.Len()-4])
	path := filepath.Join(dir, "00000001-0000000000000100.seg")
	snap := filepath.Join(dir, "0000000000000100.snap")
	f.Fuzz(func(t *testing.T, b []byte) {
		mustWrite(t, path, b)
		mustWrite(t, snap, b)
		a, err := Read(dir)
		assert.Equal(t, nil, err)
		var read int64
		reader, err := a.Segments[0].openReader(nil)
		assert.Equal(t, nil, err)
		defer reader.close()
		for r, err := reader.nextRecord(); err != io.EOF; r, err = reader.nextRecord() {
			switch d := err.(type) {
			case nil:
				read += headerLen + int64(r.SizeVT())
			case *Damage:
				read += d.Len
			default:
				t.Fatal(err)
			}
		}

		assert.T(t, read <= int64(len(b)))
		last := int64(-1)
		for r, err := range a.Records(0, math.MaxInt64) {
			if err == nil {
				assert.T(t, r.Rev > last)
				last = r.Rev
			}
		}

		for _, err := range a.Verify(nil) {
			assert.Equal(t, nil, err)
		}
		spans, err := a.Spans(nil)
		assert.Equal(t, nil, err)
		_, err = a.At(begin, nil)
		assert.Equal(t, len(spans) > 0 && spans[0].First <= begin, err == nil)
		if j, err := Open(dir, Config{Log: quiet}); err == nil {
			assert.Equal(t, nil, j.Close())
		}
	})
}
