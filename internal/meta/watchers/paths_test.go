package watchers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCover(t *testing.T) {
	numbered := func(format string, n int) (paths []string) {
		for i := range n {
			paths = append(paths, fmt.Sprintf(format, i))
		}
		return paths
	}
	for _, c := range []struct {
		paths, want []string
		isExact     bool
	}{
		{[]string{"/b", "/a/x", "/b"}, []string{"/a/x", "/b"}, true},
		{numbered("/a/%04d", 1000), numbered("/a/%04d", 1000), true},
		{append(numbered("/a/b/%d", 1000), "/c/d"), []string{"/a/b", "/c/d"}, false},
		{numbered("/a/%d/x", 1001), []string{"/a"}, false},
		{numbered("/%d", 1001), []string{"/"}, false},
		{numbered("/a/%d"+strings.Repeat("x", 4000), 600), []string{"/a"}, false},
	} {
		cover, isExact := Cover(c.paths)
		assert.Equal(t, c.want, cover)
		assert.Equal(t, c.isExact, isExact)
	}
}

func TestCommonPath(t *testing.T) {
	for paths, want := range map[string]string{"/a/x": "/a/x", "/a/x /a/xy": "/a", "/a/x/y /a/x": "/a/x", "/a /b": "/"} {
		assert.Equal(t, want, CommonPath(strings.Fields(paths)))
	}
}
