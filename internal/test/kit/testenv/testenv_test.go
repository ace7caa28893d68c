package testenv

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

// fakeTest records what happens to a test.
type fakeTest struct {
	testing.TB
	skipped, failed bool
}

func (*fakeTest) Helper()                 {}
func (*fakeTest) Name() string            { return "TestShells" }
func (f *fakeTest) Skip(...any)           { f.skipped = true }
func (f *fakeTest) Error(...any)          { f.failed = true }
func (f *fakeTest) Errorf(string, ...any) { f.failed = true }

func TestNeedsTool(t *testing.T) {
	for _, row := range []struct {
		noSkip, tool    string
		skipped, failed bool
		record          string
	}{
		{"", "go", false, false, ""},
		{"", "no-such-tool", true, false, "no-such-tool\tTestShells\n"},
		{"1", "go", false, false, ""},
		{"1", "no-such-tool", true, true, ""},
	} {
		path := filepath.Join(t.TempDir(), "skipped")
		t.Setenv(SkippedTests, path)
		t.Setenv(NoSkip, row.noSkip)
		f := new(fakeTest)
		NeedsTool(f, row.tool)
		assert.Equal(t, row.skipped, f.skipped, fmt.Sprint(row))
		assert.Equal(t, row.failed, f.failed, fmt.Sprint(row))
		record, _ := os.ReadFile(path) // there is no file if no test was skipped
		assert.Equal(t, row.record, string(record))
	}
}

func TestOldNodeJSCountsAsMissing(t *testing.T) {
	for version, want := range map[string]string{"v24.9.0": "Node.js 26 or newer", "v26.0.0": "", "v100.1.0": ""} {
		dir := t.TempDir()
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "node"), []byte("#!/bin/sh\necho "+version), 0o700))
		t.Setenv("PATH", dir)
		assert.Equal(t, want, findMissing("node"), version)
	}
}

// Tests on one machine add to the file in turn.
func TestSkipWithout(t *testing.T) {
	path := filepath.Join(t.TempDir(), "skipped")
	t.Setenv(SkippedTests, path)
	t.Setenv(NoSkip, "")
	for _, missing := range []string{"root", "a mount"} {
		f := new(fakeTest)
		SkipWithout(f, missing)
		assert.T(t, f.skipped && !f.failed, missing)
	}
	record, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	assert.Equal(t, "root\tTestShells\na mount\tTestShells\n", string(record))
}

// BuildPrograms builds programs that run, and returns the reason if one cannot be built.
func TestBuildPrograms(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, BuildPrograms(dir, "github.com/ha/doozer/internal/test/suite"))
	_, err := os.Stat(filepath.Join(dir, "suite"))
	assert.Equal(t, nil, err)
	assert.NotEqual(t, nil, BuildPrograms(dir, "github.com/ha/doozer/no/such/package"))
}
