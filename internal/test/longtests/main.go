// Longtests prints the arguments with which `go test` runs the tests that -short skips or shortens.
// So `make test-rest` does not repeat the other tests of `make test`.
//
//	go test $(go run ./internal/test/longtests ./store ./journal)
//
// It reads the source of the tests in these folders. A test is long if it refers to a function that
// asks for -short, also through other declarations of its package's tests.
//
// With -norace it selects the tests that the race detector leaves out or shortens, by package testenv
// or by a build constraint. So `make test-all` does not run the others twice.
//
// With -seeded it selects the tests that take their seeds from package modeltest, for `make soak`.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	noRace := flag.Bool("norace", false, "select the tests that opt out of the race detector")
	seeded := flag.Bool("seeded", false, "select the tests that can take fresh seeds")
	flag.Parse()
	marks := shortMarks()
	switch {
	case *noRace:
		marks = raceMarks()
	case *seeded:
		marks = seedMarks()
	}
	args, err := testArguments(flag.Args(), marks)
	if err != nil {
		fmt.Fprintln(os.Stderr, "longtests:", err)
		os.Exit(1)
	}
	fmt.Println(strings.Join(args, " "))
}

// withoutRace is a name to which all declarations of a file with that build constraint refer.
const withoutRace = "!race"

// shortMarks returns the names by which a test depends on -short.
func shortMarks() []string {
	return []string{"testing.Short", "testenv.SkipIfShort", "testenv.SelectForShort", "modeltest.Run", "modeltest.Seeds"}
}

// seedMarks returns the names by which a test depends on -simtime.
func seedMarks() []string { return []string{"modeltest.Run", "modeltest.Seeds", "modeltest.Rand"} }

// raceMarks returns the names by which a test depends on the race detector.
func raceMarks() []string {
	return []string{"testenv.SkipIfRace", "testenv.RunsInThisBuild", withoutRace}
}

// testArguments returns the flag -run for the long tests in folders, and the folders that have any.
func testArguments(folders, marks []string) ([]string, error) {
	var names, withLong []string
	for _, folder := range folders {
		paths, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
		if err != nil {
			return nil, err
		}
		uses := make(references)
		for _, path := range paths {
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution|parser.ParseComments)
			if err != nil {
				return nil, err
			}
			uses.addFile(f)
		}
		if long := uses.longTests(marks); len(long) > 0 {
			names = append(names, long...)
			withLong = append(withLong, folder)
		}
	}

	if len(names) == 0 {
		return nil, errors.New("these folders have no long tests")
	}
	return append([]string{"-run", "^(" + strings.Join(names, "|") + ")$"}, withLong...), nil
}

// references maps the name of each function, method and variable to the names in its declaration.
// Types are not resolved: things with the same name count as one, so a few more tests may run.
type references map[string][]string

// addFile adds the declarations of a file. A name behind a dot counts both alone and with the name
// before the dot.
func (r references) addFile(f *ast.File) {
	optsOut := slices.ContainsFunc(f.Comments, func(c *ast.CommentGroup) bool {
		return strings.HasPrefix(c.List[0].Text, "//go:build ") && strings.Contains(c.List[0].Text, withoutRace)
	})
	add := func(name string, declaration ast.Node) {
		if optsOut {
			r[name] = append(r[name], withoutRace)
		}
		for n := range ast.Preorder(declaration) {
			switch n := n.(type) {
			case *ast.Ident:
				r[name] = append(r[name], n.Name)
			case *ast.SelectorExpr:
				if before, ok := n.X.(*ast.Ident); ok {
					r[name] = append(r[name], before.Name+"."+n.Sel.Name)
				}
			}
		}
	}

	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			add(d.Name.Name, d)
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok {
					for _, name := range value.Names {
						add(name.Name, value)
					}
				}
			}
		}
	}
}

// longTests returns the names of the tests that refer to a mark. If TestMain does, all tests do.
func (r references) longTests(marks []string) (tests []string) {
	isLong := make(map[string]bool)
	for _, mark := range marks {
		isLong[mark] = true
	}
	for before := 0; len(isLong) > before; {
		before = len(isLong)
		for name, used := range r {
			if slices.ContainsFunc(used, func(u string) bool { return isLong[u] }) {
				isLong[name] = true
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(r)) {
		isTest := strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz")
		if isTest && name != "TestMain" && (isLong[name] || isLong["TestMain"]) {
			tests = append(tests, name)
		}
	}
	return tests
}
