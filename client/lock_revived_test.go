package client

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestWidenGlob(t *testing.T) {
	for dirs, want := range map[string]string{
		"/a/b /a/b": "/a/b", "/a/b /a/bc /a/b": "/a/**", "/a/b/c /a/b": "/a/**", "/a/b /a/b/c": "/a/**", "/a/b /a/c /d": "/**",
	} {
		glob := ""
		for dir := range strings.FieldsSeq(dirs) {
			glob = widenGlob(glob, dir)
		}
		assert.Equal(t, want, glob, dirs)
	}
}
