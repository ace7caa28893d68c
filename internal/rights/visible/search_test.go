package visible

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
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

// After the end of its context, a search among hidden files continues for as long as its client waits.
func TestThrottledSearchOutlastsItsContext(t *testing.T) {
	w, all := newWatched(t, "/**", "u"), withFiles(t, 3*rights.SearchPart)
	w.setRules("read /d/*000")
	ctx, halfClose := context.WithCancel(t.Context())
	halfClose()
	search := store.Search{Glob: store.MustCompileGlob("/d/*")}
	v, found := New(ctx, all, w.who.User()).EndingIf(func() bool { return false }), 0
	v.Search(search, func(*store.File) bool { found++; return true })
	assert.T(t, !v.GaveUp() && found == 13, found)

	rightstest.Owe(t, w.who, time.Hour)
	asked := 0
	v = New(ctx, all, w.who.User()).EndingIf(func() bool { asked++; return asked > 3 })
	v.Search(search, func(*store.File) bool { return true })
	assert.T(t, v.GaveUp() && asked == 4, asked)
}

// A request that consists of many short searches ends when its client has left, although none of them sleeps.
func TestShortSearchesEndWithTheRequest(t *testing.T) {
	w, all := newWatched(t, "/**", "u"), withFiles(t, 100)
	w.setRules("read /d/*x")
	ctx, leave := context.WithCancel(t.Context())
	leave()
	plain := func() View { return New(ctx, all, w.who.User()) }
	for _, v := range []View{plain(), plain().EndingWith(ctx)} {
		for range rights.SearchPart/100 + 1 {
			v.Search(store.Search{Glob: store.MustCompileGlob("/d/*")}, nil)
		}
		assert.T(t, v.GaveUp())
	}
}
