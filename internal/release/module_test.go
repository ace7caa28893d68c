package release

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// commitAllFiles returns a bare repository with the files of this clone, in one commit without a tag.
func commitAllFiles(t *testing.T) (repository string) {
	t.Helper()
	repository = filepath.Join(t.TempDir(), "doozer.git")
	says(t, "git", "init", "-q", "--bare", repository)
	git(t, "--git-dir", repository, "--work-tree", "../..", "add", "-A", "../..")
	git(t, "--git-dir", repository, "--work-tree", "../..", "commit", "-q", "-m", "all files")
	return repository
}

// publishModule makes the go command load github.com/ha/doozer from a bare repository with the
// files of this clone.
func publishModule(t *testing.T) (repository string) {
	t.Helper()
	repository = commitAllFiles(t)
	isolateModules(t)
	says(t, "git", "config", "--global", "url.file://"+repository+".insteadOf", "https://github.com/ha/doozer")
	t.Setenv("GOPRIVATE", "github.com/ha/doozer")
	return repository
}

// isolateModules gives the go command an empty module cache, and git settings that allow only local
// repositories. Modules come from the machine's cache, or else from their usual proxy.
func isolateModules(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	config := filepath.Join(dir, "gitconfig")
	const text = "[protocol]\n\tallow = never\n[protocol \"file\"]\n\tallow = user\n" // git's default for files
	assert.Equal(t, nil, os.WriteFile(config, []byte(text), 0o600))
	env := goEnv(t)

	for name, value := range map[string]string{
		"GIT_CONFIG_GLOBAL": config,
		"GOPROXY": "file://" + filepath.Join(env["GOMODCACHE"], "cache", "download") + "," +
			strings.ReplaceAll(env["GOPROXY"], "direct", "off"),
		"GOMODCACHE": filepath.Join(dir, "modules"),
		// With -trimpath, go reuses the dependencies that it compiled from another module cache.
		// Doozer has a new version here, and compiles faster without optimization.
		"GOFLAGS":     env["GOFLAGS"] + " -modcacherw -trimpath '-gcflags=github.com/ha/doozer/...=-N -l -dwarf=false'",
		"GOBIN":       filepath.Join(dir, "bin"),
		"CGO_ENABLED": "0",
	} {
		t.Setenv(name, value)
	}
}

// tagRelease runs tag.sh in a bare repository.
func tagRelease(t *testing.T, repository string) {
	t.Helper()
	script, err := filepath.Abs("tag.sh")
	assert.Equal(t, nil, err)
	tag := exec.Command(script)
	tag.Env = append(os.Environ(), "GIT_DIR="+repository, "GIT_AUTHOR_NAME=t", "GIT_AUTHOR_EMAIL=t",
		"GIT_COMMITTER_NAME=t", "GIT_COMMITTER_EMAIL=t")
	out, err := tag.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
}

// goEnv returns the settings of the go command.
func goEnv(t *testing.T) (env map[string]string) {
	t.Helper()
	assert.Equal(t, nil, json.Unmarshal([]byte(says(t, "go", "env", "-json")), &env))
	return env
}

// After tag.sh, the repository's address is enough to install the programs, and to use the client.
// Modules that only Doozer's tests need keep their versions in the client's program.
func TestModuleFromRepository(t *testing.T) {
	const source = `package main

import (
	"fmt"

	"github.com/ha/doozer/client"
)

func main() { fmt.Println(client.ParseURI("127.0.0.1")) }
`
	if *packages == "" {
		t.Skip("make packages") // one run is enough, since it compiles the programs again
	}
	testenv.SkipInCI(t)
	older := map[string]string{"github.com/chromedp/chromedp": "v0.9.5", "github.com/getkin/kin-openapi": "v0.128.0"}
	dir := t.TempDir()
	t.Setenv("GOSUMDB", "off")
	says(t, "go", "-C", dir, "mod", "init", "example.com/user")
	for module, version := range older { // through the machine's cache, which keeps them
		says(t, "go", "-C", dir, "get", module+"@"+version)
	}
	tagRelease(t, publishModule(t))
	says(t, "go", "-C", dir, "get", "github.com/ha/doozer/client")
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600))
	says(t, "go", "-C", dir, "run", ".")
	for module, version := range older {
		assert.Equal(t, version+"\n", says(t, "go", "-C", dir, "list", "-m", "-f", "{{.Version}}", module))
	}

	for _, program := range []string{"doozerd", "doozer", "doozer-etcd"} {
		says(t, "go", "-C", dir, "install", "github.com/ha/doozer/cmd/"+program+"@latest")
		version := says(t, "go", "version", "-m", filepath.Join(os.Getenv("GOBIN"), program))
		assert.T(t, strings.Contains(version, "github.com/ha/doozer\tv"+releaseNumber(t)+"\t"), version)
		said := says(t, filepath.Join(os.Getenv("GOBIN"), program), "-v")
		assert.T(t, strings.HasPrefix(said, program+" v"+releaseNumber(t)+" "), said)
	}
}

// Programs that import the client must accept the versions in go.mod. Therefore go.mod lists a
// module only if a program or the client needs it, or for one of these reasons.
func TestRequirements(t *testing.T) {
	reasons := map[string]string{
		"github.com/bmizerany/assert":          "tests of all packages",
		"github.com/golang/protobuf":           "the generator of the messages, and tests of proto",
		"github.com/kr/pretty":                 "the simulator, and assert",
		"github.com/kr/text":                   "pretty",
		"golang.org/x/tools":                   "go-internal",
		"github.com/anishathalye/porcupine":    "chaos, and a test of the simulator",
		"github.com/inconshreveable/mousetrap": "cobra, on Windows",
	}

	var file struct{ Require []struct{ Path string } }
	t.Chdir("../..")
	assert.Equal(t, nil, json.Unmarshal([]byte(says(t, "go", "mod", "edit", "-json")), &file))
	used := map[string]bool{}
	for module := range strings.FieldsSeq(says(t, "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}",
		"./client", "./cmd/doozer", "./cmd/doozerd", "./cmd/doozer-backup")) {
		used[module] = true
	}

	assert.T(t, len(file.Require) > len(reasons), file)
	for _, module := range file.Require {
		assert.T(t, used[module.Path] != (reasons[module.Path] != ""), module.Path,
			"is it a module that only tests need? It belongs into internal/test/ext/go.mod")
	}
}
