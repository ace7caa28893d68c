package store

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestOldBytes(t *testing.T) {
	at := func(dropped, bytes int64) Kept { return Kept{rev: dropped, dropped: dropped, bytes: bytes} }
	past := Kept{rev: 1, dropped: ofOtherStore, bytes: 70}
	for name, c := range map[string]struct {
		list []Kept
		want []int64
	}{
		"a new view is free":               {[]Kept{at(1000, 100)}, []int64{0}},
		"it pays for what is dropped":      {[]Kept{at(970, 100)}, []int64{30}},
		"but for no more than it has":      {[]Kept{at(0, 100), at(500, 100)}, []int64{100, 100}},
		"equal views share":                {[]Kept{at(0, 100), at(0, 100)}, []int64{50, 50}},
		"overlapping views share":          {[]Kept{at(940, 100), at(940, 60)}, []int64{30, 30}},
		"a tree from the journal is whole": {[]Kept{past, past, at(990, 100)}, []int64{35, 35, 10}},
	} {
		assert.Equal(t, c.want, oldBytes(c.list, 1000), name)
	}
}

// A view and a list of events pay for a value once the history has dropped it.
func TestKeptFollowsTheHistory(t *testing.T) {
	const size = 100_000
	s, err := New(Config{History: 1})
	assert.Equal(t, nil, err)
	w, err := s.Watch(MustCompileGlob("/a"), 0)
	assert.Equal(t, nil, err)
	write := func(times int) {
		for range times {
			m, err := EncodeSet("/a", make([]byte, size), Clobber)
			assert.Equal(t, nil, err)
			rev := s.View().Applied() + 1
			s.Apply([]Entry{{rev, m}}, rev, nil)
		}
	}
	write(1)
	events, err := w.Next(nil, 1)
	assert.Equal(t, nil, err)
	view, batch := []Kept{s.KeptByView(s.View())}, []Kept{w.KeptBy(events)}
	assert.Equal(t, []int64{0, 0}, append(s.OldBytes(view), s.OldBytes(batch)...))

	write(4)
	assert.Equal(t, int64(3), s.OldBytes(view)[0]/size)
	assert.Equal(t, int64(1), s.OldBytes(batch)[0]/size)
	assert.Equal(t, Kept{}, w.KeptBy([]Event{{Path: "/small"}}))
}
