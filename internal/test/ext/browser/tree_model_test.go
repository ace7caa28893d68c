package browser

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// The page's tree, which does not use the document, behaves like a plain map of files.
func TestTreeAgainstMap(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/tree.js")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: newWriter(t).Store})
	b := browse(t, url)
	assert.Equal(t, "", b.eval(string(script)))
	b.assertClean(url)
}

// The page's filter matches globs like the store. In any letter case, it finds at least the same files.
func TestFilterMatchesLikeStore(t *testing.T) {
	t.Parallel()
	type match struct {
		Glob, Path string
		Want       bool
	}

	rnd := rand.New(rand.NewPCG(3, 4))
	word := func(alphabet string, most int) string {
		text, letters := []rune("/"), []rune(alphabet)
		for range rnd.IntN(most) {
			text = append(text, letters[rnd.IntN(len(letters))])
		}
		return string(text)
	}

	var matches []match
	for len(matches) < 20000 {
		glob, path := word("ab/?***", 9), word("ab/", 9)
		if len(matches)%2 == 0 { // letters with other lengths in UTF-16, or in upper case
			glob, path = word("ß𠀀/??**", 6), word("ßß𠀀𠀁/", 6)
		}
		g, err := store.CompileGlob(glob)
		if err == nil && store.CheckPath(path) == nil {
			matches = append(matches, match{glob, path, g.Match(path)})
		}
	}

	data, err := json.Marshal(matches)
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: newWriter(t).Store})
	b := browse(t, url)
	b.until(`import("/static/filter.js").then(({ matches, caselessTestOf }) => `+string(data)+`.filter(({ Glob, Path, Want }) =>
	  matches(Glob, Path) !== Want || (Want && caselessTestOf(Glob)?.(Path) === false)).slice(0, 5))`, []any{})
	b.until(`import("/static/filter.js").then(({ globOf }) => ["", "/", "/a", "/a/*", "*.json", "a?", "db"].map(globOf))`,
		[]any{"/****", "/**", "/a**", "/a/*", "/***.json", "/**a?", "/**db**"})

	for _, key := range []string{"/service/main/leader", "/a.b/", "a=[1]`{ü} 5%,;^"} {
		b.until(fmt.Sprintf(`import("/static/filter.js").then(({ etcdKeyOf, caselessTestOf }) =>
		  [etcdKeyOf(%[1]q), caselessTestOf(%[2]q)(%[1]q), caselessTestOf("/other")(%[1]q)])`,
			etcdkey.Dir+"/"+etcdkey.Encode(key), key), []any{key, true, false})
	}
	b.assertClean(url)
}

// The page and the node agree on which files are those of clients.
func TestPageKnowsFilesOfClients(t *testing.T) {
	t.Parallel()
	isOfClients := make(map[string]bool)
	for _, top := range append(ctl.StatusFiles(),
		ctl.Dir, ctl.Users, ctl.Quotas, ctl.Links, ctl.Drained, ctl.Unhealthy, ctl.Durable, ctl.Saved,
	) {
		for _, path := range []string{top, top + "x", top + "/a", top + "/a/b", "/a" + top, ctl.Links + top + "/a"} {
			isOfClients[path] = ctl.IsClientsFile(path)
		}
	}
	data, err := json.Marshal(isOfClients)
	assert.Equal(t, nil, err)
	b := browse(t, start(t, web.Config{Store: newWriter(t).Store}))
	b.until(`import("/static/log.js").then(({ isClientsFile }) =>
	  Object.entries(`+string(data)+`).filter(([path, want]) => isClientsFile(path) !== want))`, []any{})
}
