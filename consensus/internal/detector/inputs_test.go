package detector

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// timeInputs are the inputs of updateLiveness that change as time passes. They need no setter,
// because every heartbeat calls updateLiveness.
var timeInputs = []string{"now", "heardAt", "silent", "since", "idle"}

// TestLivenessIsUpdated: updateLiveness reads fields, itself and through the functions that it
// calls. Each function that assigns one of them also calls updateLiveness, or all its callers do.
func TestLivenessIsUpdated(t *testing.T) {
	p := parsePackage(t)
	update := p.function(t, "updateLiveness")
	inputs := p.fieldsReadBy(update, map[*types.Func]bool{})
	for _, name := range []string{"linked", "report", "OutsideWindow", "groups", "members"} {
		assert.T(t, slices.ContainsFunc(inputs, func(f *types.Var) bool { return f.Name() == name }), name)
	}

	checked := 0
	for f := range p.bodies {
		for _, field := range p.fieldsAssignedBy(f) {
			if !slices.Contains(inputs, field) || slices.Contains(timeInputs, field.Name()) || f.Name() == "New" {
				continue
			}
			checked++
			if !p.updates(f, update, map[*types.Func]bool{}) {
				t.Errorf("%s assigns %s, on which liveness depends, and does not call updateLiveness",
					f.Name(), field.Name())
			}
		}
	}
	assert.T(t, checked >= 5, checked)
}

// source is this package's code with its types.
type source struct {
	info   types.Info
	bodies map[*types.Func]*ast.BlockStmt
}

// noPackages imports an empty package for each path.
type noPackages struct{}

func (noPackages) Import(path string) (*types.Package, error) {
	p := types.NewPackage(path, path[strings.LastIndexByte(path, '/')+1:])
	p.MarkComplete()
	return p, nil
}

func parsePackage(t *testing.T) *source {
	fset := token.NewFileSet()
	paths, err := filepath.Glob("*.go")
	assert.Equal(t, nil, err)
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		assert.Equal(t, nil, err)
		files = append(files, f)
	}

	p := &source{
		info:   types.Info{Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}},
		bodies: map[*types.Func]*ast.BlockStmt{},
	}

	config := types.Config{Importer: noPackages{}, Error: func(error) {}}
	_, _ = config.Check("detector", fset, files, &p.info) // values from other packages have no type
	for _, file := range files {
		for _, d := range file.Decls {
			if d, ok := d.(*ast.FuncDecl); ok {
				p.bodies[p.info.Defs[d.Name].(*types.Func)] = d.Body
			}
		}
	}
	return p
}

func (p *source) function(t *testing.T, name string) *types.Func {
	for f := range p.bodies {
		if f.Name() == name {
			return f
		}
	}
	t.Fatalf("no function %s", name)
	return nil
}

// uses returns the objects that f's body names.
func (p *source) uses(f *types.Func) (list []types.Object) {
	ast.Inspect(p.bodies[f], func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && p.info.Uses[id] != nil {
			list = append(list, p.info.Uses[id])
		}
		return true
	})
	return list
}

// fieldsReadBy returns the fields that f and the functions that it calls use, without those that
// each assigns itself.
func (p *source) fieldsReadBy(f *types.Func, visited map[*types.Func]bool) (fields []*types.Var) {
	visited[f] = true
	assigned := p.fieldsAssignedBy(f)
	for _, o := range p.uses(f) {
		switch o := o.(type) {
		case *types.Var:
			if o.IsField() && !slices.Contains(assigned, o) {
				fields = append(fields, o)
			}
		case *types.Func:
			if p.bodies[o] != nil && !visited[o] {
				fields = append(fields, p.fieldsReadBy(o, visited)...)
			}
		}
	}
	return fields
}

// fieldsAssignedBy returns the fields that f's body assigns.
func (p *source) fieldsAssignedBy(f *types.Func) (fields []*types.Var) {
	ast.Inspect(p.bodies[f], func(n ast.Node) bool {
		var targets []ast.Expr
		switch n := n.(type) {
		case *ast.AssignStmt:
			targets = n.Lhs
		case *ast.IncDecStmt:
			targets = []ast.Expr{n.X}
		}

		for _, to := range targets {
			if index, ok := to.(*ast.IndexExpr); ok {
				to = index.X
			}
			if sel, ok := to.(*ast.SelectorExpr); ok {
				if field, ok := p.info.Uses[sel.Sel].(*types.Var); ok {
					fields = append(fields, field)
				}
			}
		}
		return true
	})
	return fields
}

// updates reports whether f calls update, or each function that calls f does.
func (p *source) updates(f, update *types.Func, visited map[*types.Func]bool) bool {
	if visited[f] || slices.Contains(p.uses(f), types.Object(update)) {
		return true
	}
	visited[f] = true
	callers := 0
	for g := range p.bodies {
		if g != f && slices.Contains(p.uses(g), types.Object(f)) {
			callers++
			if !p.updates(g, update, visited) {
				return false
			}
		}
	}
	return callers > 0
}
