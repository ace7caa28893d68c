package doc_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// maxWords is the size of the whole manual, with code and tables.
const maxWords = 30_000

// Readers have little time. So each page has a size, in hundreds of words, which it may exceed by a
// tenth.
func TestPagesAreShort(t *testing.T) {
	sizes := map[string]int{
		"README.md":                   5,
		"CHANGELOG.md":                3,
		"CONTRIBUTING.md":             2,
		"client/python/README.md":     5,
		"client/typescript/README.md": 5,
		"doc/when.md":                 6,
		"doc/try.md":                  4,
		"doc/production.md":           14,
		"doc/clusters.md":             17,
		"doc/kubernetes.md":           5,
		"doc/backup.md":               23,
		"doc/operations.md":           11,
		"doc/limits.md":               11,
		"doc/troubleshooting.md":      18,
		"doc/security.md":             24,
		"doc/examples/README.md":      12,
		"doc/data-model.md":           23,
		"doc/guarantees.md":           15,
		"doc/http.md":                 20,
		"doc/services.md":             9,
		"doc/etcd.md":                 16,
		"doc/moving.md":               4,
		"doc/proto.md":                27,
		"doc/design.md":               10,
		"doc/bench.md":                17,
		"doc/hacking.md":              11,
	}

	all := 0
	for path, hundreds := range sizes {
		words := len(strings.Fields(page(t, path)))
		all += words
		if words > 110*hundreds {
			t.Errorf("%s has %d words, and its size is %d: shorten it, or move a part to where it belongs",
				path, words, 100*hundreds)
		}
	}

	assert.T(t, all <= maxWords, "the manual has", all, "words, at most", maxWords)
	pages, err := filepath.Glob("*.md")
	assert.Equal(t, nil, err)
	for _, name := range pages {
		assert.T(t, sizes["doc/"+name] > 0, "doc/"+name, "has no size")
	}
}
