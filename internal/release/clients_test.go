package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// clientPage describes how a client's page installs the library, and uses it.
type clientPage struct {
	name, path string
	tools      []string
	ways       map[string]string // for each way to install, a text that only its block has
	before     string            // commands that give the reader a project

	file, program string // the page's first program
	run, prints   string
}

// clientPages returns the three pages, with programs for the node at a URL.
func clientPages(t *testing.T, url string) []clientPage {
	t.Helper()
	const golang, python, typescript = "client/README.md", "client/python/README.md", "client/typescript/README.md"
	firstProgram := func(page string) string { return printed.Block(t, page, `"10.0.0.1")`, "http://localhost:8080", url) }
	venv, _, _ := strings.Cut(printed.Block(t, python, "-m venv"), "pip install")

	return []clientPage{{
		name: "Go", path: golang, // internal/test/e2e runs the lines that point to the clone
		ways: map[string]string{"git": "URL=file:", "package": "doozer.tar"},
		file: "main.go", program: printed.Block(t, golang, "w.Next()"),
		run: "go run .", prints: printed.Block(t, golang, "read hello"),
	}, {
		name: "Python", path: python, tools: []string{"python3"}, before: venv,
		ways: map[string]string{"git": "URL=file:", "package": "pip wheel", "clone": "-m venv"},
		file: "first.py", program: firstProgram(python),
		run: "venv/bin/python3 -I first.py", prints: "10.0.0.2\n",
	}, {
		name: "TypeScript", path: typescript, tools: []string{"node", "npm"}, before: "echo {} >package.json\n",
		ways: map[string]string{"git": "URL=file:", "package": "(cd /path"},
		file: "first.mjs", program: firstProgram(typescript),
		run: "npm ci --silent --offline --cache empty && node first.mjs", prints: "10.0.0.2\n",
	}}
}

// Each client installs by the lines of its page, from a new clone without tags. The page's first
// program then works, although that clone is gone.
func TestClientsInstallAsPrinted(t *testing.T) {
	if *packages == "" {
		t.Skip("make packages") // one run is enough, since it compiles the clients again
	}
	testenv.SkipInCI(t)
	bin := t.TempDir()
	assert.Equal(t, nil, testenv.BuildPrograms(bin, "github.com/ha/doozer/cmd/doozerd", "github.com/ha/doozer/cmd/doozer-backup"))
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1, Security: testcluster.Open, Doozerd: bin + "/doozerd"})

	repository := commitAllFiles(t)
	isolateModules(t)
	t.Setenv("DOOZER_URI", cluster.Addrs()[0])
	testenv.Unsetenv(t, "DOOZER_CLIENT_FILE")
	for name, value := range map[string]string{ // the tools ask the network only for dependencies
		"GOSUMDB": "off", "PIP_NO_INDEX": "1", "PIP_DISABLE_PIP_VERSION_CHECK": "1",
		"npm_config_audit": "false", "npm_config_update_notifier": "false", "npm_config_prefer_offline": "true",
	} {
		t.Setenv(name, value)
	}

	for _, page := range clientPages(t, cluster.URLs()[0]) {
		for way, marker := range page.ways {
			t.Run(page.name+"/"+way, func(t *testing.T) {
				testenv.NeedsTool(t, page.tools...)
				clone := filepath.Join(t.TempDir(), "doozer")
				says(t, "git", "clone", "-q", "--no-tags", repository, clone)
				t.Chdir(t.TempDir())
				assert.Equal(t, nil, os.WriteFile(page.file, []byte(page.program), 0o600))

				lines := printed.Block(t, page.path, marker, "/path/to/the/clone", clone)
				t.Log(says(t, "sh", "-ec", page.before+strings.TrimPrefix(lines, page.before)))
				assert.Equal(t, "", says(t, "git", "-C", clone, "status", "--porcelain"))
				assert.Equal(t, nil, os.RemoveAll(clone))

				assert.Equal(t, page.prints, says(t, "sh", "-ec", page.run))
			})
		}
	}
}
