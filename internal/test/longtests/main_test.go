package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

func TestArguments(t *testing.T) {
	t.Chdir(t.TempDir())
	for path, source := range map[string]string{
		"a/a_test.go": `
			func TestQuick(t *testing.T) { other.Run(t) }
			func TestSkipped(t *testing.T) { testenv.SkipIfShort(t) }
			func TestSerial(t *testing.T) { testenv.SkipIfRace(t) }
			func TestSeeds(t *testing.T) { modeltest.Run(t, 1, nil) }
			func TestByHelper(t *testing.T) { inVirtualTime(t, steps[0]) }
			func BenchmarkLarge(b *testing.B) { testing.Short() }`,
		"a/help_test.go": `
			var steps = []func(){func() { new(load).size() }}
			func (l *load) size() bool { return testing.Short() }`,
		"b/b_test.go": `func TestOnlyQuick(t *testing.T) {}`,
		"c/c_test.go": `
			func TestMain(m *testing.M) { testing.Short() }
			func TestTwice(t *testing.T) {}`,
	} {
		assert.Equal(t, nil, os.MkdirAll(filepath.Dir(path), 0o700))
		assert.Equal(t, nil, os.WriteFile(path, []byte("package p\n"+source), 0o600))
	}

	args, err := testArguments([]string{"a", "b", "c"}, shortMarks())
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"-run", "^(TestByHelper|TestSeeds|TestSkipped|TestTwice)$", "a", "c"}, args)
	_, err = testArguments([]string{"b"}, shortMarks())
	assert.NotEqual(t, nil, err)

	tagged := "//go:build linux && !race\n\npackage p\nfunc TestAllocs(t *testing.T) {}"
	assert.Equal(t, nil, os.WriteFile("b/allocs_test.go", []byte(tagged), 0o600))
	args, err = testArguments([]string{"a", "b", "c"}, raceMarks())
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"-run", "^(TestSerial|TestAllocs)$", "a", "b"}, args)
}

// Tests know of -short and -race only by the marks. A further one, outside of a test
// file, would keep the long tests that use it out of CI.
func TestAllWaysToAskAreKnown(t *testing.T) {
	grep := exec.Command("git", "grep", "-l", "-E", `[^"]testing\.Short|(SkipIfShort|\.SkipIfRace|\.RunsInThisBuild)\(`,
		"--", "*.go", ":!*_test.go")
	grep.Dir = "../../.."
	out, err := grep.Output()
	assert.Equal(t, nil, err)
	assert.Equal(t, "internal/test/kit/modeltest/modeltest.go\ninternal/test/kit/testenv/testenv.go\n", string(out),
		"add the function to shortMarks or raceMarks")
}
