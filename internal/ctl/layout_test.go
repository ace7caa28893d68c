package ctl

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// Without an entry in layout, a full store would refuse a file of the cluster.
func TestLayoutHasEachPath(t *testing.T) {
	names, err := filepath.Glob("*.go")
	assert.Equal(t, nil, err)
	set := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		f, err := parser.ParseFile(set, name, nil, 0)
		assert.Equal(t, nil, err)
		files = append(files, f)
	}
	// The imports fail without an importer, and the paths need none.
	pkg, _ := (&types.Config{Error: func(error) {}}).Check("ctl", set, files, nil)

	found := 0
	for _, name := range pkg.Scope().Names() {
		c, ok := pkg.Scope().Lookup(name).(*types.Const)
		if !ok || c.Val().Kind() != constant.String || !strings.HasPrefix(constant.StringVal(c.Val()), Dir+"/") {
			continue
		}
		found++
		path := constant.StringVal(c.Val())
		known, _ := findInLayout(path)
		assert.Equal(t, path, known, "add ", name, " to layout")
	}
	assert.T(t, found > 40, found)
}

func TestListOf(t *testing.T) {
	for path, want := range map[string]string{
		Lease: "", Durable: "", Dir + "/own/x": "", "/a/b": "", Backups: "",
		Backups + "/a/b": Backups, Saved + "/j": Saved, NodeFile("A", Addr): Nodes,
	} {
		assert.Equal(t, want, ListOf(path), path)
	}
}
