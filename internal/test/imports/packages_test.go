package imports_test

import (
	"bytes"
	"encoding/json"
	"go/parser"
	"go/token"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	root   = "../../.."
	prefix = "github.com/ha/doozer/"
)

// modules are the folders of the modules that users get. The other modules have only tests and
// tools.
var modules = []string{".", "cmd/doozer-etcd"}

// packages are the packages of the modules, by their paths in the repository.
type packages map[string]pkg

type pkg struct {
	isMain  bool
	imports []string // without those of its tests, and without prefix
}

// listed is a package as `go list` prints it.
type listed struct {
	ImportPath, Name, Dir string
	Imports               []string
	IgnoredGoFiles        []string // the files for other systems
}

// loadPackages returns the packages of the modules. It makes go's test cache run the test again
// after a change of one of them, and when there is a new one.
func loadPackages(t *testing.T) packages {
	t.Helper()
	all := make(packages)
	for _, module := range modules {
		folder := filepath.Join(root, module)
		testenv.TrackSourcesIn(t, folder, "./...")
		for _, l := range goList(t, folder) {
			name := strings.TrimPrefix(l.ImportPath, prefix)
			p := pkg{isMain: l.Name == "main"}
			for _, imported := range append(l.Imports, importsOnOtherSystems(t, l)...) {
				p.imports = append(p.imports, strings.TrimPrefix(imported, prefix))
			}
			all[name] = p
			trackParents(t, name)
		}
	}
	return all
}

// goList returns the packages of the module in a folder.
func goList(t *testing.T, folder string) (all []listed) {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("go", "-C", folder, "list", "-json=ImportPath,Name,Dir,Imports,IgnoredGoFiles", "./...")
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list in %s: %v: %s", folder, err, &stderr)
	}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var l listed
		assert.Equal(t, nil, dec.Decode(&l))
		all = append(all, l)
	}
	return all
}

// importsOnOtherSystems returns the imports of the files that go does not build on this machine.
func importsOnOtherSystems(t *testing.T, l listed) (imports []string) {
	t.Helper()
	for _, name := range l.IgnoredGoFiles {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(l.Dir, name), nil, parser.ImportsOnly)
		assert.Equal(t, nil, err)
		for _, spec := range f.Imports {
			imports = append(imports, strings.Trim(spec.Path.Value, `"`))
		}
	}
	return imports
}

// trackParents makes go's test cache notice new entries in the folders above a package.
func trackParents(t *testing.T, name string) {
	t.Helper()
	for name != "." {
		name = path.Dir(name)
		testenv.TrackFile(t, filepath.Join(root, name))
	}
}

// shortestChain returns the shortest chain of imports from a package to one that matches a pattern,
// or nil if there is none.
func (all packages) shortestChain(from string, patterns []string) []string {
	seen := map[string]bool{from: true}
	for queue := [][]string{{from}}; len(queue) > 0; queue = queue[1:] {
		chain := queue[0]
		for _, next := range all[chain[len(chain)-1]].imports {
			if seen[next] {
				continue
			}
			seen[next] = true
			longer := append(slices.Clip(chain), next)
			if matches(next, patterns...) {
				return longer
			}
			queue = append(queue, longer)
		}
	}
	return nil
}

// matches reports whether a package matches one of the patterns: see rule.
func matches(name string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if above, isTree := strings.CutSuffix(pattern, "..."); isTree {
			return strings.HasPrefix(name+"/", above)
		}
		return name == pattern
	})
}
