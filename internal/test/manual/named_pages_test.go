package manual_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/doc"
)

// Images and single programs have the manual only inside doozer. So a message or a help text names
// a page by the command that prints it, and that page exists, with the heading if one is named.
// Alerts also name the file of the package.
func TestMessagesNamePagesByAddress(t *testing.T) {
	const address = "doozer help doc/"
	pageName := regexp.MustCompile(`(doozer help )?[\w:/.-]*doc/[\w/-]+\.md(#[\w-]+)?`)
	count := 0
	check := func(file, text string) {
		text = strings.ReplaceAll(text, "runbook_url: file:///usr/share/doc/doozer/doc/", address)
		for _, name := range pageName.FindAllString(text, -1) {
			count++
			path, isAddress := strings.CutPrefix(name, address)
			path, heading, _ := strings.Cut(path, "#")
			_, err := fs.Stat(doc.Pages, path)
			if err != nil || !isAddress {
				t.Errorf("%s names %s: name an existing page, as in \"%srecover.md\"", file, name, address)
			} else if heading != "" && !anchors(page(t, "doc/"+path))[heading] {
				t.Errorf("%s names %s: there is no such heading", file, name)
			}
		}
	}

	for _, file := range files(t, ".go") {
		if strings.HasSuffix(file, "_test.go") || strings.Contains(file, "internal/bench/") {
			continue // these run in a clone
		}
		if source := read(t, file); strings.Contains(source, ".md") {
			tree, err := parser.ParseFile(token.NewFileSet(), file, source, 0)
			assert.Equal(t, nil, err)
			for node := range ast.Preorder(tree) {
				if literal, ok := node.(*ast.BasicLit); ok {
					check(file, literal.Value)
				}
			}
		}
	}

	for _, pattern := range []string{
		"web/static/*.json", "web/static/*.html", "internal/release/etc/*", "internal/release/systemd/*",
		"doc/prometheus/alerts.yml",
	} {
		installed, err := filepath.Glob(filepath.Join(root, pattern))
		assert.Equal(t, nil, err)
		for _, file := range installed {
			check(file, read(t, file))
		}
	}
	assert.T(t, count >= 3, count)
}

func TestHelpHasPageOfGoClient(t *testing.T) {
	const path = "client/README.md"
	if _, copied, _ := strings.Cut(doc.Outside()[path], "\n"); copied != page(t, path) {
		t.Errorf("doc/go-client.txt differs from %s: run make pages", path)
	}
}
