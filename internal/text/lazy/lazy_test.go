package lazy

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// An invalid expression would panic only in the program that first uses it.
func TestAllExpressionsOfTheRepositoryCompile(t *testing.T) {
	count := 0
	err := filepath.WalkDir("../../..", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() == "node_modules" || entry.Name() == ".git" && entry.IsDir() {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(name)
		if err != nil || !strings.Contains(string(text), "lazy.Regexp(") {
			return err
		}
		for _, expr := range expressionsIn(t, name) {
			count++
			if _, err := regexp.Compile(expr); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		return nil
	})
	if err != nil || count == 0 {
		t.Fatalf("found %d expressions: %v", count, err)
	}
}

// expressionsIn returns the arguments of lazy.Regexp in a Go file.
func expressionsIn(t *testing.T, name string) (exprs []string) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	// The check reports errors, since it sees neither imports nor other files. It still evaluates the constants.
	config := types.Config{Error: func(error) {}}
	pkg, _ := config.Check(name, positions, []*ast.File{file}, nil)
	for node := range ast.Preorder(file) {
		call, ok := node.(*ast.CallExpr)
		if !ok || types.ExprString(call.Fun) != "lazy.Regexp" {
			continue
		}
		info := types.Info{Types: make(map[ast.Expr]types.TypeAndValue)}
		err := types.CheckExpr(positions, pkg, token.NoPos, call.Args[0], &info)
		value := info.Types[call.Args[0]].Value
		if err != nil || value == nil {
			t.Fatalf("%v: the expression must be a constant of its file (%v)", positions.Position(call.Pos()), err)
		}
		exprs = append(exprs, constant.StringVal(value))
	}
	return exprs
}

func TestRegexpIsCompiledOnce(t *testing.T) {
	digits := Regexp(`^\d+$`)
	if first := digits(); first != digits() || !first.MatchString("12") {
		t.Errorf("got %p and %p for %v; want one expression that matches 12", first, digits(), first)
	}
}
