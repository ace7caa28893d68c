package main

import (
	"errors"
	"fmt"
	"go/ast"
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

	"github.com/ha/doozer/internal/test/kit/planted"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestMutantsApply: the text that a planted bug replaces occurs once in the code, and the result
// compiles.
func TestMutantsApply(t *testing.T) {
	testenv.SkipIfRace(t)
	root, err := planted.ModuleRoot(t.Context())
	assert.Equal(t, nil, err)
	checkers := map[string]*checker{
		"consensus": newChecker(t, root, "consensus"),
		"detector":  newChecker(t, root, "consensus/internal/detector"),
		"sim":       newChecker(t, root, "consensus/sim"),
		"store":     newChecker(t, root, "store"),
	}

	groups, err := loadBugs()
	assert.Equal(t, nil, err)
	names := make(map[string]bool)
	for _, g := range groups {
		for i := range g.Bugs {
			m := &g.Bugs[i]
			assert.T(t, !names[m.Name], m.Name)
			names[m.Name] = true
			files, err := m.Apply(root)
			if err != nil {
				t.Errorf("%s: %v", m.Name, err)
				continue
			}
			for name, c := range checkers {
				if err := c.check(files); err != nil {
					t.Errorf("%s: %s: %v", m.Name, name, err)
				}
			}
		}
	}
	assert.T(t, len(names) >= 40, len(names))
}

// checker checks the types of a package.
type checker struct {
	dir    string
	fset   *token.FileSet
	config types.Config
	files  map[string]source // as they are, by path
}

// source is a parsed file.
type source struct {
	whole   *ast.File
	stubbed *ast.File // its functions have endless loops as bodies
	outline string    // its text without the bodies
}

func (c *checker) parse(path, text string) (s source, err error) {
	if s.whole, err = parser.ParseFile(c.fset, path, text, parser.SkipObjectResolution); err != nil {
		return s, err
	}

	s.stubbed = new(*s.whole)
	s.stubbed.Decls = slices.Clone(s.whole.Decls)
	file, from := c.fset.File(s.whole.Pos()), 0
	for i, decl := range s.whole.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok {
			s.outline += text[from:file.Offset(f.Body.Pos())]
			from = file.Offset(f.Body.End())
			stub := *f
			stub.Body = &ast.BlockStmt{List: []ast.Stmt{&ast.ForStmt{Body: new(ast.BlockStmt)}}}
			s.stubbed.Decls[i] = &stub
		}
	}
	s.outline += text[from:]
	return s, nil
}

// newChecker also finds the compiled packages that the one in dir imports.
func newChecker(t *testing.T, root, dir string) *checker {
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		"./"+dir)
	list.Dir = root
	out, err := list.Output()
	assert.Equal(t, nil, err)
	exports := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}

	open := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	c := &checker{dir: filepath.Join(root, dir), fset: token.NewFileSet(), files: make(map[string]source)}
	c.config.Importer = importer.ForCompiler(c.fset, "gc", open)
	paths, err := filepath.Glob(filepath.Join(c.dir, "*.go"))
	assert.Equal(t, nil, err)
	for _, path := range paths {
		if !strings.HasSuffix(path, "_test.go") {
			text, err := os.ReadFile(path)
			assert.Equal(t, nil, err)
			c.files[path], err = c.parse(path, string(text))
			assert.Equal(t, nil, err)
		}
	}
	return c
}

// check checks the package with these files in place of its own. It does nothing if none of them
// belongs to it. Edits inside of functions cannot break other files, whose functions it skips then.
func (c *checker) check(edited map[string]string) (failure error) {
	var files []*ast.File
	skips := true
	for path, text := range edited {
		if filepath.Dir(path) != c.dir {
			continue
		}
		s, err := c.parse(path, text)
		if err != nil {
			return err
		}
		files, skips = append(files, s.whole), skips && s.outline == c.files[path].outline
	}
	if len(files) == 0 {
		return nil
	}

	for path, s := range c.files {
		switch {
		case edited[path] != "":
		case skips:
			files = append(files, s.stubbed)
		default:
			files = append(files, s.whole)
		}
	}

	c.config.Error = func(err error) {
		at := c.fset.Position(err.(types.Error).Pos)
		if !skips || edited[at.Filename] != "" { // stubs do not use their imports
			failure = errors.Join(failure, err)
		}
	}
	_, _ = c.config.Check(c.dir, c.fset, files, nil)
	return failure
}

// TestCheckerFindsErrors: an edit can break its own file, or another one.
func TestCheckerFindsErrors(t *testing.T) {
	testenv.SkipIfRace(t)
	root, err := planted.ModuleRoot(t.Context())
	assert.Equal(t, nil, err)
	c := newChecker(t, root, "consensus/sim/mutants")
	for _, tt := range []struct{ old, new, want string }{
		{`return "conduct"`, `return "other"`, ""},
		{`return "conduct"`, `return 1`, "cannot use 1"},
		{`strconv.Atoi(`, `func(string) (int, error) { return 0, nil }(`, "imported and not used"},
		{`func findingKind(`, `func otherName(`, "undefined: findingKind"},
	} {
		m := planted.Bug{Edits: []planted.Edit{
			{File: "consensus/sim/mutants/run.go", Old: []string{tt.old}, New: []string{tt.new}},
		}}
		files, err := m.Apply(root)
		assert.Equal(t, nil, err)
		err = c.check(files)
		assert.T(t, (err == nil) == (tt.want == "") && strings.Contains(fmt.Sprint(err), tt.want), tt, err)
	}
}

// TestMutantsAreCaught runs schedules of the planted bugs that are found soon. `go run
// ./consensus/sim/mutants` tries all.
func TestMutantsAreCaught(t *testing.T) {
	testenv.SkipIfRace(t)
	if testing.Short() {
		t.Skip("it compiles a copy of consensus for each")
	}
	testenv.TrackSources(t, "./probe")
	root, err := planted.ModuleRoot(t.Context())
	assert.Equal(t, nil, err)
	groups, err := loadBugs()
	assert.Equal(t, nil, err)
	quick := chooseMutants(groups, func(m *planted.Bug) bool { return m.Quick })
	assert.T(t, len(quick) >= 8, len(quick))

	b := &bench{root: root, starts: 1, limit: 400}
	err = b.tryAll(t.Context(), quick, 2, func(m *planted.Bug, o *outcome) {
		t.Logf("%s: %d schedules, %s", m.Name, o.median(), o.listKinds())
		if len(o.found) == 0 {
			t.Errorf("%s: not found in %d schedules", m.Name, b.limit)
		}
	})
	assert.Equal(t, nil, err)
}

// TestJudge tests the kinds of findings.
func TestJudge(t *testing.T) {
	for err, kind := range map[string]string{
		"at    12.345ms: agreement: a1 learned #3 at 7, where #2 was learned":   "agreement",
		"at    12.345ms: a1: votes at 7, having applied 9":                      "conduct",
		"at    12.345ms: stale read: a1 answers operation 3 at 4":               "stale read",
		"at    12.345ms: liveness:  3.000ms after all faults ended: ms: 3":      "liveness",
		"at    12.345ms: panic: consensus: next moved down\ngoroutine 1":        "assertion",
		"at    12.345ms: panic: runtime error: index out of range":              "crash",
		"hang: a schedule took longer than 15s":                                 "hang",
		"at    12.345ms: linearizability: the history of register 1 is not ...": "linearizability",
	} {
		assert.Equal(t, kind, findingKind(err), err)
	}
}

// TestMedian: starts that found nothing count as the slowest.
func TestMedian(t *testing.T) {
	for _, tt := range []struct {
		found       []int
		starts, exp int
	}{
		{[]int{5, 1, 9}, 3, 5},
		{[]int{5, 1}, 3, 5},
		{[]int{1}, 2, 0},
		{[]int{1}, 3, 0},
		{nil, 3, 0},
		{[]int{7}, 1, 7},
	} {
		o := outcome{found: tt.found, starts: tt.starts}
		assert.Equal(t, tt.exp, o.median())
	}
}

// TestReport tests the columns for bugs that were found always, rarely, only by their own test, and
// not at all.
func TestReport(t *testing.T) {
	outcomes := map[string]outcome{
		"none":    {starts: 3},
		"soon":    {starts: 3, found: []int{9, 1500, 2}, by: map[string]int{"tree": 1, "watch": 2}},
		"late":    {starts: 3, found: []int{7}, by: map[string]int{"tree": 1}, script: true},
		"by hand": {starts: 3, script: true},
		"never":   {starts: 3},
	}

	edits := []planted.Edit{{File: "a.go"}}
	groups := []planted.Group{
		{Part: "Control", Bugs: []planted.Bug{{Name: "none"}}},
		{Part: "Words", Bugs: []planted.Bug{
			{Name: "soon", Edits: edits},
			{Name: "late", Script: "TestX", Edits: edits},
			{Name: "by hand", Script: "TestY", Edits: edits},
			{Name: "never", Edits: edits},
			{Name: "not tried", Edits: edits},
		}},
	}

	b := &bench{starts: 3, limit: 6000}
	rows := make(map[string]row)
	for _, g := range groups {
		for _, m := range g.Bugs {
			if o, ok := outcomes[m.Name]; ok {
				rows[m.Name] = o.row(&m, b.limit)
			}
		}
	}

	text := b.report(groups, rows)
	for _, line := range []string{
		"From each of 3 starting seeds, schedules ran until the first that failed, up to 6,000.",
		"Of 4 planted bugs, 2 were found by random schedules, 1 only by their own test, 1 not at all.",
		"none    -     none         -",
		"9       1,500  soon         watch, tree",
		">6,000  -      late         tree, `TestX`",
		"none    -      by hand      `TestY`",
		"none    -      never        -",
	} {
		assert.T(t, strings.Contains(text, "\n"+line+"\n"), line+" is missing in\n"+text)
	}
	assert.Equal(t, rows, rowsOf(text))
}

// TestFoundListsAllBugs: the report has a row for each planted bug, and no other rows.
func TestFoundListsAllBugs(t *testing.T) {
	groups, err := loadBugs()
	assert.Equal(t, nil, err)
	text, err := os.ReadFile("found.txt")
	assert.Equal(t, nil, err)
	rows := rowsOf(string(text))

	for _, g := range groups {
		for _, m := range g.Bugs {
			if _, ok := rows[m.Name]; !ok {
				t.Errorf("found.txt lacks %[1]q: go run ./consensus/sim/mutants -o consensus/sim/mutants/found.txt %[1]q",
					m.Name)
			}
			delete(rows, m.Name)
		}
	}
	for name := range rows {
		t.Errorf("found.txt has %q, which cannot be planted any more", name)
	}
}
