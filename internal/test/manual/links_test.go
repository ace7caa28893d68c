package manual_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/doc"
)

// Each link from a page to another file, or to a heading in it, has a target.
func TestLinks(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	count, headings := 0, make(map[string]map[string]bool)
	headingsOf := func(page string) map[string]bool {
		if headings[page] == nil {
			headings[page] = anchors(read(t, page))
		}
		return headings[page]
	}
	for _, from := range files(t, ".md") {
		for _, m := range link.FindAllStringSubmatch(withoutCode(read(t, from)), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			count++
			to, heading, _ := strings.Cut(m[1], "#")
			target := from
			if to != "" {
				target = filepath.Join(filepath.Dir(from), to)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %s: there is no such file", from, m[1])
			} else if heading != "" && strings.HasSuffix(target, ".md") && !headingsOf(target)[heading] {
				t.Errorf("%s: %s: there is no such heading", from, m[1])
			}
		}
	}
	assert.T(t, count > 50, count)
}

// A page has one name: the index lists it by its title, and each word of the file's name begins a
// word of that title.
func TestEachPageHasOneName(t *testing.T) {
	// Released programs and alerts name these files, so they keep their names under other titles.
	namedByPrograms := []string{"by-hand.md", "clients.md", "data-model.md", "security.md"}
	index := page(t, "doc/README.md")
	pages, err := fs.Glob(os.DirFS(filepath.Join(root, "doc")), "[a-z]*.md")
	assert.Equal(t, nil, err)
	assert.T(t, len(pages) > 20, pages)
	for _, name := range pages {
		if doc.Moved()[name] != "" {
			continue
		}
		title, _, _ := strings.Cut(strings.TrimPrefix(page(t, "doc/"+name), "# "), "\n")
		link := "[" + title + "](" + name + ")"
		if !strings.Contains(index, link) {
			t.Errorf("doc/README.md lacks the link %s", link)
		}
		if slices.Contains(namedByPrograms, name) {
			continue
		}
		for word := range strings.SplitSeq(strings.TrimSuffix(name, ".md"), "-") {
			if !strings.Contains(" "+strings.ToLower(title), " "+word) {
				t.Errorf("doc/%s has the title %q, without %q", name, title, word)
			}
		}
	}
}

// README.md has links to the index, and to the pages in other directories.
func TestEachPageIsFound(t *testing.T) {
	index := page(t, "README.md")
	for _, name := range []string{
		"CHANGELOG.md", "CONTRIBUTING.md", "LICENSE", "doc/README.md", "client/README.md", "doc/commands/README.md",
	} {
		if !strings.Contains(index, "]("+name+")") {
			t.Errorf("README.md does not lead to %s", name)
		}
	}
}

// withoutCode removes the lines of code blocks.
func withoutCode(text string) string {
	var lines []string
	fenced := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "```") {
			fenced = !fenced
		} else if !fenced && !strings.HasPrefix(line, "    ") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// anchors returns the anchors of a page's headings, as GitHub derives them.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	heading := regexp.MustCompile(`(?m)^#+ +(.*)$`)
	left := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for _, m := range heading.FindAllStringSubmatch(withoutCode(text), -1) {
		name := left.ReplaceAllString(strings.ToLower(m[1]), "")
		found[strings.ReplaceAll(name, " ", "-")] = true
	}
	return found
}
