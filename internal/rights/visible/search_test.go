package visible

import (
	"context"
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
	assert.Equal(t, rights.SearchPart-1, passed)
	assert.T(t, v.GaveUp())
}

func TestDeletionsEndWithTheRequest(t *testing.T) {
	s, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i := range int64(2 * rights.SearchPart) {
		set, _ := store.EncodeSet("/d/x", nil, store.Clobber)
		del, _ := store.EncodeDel("/d/x", store.Clobber)
		s.Apply([]store.Entry{{Seqn: 2*i + 1, Mutation: set}, {Seqn: 2*i + 2, Mutation: del}}, 2*i+2, nil)
	}
	ctx, leave := context.WithCancel(t.Context())
	leave()
	v, passed := New(ctx, s.View(), nil).EndingWith(ctx), 0
	for range v.Deletions(func(string) bool { return true }) {
		passed++
	}
	assert.T(t, passed < rights.SearchPart && v.GaveUp(), passed)
}

// A search among hidden files ends with its context, without a question about its client. The question
// may send the beginning of an answer, which the search would then have to complete.
func TestThrottledSearchAsksNothing(t *testing.T) {
	w := newWatched(t, "/**", "u")
	w.setRules("read /d/*x")
	ctx, leave := context.WithCancel(t.Context())
	leave()
	v := New(ctx, withFiles(t, 3*rights.SearchPart), w.who.User())
	v = v.EndingIf(func() bool { t.Error("the search has asked"); return false })
	v.Search(store.Search{Glob: store.MustCompileGlob("/d/*")}, nil)
	assert.T(t, v.GaveUp())
}
