package sight

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// withFiles returns a view of files in /d, whose names are numbers with five digits.
func withFiles(t *testing.T, files int) store.View {
	s, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i := range int64(files) {
		m, err := store.EncodeSet(fmt.Sprintf("/d/%05d", i), nil, store.Clobber)
		assert.Equal(t, nil, err)
		s.Apply([]store.Entry{{Seqn: i + 1, Mutation: m}}, i+1, nil)
	}
	return s.View()
}

// An administrator's search ends soon after its client has left.
func TestSearchEndsWhenClientHasLeft(t *testing.T) {
	v, passed := New(t.Context(), withFiles(t, 3*rights.SearchPart), nil).EndingIf(func() bool { return true }), 0
	v.Search(store.Search{Glob: store.MustCompileGlob("/d/*x"), Pass: func() { passed++ }}, nil)
	assert.Equal(t, rights.SearchPart, passed)
	assert.T(t, v.GaveUp())
}
