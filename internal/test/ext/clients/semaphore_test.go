package clients

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

func TestSemaphores(t *testing.T) {
	t.Parallel()
	inEachHTTPClient(t, "semaphore", func(t *testing.T, command []string) {
		t.Parallel()
		node := proxyTo(t, webtest.StartLoneNode(t).Web, func(*http.Response) {})
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/v1/watch") {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			node.ServeHTTP(w, r)
		}))
		defer proxy.Close()
		checkProgram(t, append(command, proxy.URL)...)
	})
}
