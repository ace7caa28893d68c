package past_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// However little room a node has, the parts have each file that a user may read once, in order.
func TestPartsAreTheWhole(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 100, func(t *testing.T, seed uint64) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		n := pasttest.NewNode(t, 3)
		for _, path := range []string{"/d1/f1", "/d2/f1"} {
			n.Set(noon, ctl.Links+path, "session")
		}
		for range 40 {
			n.Commit(noon, rightstest.RandomSteps(rnd)...)
		}
		n.SetMaxBytes(1 + rnd.Int64N(2*n.Sizes().Bytes))
		user, err := rights.Parse("deploy", []byte("read /**\n"+rightstest.RandomRules(rnd)))
		assert.Equal(t, nil, err)

		r, rev := past.New(n.Store, n), 3+rnd.Int64N(35)
		all, err := n.All.At(rev)
		assert.Equal(t, nil, err)
		globs := append(rightstest.Globs(), "/**", "/ctl/**", "/ctl/*", ctl.Links+"/**", ctl.Links+"/d1/**")
		for _, glob := range shuffled(rnd, globs) {
			g, who := store.MustCompileGlob(glob), []*rights.User{nil, user}[rnd.IntN(2)]
			var want, got []string
			visible.New(t.Context(), all, who).Search(store.Search{Glob: g}, describeInto(&want))
			for p, err := range r.Parts(t.Context(), rev, glob) {
				assert.Equal(t, nil, err)
				p.Search(t.Context(), who, g, describeInto(&got))
			}
			assert.Equal(t, want, got, seed, glob)
		}
	})
}

func describeInto(files *[]string) func(*store.File) bool {
	return func(f *store.File) bool {
		*files = append(*files, fmt.Sprintf("%s %d %q", f.Path, f.Rev, f.Value))
		return true
	}
}

// If the journal drops the revision between two parts, the rest does not pass for missing.
func TestRevisionIsDroppedBetweenParts(t *testing.T) {
	n := pasttest.NewNode(t, 1)
	n.Set(noon, "/a/1", "")
	rev := n.Set(noon, "/a/2", "")
	for range 3 {
		n.Set(noon, "/other", "")
	}
	n.SetMaxBytes(1)

	var errs []error
	for _, err := range past.New(n.Store, n).Parts(t.Context(), rev, "/a") {
		errs, n.First = append(errs, err), rev+1
	}
	assert.T(t, len(errs) == 2 && errs[0] == nil && errors.Is(errs[1], store.ErrTooLate), errs)
}
