package manual_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// The command that moves a journal leaves the data directory itself in place, because that can be a
// mount point. A second run sends nothing, since the new node may already use its copy.
func TestMoveOfDataDirectory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the command is for Linux")
	}
	text, err := os.ReadFile("../../../doc/maintenance.md")
	assert.Equal(t, nil, err)
	found := regexp.MustCompile(`ssh OLD .*systemctl stop doozer-journal && (.*)'"`).FindSubmatch(text)
	assert.T(t, found != nil, "maintenance.md has no such command")

	lib := t.TempDir()
	dir := filepath.Join(lib, "doozer-journal")
	assert.Equal(t, nil, os.MkdirAll(dir+"/lost+found", 0o700))
	assert.Equal(t, nil, os.WriteFile(dir+"/id", nil, 0o600))
	script := "sync() { :; }; " + strings.ReplaceAll(string(found[1]), "/var/lib", lib) + " | tar -t"
	for _, want := range []string{"id\n", ""} {
		sent, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output()
		assert.Equal(t, want, string(sent), err)
		left, _ := filepath.Glob(dir + "/*")
		assert.Equal(t, []string{dir + "/discarded-moved", dir + "/lost+found"}, left)
	}
}
