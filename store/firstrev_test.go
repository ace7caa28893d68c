package store

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestFirstRev(t *testing.T) {
	for at, want := range map[string]int64{
		"1970-01-01T00:00:00Z":        0,
		"2025-12-31T23:59:59Z":        0,
		"2026-01-01T00:00:00Z":        0,
		"2026-01-01T00:00:01.000002Z": 1_000_002,
		"2026-01-01T02:00:00+02:00":   0,
		"2029-03-01T00:00:00Z":        99_792_000_000_000,
		"2100-01-01T00:00:00Z":        2_335_219_200_000_000,
		"2169-01-01T00:00:00Z":        0,
		"9999-12-31T23:59:59Z":        0,
	} {
		now, err := time.Parse(time.RFC3339Nano, at)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, FirstRev(now), at)
	}
	assert.Equal(t, int64(0), FirstRev(time.Time{}))
}

// A store that begins at a high revision does not know the lower ones, which belong to an earlier
// cluster. A watch from revision 1 on, or from one that no cluster used, still gets all changes
// while they are kept.
func TestNewAt(t *testing.T) {
	const first = 1 << 44
	s, err := NewAt(Config{History: 8}, first)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(first), s.View().Applied())
	all, err := CompileGlob("/**")
	assert.Equal(t, nil, err)
	for _, old := range []int64{16_385, 16_391, first} {
		_, err = s.Watch(all, old)
		assert.T(t, errors.Is(err, ErrTooLate), old)
	}
	_, err = s.At(first - 1)
	assert.T(t, errors.Is(err, ErrTooLate))

	set := func(seqn int64) {
		m, err := EncodeSet("/a", nil, Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, s.Apply([]Entry{{seqn, m}}, seqn, nil))
	}
	set(first + 5)
	for _, from := range []int64{1, 16_384} {
		w, err := s.Watch(all, from)
		assert.Equal(t, nil, err)
		events, err := w.Next(nil, 10)
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(first+5), events[0].Seqn)
	}
	for i := range int64(100) {
		set(first + 6 + i)
	}
	_, err = s.Watch(all, 1)
	assert.T(t, errors.Is(err, ErrTooLate), err)
}
