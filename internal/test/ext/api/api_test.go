// Package api_test checks that programs written for the latest release still compile. It guards the
// packages that the manual shows, and the types that these expose. All other names can change.
package api_test

import (
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/bmizerany/assert"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	root   = "../../../.."
	module = "github.com/ha/doozer/"
)

// guarded are the packages that the manual shows.
var guarded = []string{"./client", "./peer/doozertest"}

// announced are the breaking changes since the latest release that CHANGELOG.md gives a step for.
var announced = []string{"client: ErrNoLockDelay: removed"}

func TestReleasedProgramsCompile(t *testing.T) {
	testenv.NeedsRelease(t, testenv.LatestRelease)
	testenv.TrackSourcesIn(t, root, guarded...)
	released, err := testenv.ReleaseSource(testenv.LatestRelease)
	assert.Equal(t, nil, err)
	changes := breakingChanges(t, released, root)
	for _, change := range changes {
		if !slices.Contains(announced, change) {
			t.Error(change)
		}
	}
	for _, change := range announced {
		if !slices.Contains(changes, change) {
			t.Errorf("%q is no change since the latest release: remove it from the list announced", change)
		}
	}
}

// Each case replaces a text in a small module. A change counts only if a user of client can see it.
func TestPlantedChanges(t *testing.T) {
	files := map[string]string{
		"go.mod":               "module github.com/ha/doozer\ngo 1.27\n",
		"peer/doozertest/a.go": "package doozertest\nfunc Start() {}\n",
		"client/a.go": `package client
			import "github.com/ha/doozer/proto"
			type Client struct{ hidden proto.Hidden }
			func (*Client) Status() (all map[string][]*proto.Status) { return }`,
		"proto/a.go": `package proto
			type Status struct{ Node Node }
			type Node struct{ Addr string }
			func (*Node) Role() (r Role) { return }
			type Role int
			const Member Role = 1
			type Hidden struct{ Field int }
			func Unrelated() {}`,
	}
	write := func(t *testing.T, old, replacement string) (dir string) {
		dir, tree := t.TempDir(), fstest.MapFS{}
		for name, text := range files {
			tree[name] = &fstest.MapFile{Data: []byte(strings.ReplaceAll(text, old, replacement))}
		}
		assert.Equal(t, nil, os.CopyFS(dir, tree))
		return dir
	}

	released := write(t, "", "")
	for _, c := range []struct{ old, replacement, want string }{
		{"Start()", "Start(int)", "peer/doozertest: Start: changed from func() to func(int)"},
		{") Status()", ") State()", "client: (*Client).Status: removed"},
		{"Addr string", "", "proto: Node.Addr: removed"},
		{") Role()", ") Kind()", "proto: (*Node).Role: removed"},
		{"const Member Role = 1", "", "proto: Member: removed"},
		{"Addr string", "Addr, Zone string", ""},
		{"Field int", "", ""},
		{"func Unrelated() {}", "", ""},
	} {
		got := breakingChanges(t, released, write(t, c.old, c.replacement))
		assert.Equal(t, c.want, strings.Join(got, "\n"), c.old)
	}
}

// subject matches the name with which a message of apidiff begins, as in "(*Client).Get: removed".
var subject = regexp.MustCompile(`\w+`)

// breakingChanges compares the modules in two folders. It returns the changes that can break a program
// which uses the guarded packages of the first one.
func breakingChanges(t *testing.T, oldDir, newDir string) (changes []string) {
	exposed := exposedBy(load(t, oldDir, guarded...))
	var paths []string
	for pkg := range exposed.packages {
		paths = append(paths, pkg.Path())
	}
	current := make(map[string]*types.Package)
	for _, pkg := range load(t, newDir, paths...) {
		current[pkg.Path()] = pkg
	}

	for old := range exposed.packages {
		for _, c := range apidiff.Changes(old, current[old.Path()]).Changes {
			changed := old.Scope().Lookup(subject.FindString(c.Message))
			if !c.Compatible && (changed == nil || exposed.has(changed)) {
				changes = append(changes, strings.TrimPrefix(old.Path(), module)+": "+c.Message)
			}
		}
	}
	slices.Sort(changes)
	return changes
}

// load returns the types of packages. With NeedDeps, their imports are complete, too.
func load(t *testing.T, dir string, patterns ...string) (all []*types.Package) {
	mode := packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps
	loaded, err := packages.Load(&packages.Config{Dir: dir, Mode: mode}, patterns...)
	assert.Equal(t, nil, err)
	for _, pkg := range loaded {
		assert.Equal(t, 0, len(pkg.Errors), pkg.Errors)
		all = append(all, pkg.Types)
	}
	return all
}

// surface is the part of the module that a program can reach from some of its packages.
type surface struct {
	objects  map[types.Object]bool   // the exported names of those packages, and the types that they expose
	packages map[*types.Package]bool // the packages that declare the objects
}

// exposedBy returns the surface of packages.
func exposedBy(roots []*types.Package) surface {
	s := surface{make(map[types.Object]bool), make(map[*types.Package]bool)}
	for _, pkg := range roots {
		for _, name := range pkg.Scope().Names() {
			if object := pkg.Scope().Lookup(name); object.Exported() {
				s.addObject(object)
			}
		}
	}
	return s
}

// has reports whether an object is part of the surface. The constants of an exposed type are.
func (s surface) has(object types.Object) bool {
	if named, ok := types.Unalias(object.Type()).(*types.Named); ok {
		if _, isConstant := object.(*types.Const); isConstant && s.objects[named.Obj()] {
			return true
		}
	}
	return s.objects[object]
}

// addObject adds an object of the module, with the types that it exposes.
func (s surface) addObject(object types.Object) {
	if s.objects[object] || object.Pkg() == nil || !strings.HasPrefix(object.Pkg().Path(), module) {
		return
	}
	s.objects[object], s.packages[object.Pkg()] = true, true
	s.addType(object.Type())
	s.addType(object.Type().Underlying())
	if named, ok := object.Type().(*types.Named); ok && named.Obj() == object {
		for method := range named.Methods() {
			if method.Exported() {
				s.addType(method.Type())
			}
		}
	}
}

// addType adds the named types of which a type consists.
func (s surface) addType(typ types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		s.addObject(typ.Obj())
		for argument := range typ.TypeArgs().Types() {
			s.addType(argument)
		}
	case *types.Map:
		s.addType(typ.Key())
		s.addType(typ.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		s.addType(typ.Elem())
	case *types.Signature:
		s.addType(typ.Params())
		s.addType(typ.Results())
	case *types.Tuple:
		for v := range typ.Variables() {
			s.addType(v.Type())
		}
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() || field.Embedded() {
				s.addType(field.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			if method.Exported() {
				s.addType(method.Type())
			}
		}
	}
}
