package store

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
)

// A revision that is larger than the history stays until the journal has it, or until later changes
// fill the history.
func TestHoldKeepsOneLargeRevision(t *testing.T) {
	const limit, files = 10, 50
	for _, c := range []struct {
		name         string
		holds, saves bool
		later        int
		kept         bool
	}{
		{name: "no journal", later: 1},
		{name: "a journal that reads", holds: true, later: limit - 1, kept: true},
		{name: "a journal that has it", holds: true, saves: true, later: 1},
		{name: "a journal that hangs", holds: true, later: limit + 1},
	} {
		s, err := NewAt(Config{History: limit}, 100_000)
		assert.Equal(t, nil, err)
		apply := func(count int) int64 {
			var entries []Entry
			rev := s.View().Applied()
			for i := range count {
				m, err := EncodeSet(fmt.Sprint("/", i), nil, Clobber)
				assert.Equal(t, nil, err)
				rev++
				entries = append(entries, Entry{rev, m})
			}
			s.Apply(entries, rev, nil)
			return rev
		}
		saved := apply(1)
		if c.holds {
			s.Hold(saved)
		}
		if large := apply(files); c.saves {
			s.Hold(large)
		}
		for range c.later {
			apply(1)
		}

		_, err = s.Watch(MustCompileGlob("/**"), saved+1)
		assert.Equal(t, c.kept, !errors.Is(err, ErrTooLate), c.name)
		if most := limit + files; s.Sizes().Changes > most || c.saves && s.Sizes().Changes > limit {
			t.Errorf("%s: the history has %d changes", c.name, s.Sizes().Changes)
		}
	}
}
