package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// released returns the doozerd of the latest release, built from the history in this clone. Its
// doozer-backup is next to it. The test is skipped if the clone does not have that commit.
func released(t *testing.T) (program string) {
	t.Helper()
	testenv.NeedsRelease(t, testenv.LatestRelease)
	program, err := buildRelease()
	assert.Equal(t, nil, err)
	return program
}

// buildRelease builds those programs once, in a folder next to this release's programs.
var buildRelease = sync.OnceValues(func() (program string, err error) {
	current, err := exec.LookPath("doozerd")
	if err != nil {
		return "", err
	}

	source, err := testenv.ReleaseSource(testenv.LatestRelease)
	if err != nil {
		return "", err
	}

	dir := filepath.Join(filepath.Dir(current), "released")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.Join(dir, "doozerd"), testenv.BuildProgramsIn(source, dir, "./cmd/doozerd", "./cmd/doozer-backup")
})

// buildWithReleasedClient builds a program with the Go client of the latest release. Unlike
// "go build", "go run" keeps the linked program in the cache.
func buildWithReleasedClient(t *testing.T, file string) (program string) {
	t.Helper()
	testenv.NeedsRelease(t, testenv.LatestRelease)
	source, err := testenv.ReleaseSource(testenv.LatestRelease)
	assert.Equal(t, nil, err)
	main, err := filepath.Abs(file)
	assert.Equal(t, nil, err)
	program = filepath.Join(t.TempDir(), "client")
	out, err := exec.Command("go", "-C", source, "run", "-exec", "cp", main, program).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	return program
}
