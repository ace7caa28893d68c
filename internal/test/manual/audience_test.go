package manual_test

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/doc"
)

// currentPages returns the texts of the README and the manual, by their paths from the root.
func currentPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{"README.md": page(t, "README.md")}
	for path := range doc.Outside() {
		pages[path] = page(t, path)
	}
	assert.Equal(t, nil, fs.WalkDir(doc.Pages, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && doc.Moved()[name] == "" {
			pages["doc/"+name] = page(t, "doc/"+name)
		}
		return err
	}))
	return pages
}

// The design changes with the code, and uses its terms. So no task of a user may depend on it.
func TestUsersNeedNoDesign(t *testing.T) {
	for path, text := range currentPages(t) {
		if strings.HasPrefix(path, "doc/dev/") || path == "doc/hacking.md" {
			continue
		}
		link := "design.md"
		if path == "README.md" || path == "doc/README.md" {
			link += "#" // an index may list the whole page
		}
		for i, line := range strings.Split(text, "\n") {
			if strings.Contains(line, link) {
				t.Errorf("%s:%d sends users to the design, which is for contributors: "+
					"remove the link, and state here what a user has to know", path, i+1)
			}
		}
	}
}

var (
	// releaseNumber matches 1.2.3 and v1.2.3, but no part of an IP address, and no version of Go.
	releaseNumber = regexp.MustCompile(`(?:^|[^\w.])v?(\d+\.\d+\.\d+)(?:$|[^\d.]|\.(?:$|\D))`)

	// benchmarkCaption matches the build that a table was measured with.
	benchmarkCaption = regexp.MustCompile(`Doozer \S+(?: and \S+| \(commit \w+\))?, etcd `)
)

// namedRelease returns the first of the changelog's releases that a line names, or "".
func namedRelease(line, changelog string) string {
	for _, m := range releaseNumber.FindAllStringSubmatch(benchmarkCaption.ReplaceAllString(line, ""), -1) {
		if strings.Contains(changelog, "\n## "+m[1]+"\n") {
			return m[1]
		}
	}
	return ""
}

// A clause about an older release concerns few readers, and would stay in its page for good.
// Commands and their outputs may have a version.
func TestOnlyUpgradeNotesNameReleases(t *testing.T) {
	pages := currentPages(t)
	for path, text := range pages {
		if path == "CHANGELOG.md" || path == "doc/upgrade.md" {
			continue
		}
		for line := range strings.Lines(withoutCode(text)) {
			if release := namedRelease(line, pages["CHANGELOG.md"]); release != "" {
				t.Errorf("%s names release %s, but a page describes only the present product: "+
					"move that clause to doc/upgrade.md or CHANGELOG.md:\n%s", path, release, line)
			}
		}
	}
}

func TestNamedRelease(t *testing.T) {
	for line, want := range map[string]string{
		"nodes of 1.3.0 or older":             "1.3.0",
		"etcd 3.7.3 needs v1.3.0.":            "1.3.0",
		"Doozer v1.3.0, etcd 3.7.3, 2 cores.": "",
		"10.1.3.0, 1.3.0.9 and go1.3.0":       "",
	} {
		assert.Equal(t, want, namedRelease(line, "# Changelog\n\n## 1.3.0\n"), line)
	}
}
