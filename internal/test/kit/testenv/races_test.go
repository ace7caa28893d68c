//go:build race

package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// aVerb is the environment variable that turns the test binary into a program.
const aVerb = "RACES_VERB"

func TestMain(m *testing.M) {
	switch os.Getenv(aVerb) {
	case "race":
		race()
		os.Exit(1)
	case "fail":
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func race() (n int) {
	done := make(chan struct{})
	go func() {
		n++
		close(done)
	}()
	n++
	<-done
	return n
}

// blind is a group of tests that run a program, and ignore its exit status.
type blind struct {
	verb   string
	status int
}

func (b blind) Run() int {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), aVerb+"="+b.verb)
	_ = cmd.Run()
	return b.status
}

func TestRaceFails(t *testing.T) {
	t.Setenv("GORACE", "")
	var stderr strings.Builder
	assert.Equal(t, 1, WithoutRaces{blind{"race", 0}}.runTests(&stderr))
	assert.T(t, strings.Contains(stderr.String(), "WARNING: DATA RACE"), stderr.String())
	assert.T(t, strings.HasSuffix(stderr.String(), "\nprograms with races: 1\n"), stderr.String())
}

func TestNoRace(t *testing.T) {
	for _, status := range []int{0, 3} {
		t.Setenv("GORACE", "")
		var stderr strings.Builder
		assert.Equal(t, status, WithoutRaces{blind{"fail", status}}.runTests(&stderr))
		assert.Equal(t, "", stderr.String())
	}
}

// Options that the user has set take precedence.
func TestOwnOptions(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("GORACE", "log_path="+filepath.Join(dir, "own"))
	var stderr strings.Builder
	assert.Equal(t, 0, WithoutRaces{blind{"race", 0}}.runTests(&stderr))
	assert.NotEqual(t, nil, reportRaces(&stderr, dir))
}
