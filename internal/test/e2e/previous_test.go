package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The commits of the earlier releases. Their nodes and those of this release can form one cluster.
// After each release, add its commit here and to releases, and change testenv.LatestRelease.
const (
	firstRelease  = "e4814d0e27cb593278e676c99f4f3ac3c4ca901d"
	secondRelease = "98bc8ec3a691593944940760558a87ff256b4a97" // the first with journals for members, and users
	release100    = "413245224e227abfc6880d9d595f58e50b2d0744"
	release110    = "d319c6ce362c76c0b9641f620708d8ac4485da37"
	release120    = "198929912f25ce897b35b7a2a5949d2ab755b525"
	release130    = "47c1ac86358fbc743702118142f27eb25019c273"
	release140    = "43ab01a81db799e8623bfb0a9a21f041b2de71a5"
	release150    = "9b232274d2ccff1fb776e569843884e3d5e00b52"
	release160    = "92cf512d5991a0e7b998845252f247269a48b36b"
	release170    = "9ae406413697c3f995dfde499bd4ee8f0ae136ac"
	release180    = "fdcf7369fb883b20b0b34b39b6d7508eaa80bc74"
	release190    = "395a9b8f8a6e83c94133959f23ffe85a5745b2b5"
)

var releases = []string{
	firstRelease, secondRelease, release100, release110, release120, release130, release140, release150, release160,
	release170, release180, release190,
}

// forReleasesFrom runs a test with the doozerd of a release, and with that of each later one.
func forReleasesFrom(t *testing.T, first string, test func(t *testing.T, old string)) {
	t.Parallel()
	for _, commit := range releases[slices.Index(releases, first):] {
		t.Run(commit[:8], func(t *testing.T) {
			t.Parallel()
			test(t, released(t, commit))
		})
	}
}

// previous returns the doozerd of the first release.
func previous(t *testing.T) (program string) {
	t.Helper()
	return released(t, firstRelease)
}

// released returns the doozerd of a release, built from the history in this clone. Its
// doozer-backup is next to it. The test is skipped if the clone does not have that commit. CI has
// the time to build only the first and the latest release.
func released(t *testing.T, commit string) (program string) {
	t.Helper()
	if commit != firstRelease && commit != releases[len(releases)-1] {
		testenv.SkipInCI(t)
	}
	testenv.NeedsRelease(t, commit)
	program, err := builds[commit]()
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// releasedOrLatest is released for a test that also works with later releases. CI runs it with the
// latest one.
func releasedOrLatest(t *testing.T, commit string) (program string) {
	t.Helper()
	if os.Getenv(testenv.ForCI) != "" {
		commit = releases[len(releases)-1]
	}
	return released(t, commit)
}

// builds build each release once, when a test needs it.
var builds = func() map[string]func() (program string, err error) {
	builds := make(map[string]func() (string, error))
	for _, commit := range releases {
		builds[commit] = sync.OnceValues(func() (string, error) { return buildRelease(commit) })
	}
	return builds
}()

// buildRelease builds that program in a folder next to this release's programs, named after the commit.
func buildRelease(commit string) (program string, err error) {
	beside, err := exec.LookPath("doozerd")
	if err != nil {
		return "", err
	}

	source, err := testenv.ReleaseSource(commit)
	if err != nil {
		return "", err
	}

	dir := filepath.Join(filepath.Dir(beside), commit)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.Join(dir, "doozerd"), testenv.BuildProgramsIn(source, dir, "./cmd/doozerd", "./cmd/doozer-backup")
}
