// Package manual_test compares the pages with the programs: everything that exists must be explained,
// and everything that is explained must exist.
package manual_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

const root = "../../.."

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	return string(text)
}

// page returns the text of a page, given its path from the repository's root.
func page(t *testing.T, path string) string {
	t.Helper()
	return read(t, filepath.Join(root, path))
}

// fromRoot shortens a path from files to the path from the repository's root.
func fromRoot(path string) string { return strings.TrimPrefix(path, root+"/") }

// files returns the paths of all files with an ending, except in hidden directories and node_modules.
func files(t *testing.T, ending string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && path != root && (strings.HasPrefix(e.Name(), ".") || e.Name() == "node_modules"):
			return filepath.SkipDir
		case strings.HasSuffix(path, ending):
			paths = append(paths, path)
		}
		return nil
	})
	assert.Equal(t, nil, err)
	return paths
}

// sources returns the parsed files of the programs, without tests and generated files.
func sources(t *testing.T) (parsed []*ast.File) {
	t.Helper()
	for _, path := range files(t, ".go") {
		if strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".pb.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		assert.Equal(t, nil, err)
		parsed = append(parsed, f)
	}
	return parsed
}

// texts returns all string literals in the sources of the programs.
func texts(t *testing.T) (found []string) {
	t.Helper()
	for _, f := range sources(t) {
		ast.Inspect(f, func(n ast.Node) bool {
			if l, ok := n.(*ast.BasicLit); ok {
				found = append(found, unquoted(l))
			}
			return true
		})
	}
	return found
}

// unquoted returns the text of a string literal, or "" for other literals.
func unquoted(l *ast.BasicLit) string {
	text, err := strconv.Unquote(l.Value)
	if err != nil || l.Kind != token.STRING {
		return ""
	}
	return text
}
