package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// packageVersion returns the version for dpkg and rpm, as nfpm derives it from a program's version.
func packageVersion(version string) string {
	return strings.Replace(strings.TrimPrefix(version, "v"), "-", "~", 1)
}

// assertNewer checks that a version counts as newer than another one, for both kinds of packages.
func assertNewer(t *testing.T, newer, older string) {
	t.Helper()
	newer, older = packageVersion(newer), packageVersion(older)
	if testenv.HasTool(t, "dpkg") {
		says(t, "dpkg", "--compare-versions", newer+"-1", "gt", older+"-1")
	}
	if !testenv.HasTool(t, "rpm") {
		return
	}
	order := says(t, "rpm", "--eval", `%{lua: print(rpm.vercmp("`+newer+`", "`+older+`"))}`)
	assert.Equal(t, "1", strings.TrimSpace(order), newer, older)
}

// git runs git in the current folder, without the settings of the user.
func git(t *testing.T, args ...string) {
	t.Helper()
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	says(t, "git", append([]string{"-c", "user.name=Test", "-c", "user.email=test@localhost"}, args...)...)
}

// numberFile is the one place for the number of a release, from the top of the repository.
const numberFile = "cmd/internal/version/VERSION"

// releaseNumber returns the content of numberFile, such as 1.2.3.
func releaseNumber(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../" + numberFile)
	assert.Equal(t, nil, err)
	return strings.TrimSpace(string(text))
}

// setNumber commits another numberFile to the repository in the current folder.
func setNumber(t *testing.T, number string) {
	t.Helper()
	assert.Equal(t, nil, os.MkdirAll(filepath.Dir(numberFile), 0o700))
	assert.Equal(t, nil, os.WriteFile(numberFile, []byte(number+"\n"), 0o600))
	git(t, "add", numberFile)
	git(t, "commit", "-q", "-m", "begin "+number)
}

// Packages of this source replace those of the builds e4814d0 and 98bc8ec3.
func TestVersionIsAboveEarlierBuilds(t *testing.T) {
	script, err := filepath.Abs("version.sh")
	assert.Equal(t, nil, err)
	t.Chdir("../..")
	now := strings.TrimSpace(says(t, script))
	assertNewer(t, now, "v0.0.0-20991231.e4814d0")
	assertNewer(t, now, "v0.0.0+1391.g98bc8ec3")
}

// A clone without the history knows its version only at a tag, and a copy without git never does.
func TestVersionWithoutHistory(t *testing.T) {
	script, err := filepath.Abs("version.sh")
	assert.Equal(t, nil, err)
	whole := t.TempDir()
	t.Chdir(whole)
	git(t, "init", "-q")
	setNumber(t, "1.2.3")
	git(t, "tag", "v1.2.3")
	setNumber(t, "1.3.0")
	newest := strings.TrimSpace(says(t, script))

	t.Chdir(t.TempDir())
	git(t, "clone", "-q", "--depth=1", "--branch=v1.2.3", "file://"+whole, ".")
	assert.Equal(t, "v1.2.3\n", says(t, script))

	t.Chdir(t.TempDir())
	git(t, "clone", "-q", "--depth=1", "file://"+whole, ".")
	shallow := strings.TrimSpace(says(t, script))
	assertNewer(t, shallow, "v1.2.3")
	assertNewer(t, newest, shallow)

	assert.Equal(t, nil, os.RemoveAll(".git"))
	assert.Equal(t, "v1.3.0-DEV+0\n", says(t, script))
}

// The version rises with each commit and each tag.
func TestVersionsRise(t *testing.T) {
	script, err := filepath.Abs("version.sh")
	assert.Equal(t, nil, err)
	t.Chdir(t.TempDir())
	git(t, "init", "-q")
	setNumber(t, "0.1.0")
	last := "v0.1.0-DEV+0.20261218.gabcdef0" // the version in a clone without the history
	for _, step := range []string{
		"commit", "commit", "commit", "v0.1.0-rc.1", "commit", "commit", "v0.1.0-rc.2", "commit", "v0.1.0-rc.10",
		"v0.1.0",
		// more than 9
		"commit", "commit", "commit", "commit", "commit", "commit", "commit", "commit", "commit", "commit",
		"0.1.1", "v0.1.1", "commit", "0.2.0", "commit", "v0.2.0-alpha", "commit", "v0.2.0-beta.1",
		"1.0.0", "v1.0.0", "commit", "1.0.9", "v1.0.9", "1.0.10", "v1.0.10", "commit",
	} {
		switch {
		case step == "commit":
			git(t, "commit", "-q", "--allow-empty", "-m", "a change")
		case step[0] == 'v':
			git(t, "tag", step)
		default:
			setNumber(t, step)
		}
		now := strings.TrimSpace(says(t, script))
		assertNewer(t, now, last)
		if step[0] == 'v' {
			assert.Equal(t, step, now)
		} else if step != "commit" {
			assert.T(t, strings.HasPrefix(now, "v"+step+"-DEV+"), now)
		}
		last = now
	}

	// A branch with corrections of an old release does not lower the version of the branch that it
	// is merged into.
	git(t, "checkout", "-q", "-b", "old", "v0.1.1")
	git(t, "commit", "-q", "--allow-empty", "-m", "a correction")
	git(t, "tag", "v0.1.2")
	git(t, "checkout", "-q", "-")
	git(t, "merge", "-q", "--no-edit", "old")
	assertNewer(t, strings.TrimSpace(says(t, script)), last)
}
