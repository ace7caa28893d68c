package clients

import (
	"net/http"
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A write needs no method and no path but its own, and still has an id. The request for its stamp
// changes nothing, even if it loses its query.
func TestWritesPassProxyThatDropsReads(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	inEachHTTPClient(t, "only_writes", func(t *testing.T, command []string) {
		node := proxyTo(t, webtest.StartLoneNode(t).Web, func(answer *http.Response) {
			if r := answer.Request; answer.StatusCode == http.StatusOK && !r.URL.Query().Has("id") {
				t.Errorf("%s %s has written without an id", r.Method, r.URL)
			}
		})
		for _, removesQuery := range []bool{false, true} {
			proxy := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet || r.URL.Path != "/v1/files/a" {
					panic(http.ErrAbortHandler)
				}
				if removesQuery && r.URL.Query().Has("probe") {
					r.URL.RawQuery = ""
				}
				node.ServeHTTP(w, r)
			})
			checkProgram(t, append(command, serveConnections(t, func() http.Handler { return proxy }))...)
		}
	}, "asyncio")
}
