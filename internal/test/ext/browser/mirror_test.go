package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

// pageOfExample keeps the lines that the example prints.
const pageOfExample = `<!doctype html><title>Example</title>
<script>window.lines = []; console.log = (...words) => lines.push(words.join(" "));</script>
<script type="module" src="/example.js"></script>`

// The examples of the TypeScript client's README run in a browser, on a page with the same address
// as the node. The mirror follows the node through a restart.
func TestMirrorInBrowser(t *testing.T) {
	t.Parallel()
	program := bundleExamples(t)
	h := webtest.StartHost(t)
	node, err := url.Parse(h.URL())
	assert.Equal(t, nil, err)
	mux := http.NewServeMux()
	mux.Handle("/v1/", httputil.NewSingleHostReverseProxy(node))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, pageOfExample) })
	mux.HandleFunc("GET /example.js", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/javascript")
		_, _ = w.Write(program)
	})
	site := httptest.NewServer(mux)
	t.Cleanup(site.Close)

	b := browse(t, site.URL)
	want := []any{"10.0.0.2", "10.0.0.2"} // the file as it was read, and in the mirror
	b.until("lines", want)
	for _, value := range []string{"10.0.0.3", "10.0.0.4"} {
		h.Set(t, "/config/db/host?durable=1", value)
		want = append(want, fmt.Sprintf("/config/db/host was %v and is %s", lastWord(want), value))
		b.until("lines", want)
		h.Node.Kill()
		h.Journal.Kill()
		h.Start(t)
	}
	h.Set(t, "/config/new", "1")
	b.until("lines", append(want, "/config/new was  and is 1"))
}

func lastWord(lines []any) string {
	words := strings.Fields(fmt.Sprint(lines[len(lines)-1]))
	return words[len(words)-1]
}

// bundleExamples returns the examples of the README as one program, for the node at the address of
// the page.
func bundleExamples(t *testing.T) []byte {
	t.Helper()
	dir := webtest.BundleTypeScript(t)
	code := ""
	for _, block := range regexp.MustCompile("(?s)```ts\n(.*?)```").FindAllStringSubmatch(
		webtest.ReadFile(t, webtest.Repository+"/client/typescript/README.md"), -1) {
		code += block[1]
	}

	addresses := regexp.MustCompile(`new Client\("[^"]*"`)
	assert.Equal(t, 1, len(addresses.FindAllString(code, -1)), code)
	source := filepath.Join(dir, "example.ts")
	assert.Equal(t, nil, os.WriteFile(source, []byte(addresses.ReplaceAllString(code, "new Client(location.origin")),
		0o600))
	result := api.Build(api.BuildOptions{EntryPoints: []string{source}, Bundle: true, Format: api.FormatESModule})
	assert.Equal(t, 0, len(result.Errors), result.Errors)
	return result.OutputFiles[0].Contents
}
