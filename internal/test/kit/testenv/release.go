package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// LatestRelease is the commit of the latest release, the only one that tests build. The Makefile
// reads this line.
const LatestRelease = "cbf6511583bf67fd49ad08abe0793e513768db3e"

// NeedsRelease skips a test if this clone does not have the commit of a release.
func NeedsRelease(t *testing.T, commit string) {
	t.Helper()
	if out, err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		t.Logf("%v: %s", err, out)
		SkipWithout(t, fmt.Sprintf("a clone with the release %.10s", commit))
	}
}

// ReleaseSource returns a folder with the sources of a release, from the history in this clone. They
// stay in the user's cache, because Go compiles packages again if their path is new.
func ReleaseSource(commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	source := filepath.Join(cache, "doozer-releases", commit)

	// If another test process is faster, mv puts this copy into the folder of that process.
	extract := exec.Command("sh", "-ec", `
		[ -d "$2" ] && exit
		mkdir -p "${2%/*}"
		new=$(mktemp -d "$2.XXXXXX")
		git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$new"
		mv "$new" "$2"
		rm -rf "$2/${new##*/}"`, "sh", commit, source)
	if out, err := extract.CombinedOutput(); err != nil {
		return "", fmt.Errorf("the sources of the release %s: %w: %s", commit, err, out)
	}
	return source, nil
}
