package recipes

import (
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

const page = webtest.Repository + "/doc/recipes.md"

func TestPageHasWholePrograms(t *testing.T) {
	text := webtest.ReadFile(t, page)
	files := require.Value(filepath.Glob(webtest.Repository + "/" + examples + "*/*.*"))(t)
	files = append(files, "grpcclient/main.go")
	for _, file := range files {
		if !strings.Contains(text, "\n"+webtest.ReadFile(t, file)+"```\n") {
			t.Errorf("doc/recipes.md differs from %s", file)
		}
	}
	assert.Equal(t, len(files), strings.Count(text, "<details>"))
}

// The page's three ways to escape a name give the same valid name.
func TestEscapedNames(t *testing.T) {
	testenv.NeedsTool(t, "python3", "node")
	const (
		inGo     = `strings.NewReplacer("+", "%20", "~", "%7E").Replace(url.QueryEscape(name))`
		inPython = `urllib.parse.quote(name, safe="").replace("~", "%7E")`
		inScript = `encodeURIComponent(name).replace(/[!'()*~]/g, (c) => "%" + c.charCodeAt(0).toString(16).toUpperCase())`
	)
	for _, code := range []string{inGo, inPython, inScript} {
		require.Contains(t, webtest.ReadFile(t, page), "`"+code+"`")
	}

	name := "größe €"
	for c := range rune(127) {
		name += string(c + 1)
	}
	escaped := strings.NewReplacer("+", "%20", "~", "%7E").Replace(url.QueryEscape(name))
	assert.Equal(t, nil, store.CheckPath("/"+escaped))
	assert.Equal(t, name, require.Value(url.PathUnescape(escaped))(t))
	for _, command := range [][]string{
		{"python3", "-X", "utf8", "-c", "import sys, urllib.parse; name = sys.argv[1]; print(" + inPython + ")"},
		{"node", "-e", "const name = process.argv[1]; console.log(" + inScript + ")"},
	} {
		out := require.Value(exec.Command(command[0], append(command[1:], name)...).Output())(t)
		assert.Equal(t, escaped+"\n", string(out), command[0])
	}
}
