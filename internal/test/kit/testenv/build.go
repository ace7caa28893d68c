package testenv

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// sources is a template of `go list` for the folder of a package of this module, and for the files
// that it embeds.
const sources = `{{if .Module}}{{if .Module.Main}}{{.Dir}}{{range .EmbedFiles}}
{{$.Dir}}/{{.}}{{end}}{{end}}{{end}}`

// BuildPrograms builds packages of this module into a folder. A package whose tests run them needs
// TrackSources, too.
func BuildPrograms(dir string, packages ...string) error {
	return BuildProgramsIn(".", dir, packages...)
}

// BuildProgramsIn is BuildPrograms for packages of the module to which a folder belongs. dir must
// be absolute, and exist.
//
// "go build" would link a program each time. "go run" keeps it in the build cache, so all tests
// share it. The command that runs it copies it.
func BuildProgramsIn(folder, dir string, packages ...string) error {
	mains, err := runGo(append([]string{"-C", folder, "list", "-f", `{{if eq .Name "main"}}{{.ImportPath}}{{end}}`},
		packages...)...)
	if err != nil {
		return err
	}
	for _, main := range strings.Fields(mains) {
		if _, err := runGo("-C", folder, "run", "-exec", "cp", main,
			filepath.Join(dir, path.Base(main))); err != nil {
			return err
		}
	}
	return nil
}

// TrackSources makes go's test cache run a package's tests again after a change in these packages
// of this module, or in what they import. The cache knows only what a test imports, and which files
// are opened while tests run. So a test has to call this, not TestMain, and it opens the sources.
func TrackSources(t testing.TB, packages ...string) {
	t.Helper()
	TrackSourcesIn(t, ".", packages...)
}

// TrackSourcesIn is TrackSources for packages of the module to which a folder belongs.
func TrackSourcesIn(t testing.TB, folder string, packages ...string) {
	t.Helper()
	paths, err := runGo(append([]string{"-C", folder, "list", "-deps", "-f", sources}, packages...)...)
	if err != nil {
		t.Fatal(err)
	}
	for path := range strings.Lines(paths) {
		TrackFile(t, strings.TrimSuffix(path, "\n"))
	}
}

// TrackFile makes go's test cache run a package's tests again after a change of a file, or of the
// files in a directory. The cache ignores files outside of the tested module, and decides that by
// the path as it is written. Therefore TrackFile opens all files by a path that begins with the
// module's directory, as in /src/cmd/doozer-etcd/../../README.md.
func TrackFile(t testing.TB, path string) {
	t.Helper()
	module, err := moduleFolder()
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err == nil {
		path, err = filepath.Rel(module, path)
	}
	if err != nil {
		t.Fatal(err)
	}

	f, err := os.Open(module + string(filepath.Separator) + path) // filepath.Join would shorten the path
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
}

// moduleFolder returns the folder of the module that is tested.
var moduleFolder = sync.OnceValues(func() (string, error) {
	path, err := runGo("env", "GOMOD")
	return filepath.Dir(strings.TrimSpace(path)), err
})

func runGo(args ...string) (stdout string, err error) {
	out, err := exec.Command("go", args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("go %s: %w: %s", args[0], err, exit.Stderr)
	}
	return string(out), err
}

// Programs is the tests of a package, like *testing.M, together with the programs that they start.
// The package needs TrackSources, too.
type Programs struct {
	Tests    interface{ Run() int }
	Packages []string // of the programs
	Folder   string   // the module of the programs, if it is not the one that is tested
}

// Run builds the programs into a new directory, which it puts first in the PATH. Then it runs the
// tests, and returns their exit status.
func (p Programs) Run() int {
	// t.TempDir uses the same folder, and hard links to the programs need one file system.
	dir, err := os.MkdirTemp(os.Getenv("GOTMPDIR"), "doozer-programs-")
	if err == nil {
		defer os.RemoveAll(dir)
		err = BuildProgramsIn(cmp.Or(p.Folder, "."), dir, p.Packages...)
	}
	if err == nil {
		err = os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return p.Tests.Run()
}
