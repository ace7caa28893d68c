package doc_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/bmizerany/assert"
)

const codeColumns, commentColumns = 120, 100

func TestLayout(t *testing.T) {
	for _, path := range files(t, ".go") {
		for _, line := range longLines(t, read(t, path)) {
			t.Errorf("%s:%d: code has up to %d columns, and comments %d", path, line, codeColumns, commentColumns)
		}
	}
}

func TestLayoutFindsLongLines(t *testing.T) {
	words := strings.Repeat("a ", 60)
	source := "package p\n// " + words + "\nvar a = \"" + words + "\"\nvar b = 1" + strings.Repeat(" + 1", 30) +
		"\nvar c = 1 // " + words + "\n//\t" + words + "\n"
	assert.Equal(t, []int{2, 4, 5}, longLines(t, source))
}

// longLines returns the numbers of the lines that are too long. Examples in comments may be, and so
// may lines that end with a text: it stays in one piece, so that a search for it finds it.
func longLines(t *testing.T, source string) (long []int) {
	positions := token.NewFileSet()
	f, err := parser.ParseFile(positions, "", source, parser.ParseComments|parser.SkipObjectResolution)
	assert.Equal(t, nil, err)
	if ast.IsGenerated(f) {
		return nil
	}

	lines := strings.Split(source, "\n")
	texts := make(map[int]bool)
	ast.Inspect(f, func(n ast.Node) bool {
		if l, ok := n.(*ast.BasicLit); ok && l.Kind == token.STRING {
			from, to := positions.Position(l.Pos()), positions.Position(l.End())
			for line := from.Line; line <= to.Line; line++ {
				texts[line] = texts[line] || line < to.Line || len(lines[line-1])-to.Column < 20
			}
		}
		return true
	})

	for i, line := range lines {
		limit := codeColumns
		switch text := strings.TrimLeft(line, "\t"); {
		case texts[i+1], strings.HasPrefix(text, "//\t"), strings.HasPrefix(text, "//go:"):
			continue
		case strings.HasPrefix(text, "// "):
			limit = commentColumns
		}
		if utf8.RuneCountInString(strings.ReplaceAll(line, "\t", "    ")) > limit {
			long = append(long, i+1)
		}
	}
	return long
}
