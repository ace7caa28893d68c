package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// These tests compile nothing. They cover the parts of "make release" that other changes can break.

// readText returns a file, whose path begins at the top of the repository.
func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + path)
	assert.Equal(t, nil, err)
	return string(text)
}

// Files that cannot refer to numberFile have its number.
func TestNumberIsTheSameEverywhere(t *testing.T) {
	number := releaseNumber(t)
	for _, c := range []struct{ path, pattern, cure string }{
		{"client/python/pyproject.toml", `(?m)^version = "(.*)"$`, "run make version"},
		{"client/typescript/package.json", `(?m)^  "version": "(.*)",$`, "run make version"},
		{"doc/kubernetes/chart/Chart.yaml", `(?m)^version: "(.*)"$`, "run make version"},
		{"CHANGELOG.md", `(?m)^## (\d.*)$`, "add an entry at the top"},
		{"internal/release/notes/v" + number + ".md", `^Doozer (\S+)`, "begin the text with the number"},
	} {
		m := regexp.MustCompile(c.pattern).FindStringSubmatch(readText(t, c.path))
		if m == nil || m[1] != number {
			t.Errorf("%s has the version %q, and %s has %s: %s", c.path, m, numberFile, number, c.cure)
		}
	}
}

// The copy of the changelog leaves out what is unreleased, so only a release has to renew it.
func TestHelpHasChangelogOfReleases(t *testing.T) {
	releases := regexp.MustCompile(`(?ms)^## \d.*`)
	if releases.FindString(readText(t, "doc/changelog.txt")) != releases.FindString(readText(t, "CHANGELOG.md")) {
		t.Error("doc/changelog.txt differs from the releases in CHANGELOG.md: run make pages")
	}
}

// archivedFiles returns the files that archives have next to the programs.
func archivedFiles(t *testing.T) map[string]bool {
	t.Helper()
	patterns := regexp.MustCompile(`(?m)^[^#\n].*$`).FindAllString(readText(t, "internal/release/archive.txt"), -1)
	listFiles := func(patterns ...string) []string {
		return strings.Fields(says(t, "git", append([]string{"-C", "../..", "ls-files", "--"}, patterns...)...))
	}

	for _, pattern := range patterns {
		assert.T(t, len(listFiles(strings.TrimPrefix(pattern, ":!"))) > 0, "archive.txt names no file with", pattern)
	}

	files := map[string]bool{}
	for _, path := range listFiles(patterns...) {
		files[path] = true
	}
	return files
}

// The manual in an archive is complete: each link leads to a file of the archive.
func TestArchiveHasWhatItsPagesLink(t *testing.T) {
	files := archivedFiles(t)
	link := regexp.MustCompile(`\]\(([^)\s#:]+)[#)]`)
	links := 0
	for page := range files {
		if filepath.Ext(page) != ".md" {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(readText(t, page), -1) {
			links++
			if target := filepath.Join(filepath.Dir(page), m[1]); !files[target] {
				t.Errorf("%s links to %s: add that to internal/release/archive.txt", page, target)
			}
		}
	}
	assert.T(t, files["README.md"] && links > 100, links)
}

// Pages that are shown outside of the repository link to the files of the release's tag.
func TestAbsoluteLinks(t *testing.T) {
	t.Chdir("../..")
	const at = "https://github.com/ha/doozer/blob/v1.2.3/"
	link := regexp.MustCompile(`\]\(([^)#]+)`)
	pages, err := filepath.Glob("internal/release/notes/*.md")
	assert.Equal(t, nil, err)
	for _, page := range append(pages, "client/python/README.md", "client/typescript/README.md") {
		links := link.FindAllStringSubmatch(says(t, "internal/release/links.sh", "v1.2.3", page), -1)
		assert.T(t, len(links) > 0, page)
		for _, m := range links {
			assert.T(t, strings.HasPrefix(m[1], "https://") && strings.Count(m[1], "://") == 1, page, m[1])
			if path, ours := strings.CutPrefix(m[1], at); ours {
				_, err := os.Stat(path)
				assert.Equal(t, nil, err, page)
			}
		}
	}
}

// The scripts refuse what would give a wrong release, before they change anything.
func TestWrongReleasesAreRefused(t *testing.T) {
	scripts, err := filepath.Abs(".")
	assert.Equal(t, nil, err)
	t.Chdir(t.TempDir())
	t.Setenv("GO", "go")
	git(t, "init", "-q")
	setNumber(t, "1.2.3")
	assertRefused := func(why, script string, args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), filepath.Join(scripts, script), args...).CombinedOutput()
		assert.T(t, err != nil && strings.Contains(string(out), why), err, string(out))
	}

	assertRefused("VERSION has 1.2.3", "tag.sh", "v1.2.4")
	assertRefused("VERSION has 1.2.3", "tag.sh", "1.2.3")
	assertRefused("linux/z80 is not a system", "release.sh", "v1.2.3", "linux/z80")
	assertRefused("write internal/release/notes/v1.2.3.md", "release.sh", "v1.2.3", "linux/amd64")
	assert.Equal(t, nil, os.WriteFile("forgotten.go", nil, 0o600))
	assertRefused(`"git status" shows changes`, "release.sh", "v1.2.3", "linux/amd64")
	assertRefused(`"git status" shows changes`, "tag.sh")
	assert.Equal(t, "", says(t, "git", "tag"))
}
