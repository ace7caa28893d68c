package store

import (
	"runtime"
	"testing"

	"github.com/bmizerany/assert"
)

// Only their number limits the watches, so the memory of each glob needs a bound.
func TestMemoryOfTheLargestGlob(t *testing.T) {
	pattern := []byte("/*")
	for i := 0; len(pattern) < MaxPath; i++ {
		if c := byte(i); isNameByte(c) {
			pattern = append(pattern, c)
		}
	}
	var before, after runtime.MemStats
	globs := make([]Glob, 100)
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range globs {
		globs[i] = compileGlob(string(pattern))
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	each := (int(after.HeapAlloc) - int(before.HeapAlloc)) / len(globs)
	assert.T(t, each <= 150_000, each)
	runtime.KeepAlive(globs)
}
