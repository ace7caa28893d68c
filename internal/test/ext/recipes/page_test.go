package recipes

import (
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

const page = webtest.Repository + "/doc/recipes.md"

// The page links each program, and its code is taken from them.
func TestPageShowsAndLinksPrograms(t *testing.T) {
	text := webtest.ReadFile(t, page)
	files := require.Value(filepath.Glob(webtest.Repository + "/" + examples + "*/*.*"))(t)
	indent, programs := regexp.MustCompile(`(?m)^[ \t]+`), ""
	for _, file := range files {
		require.Contains(t, text, "]("+require.Value(filepath.Rel(filepath.Dir(page), file))(t)+")")
		programs += webtest.ReadFile(t, file)
	}
	blocks := regexp.MustCompile("(?s)```python(\n.*?)```").FindAllStringSubmatch(text, -1)
	assert.Equal(t, strings.Count(text, "](examples/recipes/")/len(languages), len(blocks))
	for _, block := range blocks {
		if !strings.Contains(indent.ReplaceAllString(programs, ""), indent.ReplaceAllString(block[1], "")) {
			t.Errorf("no program has this code of doc/recipes.md:%s", block[1])
		}
	}
}

// The gRPC client needs a module that the main one lacks, so it is not in doc/examples, and the page has all of it.
func TestPageHasWholeGRPCClient(t *testing.T) {
	require.Contains(t, webtest.ReadFile(t, page), "```go\n"+webtest.ReadFile(t, "grpcclient/main.go")+"```\n")
}

// The page's expression for Python, and its corrections for Go and JavaScript, give the same valid name.
func TestEscapedNames(t *testing.T) {
	testenv.NeedsTool(t, "python3", "node")
	const (
		inPython = `urllib.parse.quote(name, safe="").replace("~", "%7E")`
		inScript = `encodeURIComponent(name).replace(/[!'()*~]/g, (c) => "%" + c.charCodeAt(0).toString(16).toUpperCase())`
	)
	for _, code := range []string{inPython, "url.QueryEscape", "encodeURIComponent", "!'()*~"} {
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
