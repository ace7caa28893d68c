// Typecheck checks that packages and their tests would compile for another system:
//
//	go run ./internal/test/typecheck darwin ./...
//
// `go vet` would first compile all their imports for that system, with the standard library. This
// program reads only the declarations of the imports.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: typecheck GOOS PACKAGE...")
		os.Exit(2)
	}
	if err := checkPackages(os.Args[1], os.Args[2:]...); err != nil {
		fmt.Fprintf(os.Stderr, "FAIL: for %s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
}

// listed is a package as `go list` prints it. The variant for a test has a path like "a [a.test]".
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
}

// checkPackages returns the errors of the first package that has any.
func checkPackages(system string, patterns ...string) error {
	list := exec.Command("go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly")
	list.Args, list.Stderr = append(list.Args, patterns...), os.Stderr
	list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}

	c := &checker{positions: token.NewFileSet(), checked: map[string]*types.Package{"unsafe": types.Unsafe}}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); {
		var p listed
		if err := packages.Decode(&p); err != nil {
			return fmt.Errorf("go list: %w", err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") { // go generates these
			continue
		}
		if err := c.checkPackage(p); err != nil {
			return err
		}
	}
	return nil
}

// checker checks packages, each after its imports.
type checker struct {
	positions *token.FileSet
	checked   map[string]*types.Package
	renamed   map[string]string // the ImportMap of the present package
}

func (c *checker) checkPackage(p listed) (failures error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(c.positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	config := types.Config{Importer: c, IgnoreFuncBodies: p.DepOnly}
	config.Error = func(err error) { failures = errors.Join(failures, err) }
	c.renamed = p.ImportMap
	c.checked[p.ImportPath], _ = config.Check(p.ImportPath, c.positions, files, nil) // failures has the error
	return failures
}

// Import implements types.Importer.
func (c *checker) Import(path string) (*types.Package, error) {
	if variant, ok := c.renamed[path]; ok {
		path = variant
	}
	if c.checked[path] == nil {
		return nil, errors.New("go list has not named it")
	}
	return c.checked[path], nil
}
