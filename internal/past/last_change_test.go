package past_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// The last change is the last one that the user may read, however short the history is.
func TestLastChange(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 300, func(t *testing.T, seed uint64) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		n := pasttest.NewNode(t, 1+rnd.IntN(12))
		rules := "read /**\n" + rightstest.RandomRules(rnd)
		who, err := rights.Parse("deploy", []byte(rules))
		assert.Equal(t, nil, err)

		changed := make(map[string]int64)
		for range 30 {
			steps, before := rightstest.RandomSteps(rnd), n.View()
			rev := n.Commit(noon, steps...)
			for _, s := range rightstest.Rules(rules).Visible(steps) {
				if _, was := before.Get(s.Path); s.Kind == store.Set || was > 0 {
					changed[s.Path] = rev
				}
			}
		}

		if seed%2 == 0 {
			n.SetMaxBytes(1) // each file is a part
		}
		r := past.New(n.Store, n)
		for _, path := range append(rightstest.Files(), "/d1", "/d2", "/d1/d1", "/none") {
			var want int64
			for file, rev := range changed {
				if strings.HasPrefix(file+"/", path+"/") {
					want = max(want, rev)
				}
			}
			got, err := r.LastChange(t.Context(), path, who)
			assert.T(t, want > 0 == (err == nil), seed, path, err)
			assert.Equal(t, want, got, seed, rules, path)
		}
	})
}

// If the deletion is unknown, an earlier change does not count as the last one.
func TestLastChangeIsMissing(t *testing.T) {
	for _, paths := range [][]string{{"/a/deleted", "/a/kept"}, {"/a/kept", "/a/deleted"}} {
		n := pasttest.NewNode(t, 1)
		for _, path := range paths {
			n.Set(noon, path, "")
		}
		n.Lacks = n.Commit(noon, store.Step{Kind: store.Del, Path: "/a/deleted", Rev: store.Clobber})
		for range 3 {
			n.Set(noon, "/other", "")
		}

		for _, journal := range []past.Journal{n, nil} {
			_, err := past.New(n.Store, journal).LastChange(t.Context(), "/a", nil)
			assert.T(t, errors.Is(err, store.ErrTooLate), paths, err)
		}
	}
}
