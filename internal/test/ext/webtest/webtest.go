// Package webtest has what the tests of the web UI and of the HTTP clients share: the programs, a
// network namespace, single nodes, and the bundled TypeScript client.
package webtest

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Repository is the repository's root, as seen from a package of this module.
const Repository = "../../../.."

// atOnce is how many tests run at a time, unless -parallel says otherwise. They mostly wait.
const atOnce = "4"

// programPackages returns the packages of the programs that tests run.
func programPackages() []string {
	return []string{"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"}
}

// Run builds the programs, runs the tests, and returns their exit status. One of the tests has to
// call TrackPrograms.
func Run(m *testing.M) int {
	if err := flag.Set("test.parallel", atOnce); err != nil {
		fmt.Fprintln(os.Stderr, "webtest:", err)
		return 1
	}
	return isolate(testenv.Programs{Tests: m, Packages: programPackages(), Folder: Repository}.Run)
}

// TrackPrograms makes go's test cache run the tests again after a change of the programs.
func TrackPrograms(t *testing.T) { testenv.TrackSourcesIn(t, Repository, programPackages()...) }

// TrackFolder makes go's test cache run the test again after a change of a file in the folder.
func TrackFolder(t *testing.T, folder string) {
	t.Helper()
	assert.Equal(t, nil, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
		if err == nil {
			testenv.TrackFile(t, path)
		}
		return err
	}))
}

// ReadFile returns the text of a file.
func ReadFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	return string(b)
}

// BundleTypeScript returns a folder with programs of the client for TypeScript, which can import
// it.
func BundleTypeScript(t *testing.T, programs ...string) string {
	t.Helper()
	testenv.NeedsTool(t, "node")
	TrackFolder(t, Repository+"/client/typescript")
	dir := t.TempDir()
	module := dir + "/node_modules/doozer-client"
	result := api.Build(api.BuildOptions{
		EntryPoints: []string{Repository + "/client/typescript/src/index.ts"}, Outfile: module + "/index.js",
		Bundle: true, Format: api.FormatESModule, Write: true,
	})

	assert.Equal(t, 0, len(result.Errors), result.Errors)
	write := func(path, text string) { assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600)) }
	write(module+"/package.json", `{"name": "doozer-client", "type": "module", "main": "index.js"}`)
	for _, program := range programs {
		write(filepath.Join(dir, filepath.Base(program)), ReadFile(t, Repository+"/client/typescript/"+program))
	}
	return dir
}
