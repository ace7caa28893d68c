package store

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
)

// TestPathAndBelow turns paths from files into directories and back. Live watches, watches of the past and the
// log have exactly the changes at or below their path, and IsMissingSince agrees with them.
func TestPathAndBelow(t *testing.T) {
	paths := []string{"/a", "/a/b", "/a/b/c", "/ab", "/a-b/c", "/a/bc", "/b"}
	type change struct {
		rev   int64
		path  string
		isDel bool
	}
	drain := func(w *Watch) (got []change) {
		defer w.Close()
		for {
			events, err := w.Next(nil, 100)
			assert.Equal(t, nil, err)
			if len(events) == 0 && w.Quiet() {
				return got
			}
			for _, ev := range events {
				got = append(got, change{ev.Seqn, ev.Path, ev.Del})
			}
		}
	}

	modeltest.Run(t, 20, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 1))
		st, err := New(Config{})
		assert.Equal(t, nil, err)
		live := make(map[string]*Watch)
		for _, path := range paths {
			for _, other := range []string{path, path + "**"} { // these have similar tokens
				w, err := st.Watch(MustCompileGlob(other), 0)
				assert.Equal(t, nil, err)
				defer w.Close()
			}
			live[path], err = st.Watch(MustCompileGlob(path).AndBelow(), 0)
			assert.Equal(t, nil, err)
		}

		var log []change
		exists := make(map[string]bool)
		for rev := int64(1); rev <= int64(10+r.IntN(1500)); rev++ {
			path := paths[r.IntN(len(paths))]
			step := Step{Kind: Set, Path: path, Rev: Clobber}
			if exists[path] && r.IntN(3) > 0 {
				step.Kind = Del
			}
			m, err := EncodeStep(&step)
			assert.Equal(t, nil, err)
			if st.Apply([]Entry{{Seqn: rev, Mutation: m}}, rev, nil)[0] == nil {
				exists[path], log = step.Kind == Set, append(log, change{rev, path, step.Kind == Del})
			}
		}

		v := st.View()
		for _, path := range paths {
			g := MustCompileGlob(path).AndBelow()
			var want, logged []change
			lastOwn := int64(0)
			for _, c := range log {
				if strings.HasPrefix(c.path+"/", path+"/") {
					want = append(want, c)
				}
				if c.path == path {
					lastOwn = c.rev
				}
			}
			past, err := st.Watch(g, 1)
			assert.Equal(t, nil, err)
			for _, ev := range slices.Backward(v.Log(g, Glob{}, MaxRev, 1<<20, 1<<20).Events) {
				logged = append(logged, change{ev.Seqn, ev.Path, ev.Del})
			}
			assert.Equal(t, want, drain(live[path]), path)
			assert.Equal(t, want, drain(past), path)
			assert.Equal(t, want, logged, path)

			for rev := int64(1); rev <= v.Applied(); rev++ {
				isMissing, known := v.IsMissingSince(path, rev)
				assert.T(t, known && isMissing == (!exists[path] && lastOwn <= rev), path, rev)
			}
		}
	})
}
