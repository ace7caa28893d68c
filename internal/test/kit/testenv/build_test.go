package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// Go's test cache keeps the result of a test that runs a program of another module, until a source
// file of that program changes.
func TestTrackSourcesInOtherModule(t *testing.T) {
	NeedsTool(t, "go")
	build, err := os.ReadFile("build.go")
	assert.Equal(t, nil, err)
	root := t.TempDir()
	seconds := int64(0)
	write := func(path, text string) {
		path = filepath.Join(root, path)
		assert.Equal(t, nil, os.MkdirAll(filepath.Dir(path), 0o700))
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
		seconds++
		old := time.Unix(seconds, 0) // the cache is never used if a file is too new
		assert.Equal(t, nil, os.Chtimes(path, old, old))
	}

	write("go.mod", "module example.com/outer\n\ngo 1.27\n")
	write("program/main.go", "package main\n\nfunc main() {}\n")
	write("inner/go.mod", "module example.com/outer/inner\n\ngo 1.27\n")
	write("inner/build.go", string(build))
	write("inner/program_test.go", `package testenv

import "testing"

func TestProgram(t *testing.T) { TrackSourcesIn(t, "..", "./program") }
`)

	cached := func() bool {
		cmd := exec.Command("go", "test", ".")
		cmd.Dir = filepath.Join(root, "inner")
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, string(out))
		return strings.Contains(string(out), "(cached)")
	}

	assert.Equal(t, false, cached())
	assert.Equal(t, true, cached())
	write("program/main.go", "package main\n\nfunc main() { println() }\n")
	assert.Equal(t, false, cached())
}
