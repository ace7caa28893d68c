package store

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"
)

func TestViewKeepsStatesBeforeItsDeletions(t *testing.T) {
	s, err := New(Config{History: 10})
	assert.Equal(t, nil, err)
	rev := int64(0)
	createAndDelete := func(files int) {
		for i := range files {
			path := fmt.Sprint("/dir/", i)
			for _, step := range []Step{{Kind: Set, Value: []byte(path)}, {Kind: Del}} {
				step.Path, step.Rev = path, Clobber
				mutation, err := EncodeStep(&step)
				assert.Equal(t, nil, err)
				rev++
				s.Apply([]Entry{{Seqn: rev, Mutation: mutation}}, rev, nil)
			}
		}
	}
	createAndDelete(3)
	v := s.View()
	createAndDelete(100)

	var values []string
	for ev := range v.Deletions() {
		before, ok := v.Before(ev.Seqn)
		assert.T(t, ok, "the view lacks the state before", ev.Seqn)
		value, _ := before.Get(ev.Path)
		values = append(values, string(value))
	}
	assert.Equal(t, []string{"/dir/2", "/dir/1", "/dir/0"}, values)

	_, hasFuture := v.Before(v.Applied() + 2)
	_, hasDropped := s.View().Before(v.Applied())
	assert.Equal(t, []bool{false, false}, []bool{hasFuture, hasDropped})
}
