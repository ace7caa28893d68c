package imports_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// ownImport matches an import within a client, also one of types alone, or in a function.
var ownImport = map[string]*regexp.Regexp{
	".py": regexp.MustCompile(`(?m)^\s*(?:from (?:doozer)?\.|import doozer\.|from (?:\.|doozer) import )(\w+(?:, \w+)*)`),
	".ts": regexp.MustCompile(`["']\./(\w+)\.js["']`),
}

// importCircles returns a circle for each module that is in one. sources are by file name.
func importCircles(sources map[string]string) (circles [][]string) {
	all := make(packages)
	for file, text := range sources {
		var p pkg
		for _, found := range ownImport[filepath.Ext(file)].FindAllStringSubmatch(text, -1) {
			p.imports = append(p.imports, strings.Split(found[1], ", ")...)
		}
		all[strings.TrimSuffix(file, filepath.Ext(file))] = p
	}
	for name, p := range all {
		for _, next := range p.imports {
			if back := all.shortestChain(next, []string{name}); back != nil {
				circles = append(circles, append([]string{name}, back...))
				break
			}
		}
	}
	return circles
}

func TestClientsHaveNoImportCircles(t *testing.T) {
	for _, client := range []struct{ glob, leaf, planted string }{
		{"python/src/doozer/*.py", "_watch.py", "if TYPE_CHECKING:\n    from ._blocking import Client\n"},
		{"typescript/src/*.ts", "time.ts", `import type { Mirror } from "./mirror.js";`},
	} {
		files, err := filepath.Glob(filepath.Join(root, "client", client.glob))
		assert.Equal(t, nil, err)
		sources := make(map[string]string)
		for _, file := range files {
			text, err := os.ReadFile(file)
			assert.Equal(t, nil, err)
			sources[filepath.Base(file)] = string(text)
		}
		for _, circle := range importCircles(sources) {
			t.Errorf("%s: %s", client.glob, strings.Join(circle, " imports "))
		}
		sources[client.leaf] += client.planted
		assert.T(t, importCircles(sources) != nil, "a planted circle is not found in", client.glob)
	}
}
