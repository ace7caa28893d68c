package dist

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/bmizerany/assert"
)

// All files that a release names exist.
func TestFilesThatAreNamed(t *testing.T) {
	t.Chdir("../..")
	named := regexp.MustCompile(` (?:\./)?((?:cmd|doc)/[\w./*-]+|LICENSE|[A-Z]+\.md)`)
	for _, path := range []string{"cmd/dist/nfpm.yaml", "cmd/dist/etcd/nfpm.yaml"} {
		text, err := os.ReadFile(path)
		assert.Equal(t, nil, err)
		all := named.FindAllSubmatch(text, -1)
		assert.T(t, len(all) > 5, path, len(all))
		for _, m := range all {
			found, err := filepath.Glob(string(m[1]))
			assert.Equal(t, nil, err)
			if len(found) == 0 {
				t.Errorf("%s names %s, and there is no such file", path, m[1])
			}
		}
	}
}
