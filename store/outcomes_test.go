package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"strconv"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

type onceStore struct {
	*Store
	t *testing.T
}

func newOnceStore(t *testing.T, format int) onceStore {
	st, err := New(Config{})
	assert.Equal(t, nil, err)
	s := onceStore{st, t}
	assert.Equal(t, nil, s.next(s.setOf(ctl.ID, "first", Clobber)))
	assert.Equal(t, nil, s.next(s.setOf(ctl.Format, strconv.Itoa(format), Clobber)))
	return s
}

func (s onceStore) setOf(path, value string, rev int64) []byte {
	m, err := EncodeSet(path, []byte(value), rev)
	assert.Equal(s.t, nil, err)
	return m
}

func (s onceStore) next(mutation []byte) error {
	seqn := s.View().Applied() + 1
	return s.Apply([]Entry{{seqn, mutation}}, seqn, nil)[0]
}

func (s onceStore) newID(number int) *WriteID {
	id := new(WriteID)
	id.Stamp, _ = s.View().Stamp()
	binary.BigEndian.PutUint64(id.Key[:], uint64(number))
	return id
}

func (s onceStore) copyOfFiles() onceStore {
	v := s.View()
	st, err := Restore(Config{}, v.Applied(), v.Rev(), func(yield func(File) bool) {
		v.FilesWithFields(func(f *File) bool { return yield(*f) })
	})
	assert.Equal(s.t, nil, err)
	return onceStore{st, s.t}
}

func TestRepeatedWriteKeepsFirstOutcome(t *testing.T) {
	for _, c := range []struct {
		name string
		step Step
		want error
	}{
		{"success", Step{Kind: Set, Path: "/a", Rev: Clobber}, nil},
		{"no change", Step{Kind: Del, Path: "/a", Rev: Clobber}, nil},
		{"failure", Step{Kind: Check, Path: "/a", Rev: Clobber}, &StepError{0, ErrRevMismatch}},
	} {
		s := newOnceStore(t, IDsFormat)
		plain, err := EncodeTxn([]Step{c.step})
		assert.Equal(t, nil, err)
		id := s.newID(1)
		assert.Equal(t, nil, s.CheckID(id))
		assert.Equal(t, c.want, s.next(Identify(plain, id)), c.name)
		assert.Equal(t, nil, s.next(s.setOf("/a", "later", Clobber)))

		assert.Equal(t, ErrRepeated, s.CheckID(id), c.name)
		assert.Equal(t, ErrRepeated, s.next(Identify(plain, id)), c.name)
		assert.Equal(t, int64(4), s.View().st.hist.last, c.name)
		first, _ := s.Outcome(id.Key)
		assert.Equal(t, Outcome{3, c.want}, first, c.name)
	}
}

func TestStaleStampChangesNothing(t *testing.T) {
	for name, spoil := range map[string]func(onceStore, *WriteID) onceStore{
		"empty":  func(s onceStore, id *WriteID) onceStore { id.Stamp = DecodeStamp(nil); return s },
		"future": func(s onceStore, id *WriteID) onceStore { id.Stamp.Rev++; return s },
		"another cluster": func(s onceStore, _ *WriteID) onceStore {
			assert.Equal(t, nil, s.next(s.setOf(ctl.ID, "second", Clobber)))
			return s
		},
		"no table": func(s onceStore, id *WriteID) onceStore {
			assert.Equal(t, nil, s.next(Identify(EncodeNop(), id)))
			return s.copyOfFiles()
		},
	} {
		s := newOnceStore(t, IDsFormat)
		id := s.newID(1)
		s = spoil(s, id)
		last := s.View().st.hist.last
		assert.Equal(t, ErrStaleStamp, s.next(Identify(s.setOf("/a", "x", Clobber), id)), name)
		assert.Equal(t, last, s.View().st.hist.last, name)
		_, recorded := s.Outcome(id.Key)
		assert.Equal(t, false, recorded, name)
	}
}

func TestLaggingNodeProposesLaterStamp(t *testing.T) {
	s := newOnceStore(t, IDsFormat)
	id := s.newID(1)
	id.Stamp.Rev += 1000
	assert.Equal(t, nil, s.CheckID(id))
}

func TestFailedChecksOfNodeAreNotRecorded(t *testing.T) {
	for failing, want := range []error{nil, &StepError{0, ErrRevMismatch}, nil} {
		s := newOnceStore(t, IDsFormat)
		steps := []Step{{Kind: Check, Path: "/a"}, {Kind: Check, Path: "/b"}, {Kind: Check, Path: "/c"}}
		steps[failing].Rev = 1
		plain, err := EncodeTxn(steps)
		assert.Equal(t, nil, err)
		id := s.newID(1)
		id.FirstStep, id.EndStep = 1, 2
		assert.Equal(t, &StepError{failing, ErrRevMismatch}, s.next(Identify(plain, id)))
		first, recorded := s.Outcome(id.Key)
		assert.Equal(t, want != nil, recorded, failing)
		assert.Equal(t, want, first.Err)
	}
}

func TestIDsNeedTheirFormat(t *testing.T) {
	s := newOnceStore(t, IDsFormat-1)
	_, hasStamp := s.View().Stamp()
	assert.Equal(t, false, hasStamp)
	assert.Equal(t, ErrStaleStamp, s.CheckID(s.newID(1)))
	assert.Equal(t, ErrBadMutation, s.next(Identify(s.setOf("/a", "x", Clobber), s.newID(1))))

	// Nodes that have copied the tree at different times begin with the same table.
	other := s.copyOfFiles()
	assert.Equal(t, nil, other.RestoreOutcomes(s.View().EncodeOutcomes()))
	for _, node := range []onceStore{s, other} {
		assert.Equal(t, nil, node.next(s.setOf(ctl.Format, "4", Clobber)))
	}
	assert.Equal(t, s.View().EncodeOutcomes(), other.View().EncodeOutcomes())
}

func TestIDIsNoStep(t *testing.T) {
	s := newOnceStore(t, IDsFormat)
	m := Identify(s.setOf("/a", "x", Clobber), s.newID(1))
	assert.Equal(t, false, IsTxn(m))
	assert.Equal(t, 0, FormatOf(m))
	assert.T(t, EachFileUseIs(m, func(path string, changes bool) bool { return path == "/a" && changes }))
	assert.Equal(t, ErrBadMutation, s.next(Identify(m, s.newID(2))))
	assert.Equal(t, ErrBadMutation, s.next(m[:idLen]))
}

func TestFullTableForgetsOldestAndCopiesExactly(t *testing.T) {
	s := newOnceStore(t, IDsFormat)
	assert.Equal(t, outcomes{}, s.View().st.outcomes) // no memory so far
	const dropped = outcomesPerChunk + 7
	var entries []Entry
	for i := range maxOutcomes + dropped {
		id := s.newID(i + 1)
		id.Stamp.Rev += int64(i)
		entries = append(entries, Entry{id.Stamp.Rev + 1, Identify(EncodeNop(), id)})
	}
	s.Apply(entries[:10], entries[9].Seqn, nil)
	early := s.View()
	earlyTable := early.EncodeOutcomes()
	assert.Equal(t, nil, errors.Join(s.Apply(entries[10:], entries[len(entries)-1].Seqn, nil)...))
	assert.Equal(t, earlyTable, early.EncodeOutcomes())
	assert.T(t, early.st.outcomes.find(s.newID(maxOutcomes).Key) == nil)
	assert.Equal(t, maxOutcomes, len(s.View().st.outcomes.index.older))
	for i, e := range entries {
		if first, ok := s.Outcome(decodeID(e.Mutation).Key); ok != (i >= dropped) || ok && first.Rev != e.Seqn {
			t.Fatalf("write %d at %d has the outcome %v, %v", i, e.Seqn, first, ok)
		}
	}
	assert.Equal(t, maxOutcomes/outcomesPerChunk+1, len(s.View().st.outcomes.chunks))

	other := s.copyOfFiles()
	assert.Equal(t, nil, other.RestoreOutcomes(s.View().EncodeOutcomes()))
	oldestFresh := s.newID(-1)
	oldestFresh.Stamp.Rev = entries[dropped-1].Seqn
	for _, node := range []onceStore{s, other} {
		assert.Equal(t, ErrStaleStamp, node.next(entries[dropped-1].Mutation))
		assert.Equal(t, ErrRepeated, node.next(entries[dropped].Mutation))
		assert.Equal(t, nil, node.next(Identify(EncodeNop(), oldestFresh)))
		assert.Equal(t, ErrStaleStamp, node.next(entries[dropped].Mutation))
		assert.Equal(t, ErrRepeated, node.next(Identify(EncodeNop(), oldestFresh))) // though its stamp is stale now
	}
	assert.T(t, bytes.Equal(s.View().EncodeOutcomes(), other.View().EncodeOutcomes()))
}

func TestInvalidTableIsRefused(t *testing.T) {
	s := newOnceStore(t, IDsFormat)
	const key = "0123456789abcdef"
	assert.Equal(t, nil, s.copyOfFiles().RestoreOutcomes([]byte("\x00"+key+"\x02\x00")))
	for name, table := range map[string]string{
		"missing":         "",
		"future floor":    "\x03",
		"cut key":         "\x00" + key[:5],
		"no code":         "\x00" + key + "\x01",
		"future revision": "\x00" + key + "\x03\x00",
		"at the floor":    "\x01" + key + "\x00\x00",
		"repeated key":    "\x00" + key + "\x01\x00" + key + "\x01\x00",
	} {
		assert.T(t, errors.Is(s.copyOfFiles().RestoreOutcomes([]byte(table)), ErrBadSnapshot), name)
	}
}

// BenchmarkFullOutcomes adds rows to a full table, and reports its memory.
func BenchmarkFullOutcomes(b *testing.B) {
	var table outcomes
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	addRow := func() {
		var key WriteKey
		binary.BigEndian.PutUint64(key[:], uint64(table.next))
		if table.find(key) == nil {
			table.add(outcome{key: key, rev: table.next + 1})
		}
	}
	for range 20 * maxOutcomes {
		addRow()
	}
	for b.Loop() {
		addRow()
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/1e6, "MB")
	runtime.KeepAlive(&table)
}
