package store

import (
	"testing"

	"github.com/bmizerany/assert"
)

// A file belongs to a session that is alive, or that has ended but is not cleaned up yet.
func TestSessionFiles(t *testing.T) {
	var s SessionFiles
	assert.T(t, !s.Has("/lock/a", nil))
	for path, value := range map[string]string{
		"/ctl/sess/lives": "123", "/ctl/gone/ended": "", "/ctl/link/a/b": "lives", "/ctl/link/c": "ended",
		"/ctl/link/d": "nobody", "/ctl/link/f": "for 10m0s", "/e": "lives", "/ctl/name": "local",
	} {
		s.Note(path, []byte(value))
	}

	for path, value := range map[string]string{
		"/a/b":      "x",
		"/c":        "",
		"/f":        "x",
		"/lock/a":   "lives",
		"/lock/a/b": "ended",
	} {
		assert.T(t, s.Has(path, []byte(value)), path)
	}

	for path, value := range map[string]string{
		"/a":       "x",
		"/a/b/c":   "x",
		"/d":       "x",
		"/e":       "lives",
		"/lock/a":  "nobody",
		"/locks/a": "lives",
	} {
		assert.T(t, !s.Has(path, []byte(value)), path)
	}
}
