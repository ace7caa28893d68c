package imports_test

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Log stores such as Elasticsearch fix the type of a key at its first use, and reject later lines in
// which it has another type. The node, its journal and its gateway write to one stream.
func TestEachLogKeyHasOneType(t *testing.T) {
	testenv.SkipIfShort(t)
	uses := logKeyUses{}
	uses.addPrograms(t, root, "./cmd/doozerd", "./cmd/doozer-backup")
	uses.addPrograms(t, filepath.Join(root, "cmd/doozer-etcd"), ".")
	require.Less(t, 50, len(uses))
	for key, places := range uses {
		if len(places) > 1 {
			t.Errorf("the log key %q has several types in JSON: %v", key, places)
		}
	}
	// Release 1.8.0 logged these keys with several types. Scripts rely on the type of the main use.
	for key, want := range map[string]string{"members": "array of string", "lease": "boolean"} {
		assert.T(t, uses[key][want] != nil, "the log key has lost its released type:", key, uses[key])
	}
}

// logKeyUses has the places at which a key is logged, by key and JSON type.
type logKeyUses map[string]map[string][]string

func (uses logKeyUses) addPrograms(t *testing.T, module string, programs ...string) {
	testenv.TrackSourcesIn(t, module, programs...)
	out, err := exec.Command("go", append([]string{"-C", module, "list", "-deps", "-export",
		"-json=ImportPath,Dir,GoFiles,Export"}, programs...)...).Output()
	assert.Equal(t, nil, err)

	positions, exports := token.NewFileSet(), map[string]string{}
	config := types.Config{Importer: importer.ForCompiler(positions, "gc",
		func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var p struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		assert.Equal(t, nil, list.Decode(&p))
		exports[p.ImportPath] = p.Export
		if !strings.HasPrefix(p.ImportPath, prefix) {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			f, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			assert.Equal(t, nil, err)
			files = append(files, f)
		}
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}}
		_, err := config.Check(p.ImportPath, positions, files, info)
		assert.Equal(t, nil, err)
		for expr := range info.Types {
			uses.addPairs(info, logArguments(info, expr), positions.Position(expr.Pos()).String())
		}
	}
}

// logArguments returns the keys and values in a literal []any, or in a call with a parameter ...any
// that is no formatting function. So it also finds those that reach a logger through a helper.
func logArguments(info *types.Info, expr ast.Expr) []ast.Expr {
	switch e := expr.(type) {
	case *ast.CompositeLit:
		if info.TypeOf(e).String() == "[]any" {
			return e.Elts
		}
	case *ast.CallExpr:
		sig, ok := info.TypeOf(e.Fun).(*types.Signature)
		name := types.ExprString(e.Fun)
		if name == "redact.RenameInJSON" {
			return e.Args[1:]
		}
		if !ok || !sig.Variadic() || strings.HasPrefix(name, "fmt.") || strings.HasSuffix(name, "f") || name == "NewMark" {
			return nil
		}
		if last := sig.Params().Len() - 1; sig.Params().At(last).Type().String() == "[]any" && last < len(e.Args) {
			return e.Args[last:]
		}
	}
	return nil
}

func (uses logKeyUses) addPairs(info *types.Info, args []ast.Expr, place string) {
	for i := 0; i+1 < len(args); i++ {
		value := info.Types[args[i]].Value
		if value == nil || value.Kind() != constant.String {
			continue
		}
		i++
		key, kind := constant.StringVal(value), jsonType(info.TypeOf(args[i]))
		if uses[key] == nil {
			uses[key] = map[string][]string{}
		}
		if !slices.Contains(uses[key][kind], place) {
			uses[key][kind] = append(uses[key][kind], place)
		}
	}
}

// jsonType returns the type that a JSON log from redact.NewLog gives to a value.
func jsonType(of types.Type) string {
	for _, name := range []string{"Error", "MarshalText", "Network"} {
		if types.NewMethodSet(of).Lookup(nil, name) != nil {
			return "string"
		}
	}
	switch u := of.Underlying().(type) {
	case *types.Basic:
		switch {
		case u.Info()&types.IsString != 0:
			return "string"
		case u.Info()&types.IsBoolean != 0:
			return "boolean"
		}
		return "number"
	case *types.Slice:
		return "array of " + jsonType(u.Elem())
	}
	return "object"
}
