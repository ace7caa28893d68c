package store

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// A series of deletions counts the entries of a directory a few times, and the last one removes the directory.
func TestDeletionsRarelyCountTheirDirectory(t *testing.T) {
	const files = 1000
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	old := s.now.Load()
	w := writer{tree: old.tree.beginEdit(), hist: old.hist, ids: s.ids, cfg: s.cfg}
	counts := 0
	for n, kind := range []byte{kindSet, kindDel} {
		for i := range files {
			for _, dir := range []string{"/a", "/b/c"} {
				assert.Equal(t, i > 0 || kind == kindDel, w.tree.newestVersion(dir).isDir(), dir, i)
				path, before := fmt.Sprint(dir, "/", i), w.counted
				assert.Equal(t, nil, w.applyOp(old.applied+1+int64(n), op{makeRecord(kind, path, nil, nil), path, Clobber}))
				if w.counted != before {
					counts++
				}
			}
		}
	}
	assert.T(t, !w.tree.newestVersion("/a").isDir() && !w.tree.newestVersion("/b").isDir())
	assert.T(t, counts < files/20, counts)
}

func TestCompareNamesAfterAnyCommonPrefix(t *testing.T) {
	ends := []string{"", "/", "/z", "-", "a", "a/b", "a-b", "abcdefghi/j", "abcdefghi-j"}
	for n := range 20 {
		for _, a := range ends {
			for _, b := range ends {
				a, b := strings.Repeat("x", n)+a, strings.Repeat("x", n)+b
				want := slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
				assert.Equal(t, want, max(-1, min(compareNames(a, b), 1)), a, b)
			}
		}
	}
}
