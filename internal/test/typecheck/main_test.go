package main

import (
	"fmt"
	"os"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestFindsCallThatOnlyLinuxHas(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Chdir(t.TempDir())
	for path, text := range map[string]string{
		"go.mod":    "module example.com/p\ngo 1.27",
		"p.go":      "package p",
		"p_test.go": "package p\nimport \"syscall\"\nfunc f() { syscall.Gettid() }",
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
	}
	assert.Equal(t, nil, checkPackages("linux", "."))
	require.Contains(t, fmt.Sprint(checkPackages("darwin", ".")), "undefined: syscall.Gettid")
}
