package sessions

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// walkOwned returns the files of an owner, as a walk through all of them finds them.
func walkOwned(v store.View, glob, owner string) (found []ownedFile) {
	g, _ := store.CompileGlob(glob)
	v.Walk(g, func(path string, value []byte, rev int64) bool {
		if string(value) == owner {
			found = append(found, ownedFile{path, rev})
		}
		return true
	})
	slices.SortFunc(found, func(a, b ownedFile) int { return int(a.rev - b.rev) })
	return found
}

// The index has the same files as a walk, whatever has changed, also after changes that the history
// no longer has. Its memory depends on the number of files, and not on that of changes.
func TestOwnerIndex(t *testing.T) {
	for _, history := range []int{0, 20} {
		st, err := store.New(store.Config{History: history})
		assert.Equal(t, nil, err)
		l, r := &tree{st: st}, rand.New(rand.NewPCG(1, 1))
		x := ownerIndex{glob: "/ctl/link/**"}
		for i := range 20_000 {
			path := fmt.Sprint("/ctl/link/e/", r.IntN(50))
			switch r.IntN(8) {
			case 0:
				m, err := store.EncodeDel(path, store.Clobber)
				assert.Equal(t, nil, err)
				l.apply([][]byte{m})
			case 1:
				l.put(t, path, string(ctl.FormatLifetime(ctl.MinLifetime)))
			default:
				l.put(t, path, fmt.Sprint("s", r.IntN(10)))
			}

			if r.IntN(30) > 0 {
				continue
			}
			assert.Equal(t, nil, x.update(st))
			v, size := st.View(), 0
			for s := range 10 {
				owner := fmt.Sprint("s", s)
				files := x.filesOf(v, owner)
				size += len(files)
				files = slices.DeleteFunc(slices.Clone(files), func(f ownedFile) bool { return f.isOutdated(v) })
				assert.Equal(t, fmt.Sprint(walkOwned(v, x.glob, owner)), fmt.Sprint(files), i)
			}
			assert.T(t, size <= 2*50+maxOutdated+maxEnding, size)
		}
		x.close()
		assert.Equal(t, 0, st.Sizes().Watches)
	}
}
