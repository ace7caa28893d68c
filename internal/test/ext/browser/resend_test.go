package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

// A writeFault handles one attempt of a write in place of a proxy.
type writeFault func(node http.Handler, w http.ResponseWriter, r *http.Request)

func loseWriteAnswer(node http.Handler, w http.ResponseWriter, r *http.Request) {
	node.ServeHTTP(httptest.NewRecorder(), r)
	w.WriteHeader(http.StatusBadGateway)
}

func holdWriteAnswer(node http.Handler, _ http.ResponseWriter, r *http.Request) {
	node.ServeHTTP(httptest.NewRecorder(), r)
	<-r.Context().Done()
}

func refuseWriteAttempt(_ http.Handler, w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusServiceUnavailable)
}

// spoilWriteStamp gets the answer of a cluster that has recovered: it knows neither id nor stamp.
func spoilWriteStamp(node http.Handler, w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	for _, name := range []string{"id", "stamp"} {
		query.Set(name, strings.Repeat("0", len(query.Get(name))))
	}
	r.URL.RawQuery = query.Encode()
	node.ServeHTTP(w, r)
}

// Each write has a condition that its first attempt makes false. So a further attempt succeeds only
// with the recorded result.
func TestBrowserResendsWrites(t *testing.T) {
	t.Parallel()
	addr := webtest.StartLoneNode(t).Web
	target, err := url.Parse(addr)
	assert.Equal(t, nil, err)
	node, faults := httputil.NewSingleHostReverseProxy(target), make(chan writeFault, 2)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && len(faults) > 0 {
			(<-faults)(node, w, r)
			return
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	b := browse(t, proxy.URL)
	b.until(state, "connected")

	const (
		create  = `files.write("/a", "one", 0)`
		remove  = `files.remove("/a", rev)`
		commit  = `undo.commit({ files: [[{ op: "set", path: "/a", rev, value: "two" }]] })`
		unknown = "No answer, so it is not known whether this was done, or will be."
	)
	for _, c := range []struct {
		call, says, value string
		faults            []writeFault
	}{
		{create, "done", "one", []writeFault{loseWriteAnswer, refuseWriteAttempt}},
		{create, "changed", "one", []writeFault{loseWriteAnswer}},
		{commit, "done", "two", []writeFault{holdWriteAnswer}},
		{remove, "done", "", []writeFault{spoilWriteStamp, loseWriteAnswer}},
		{create, "Service Unavailable Nothing was written.", "", []writeFault{refuseWriteAttempt}},
		{create, unknown, "one", []writeFault{loseWriteAnswer, spoilWriteStamp}},
	} {
		for _, fault := range c.faults {
			faults <- fault
		}
		b.eval(fmt.Sprintf(`window.said = "";
		  void Promise.all([import("/static/files.js"), import("/static/undo.js")]).then(async ([files, undo]) => {
		    const { rev } = await files.read("/a");
		    window.said = await files.attempt("done", () => %s, "changed");
		  })`, c.call))
		b.until("said", c.says)
		assert.Equal(t, c.value, webtest.FileAt(addr, "/a"), c.call)
		assert.Equal(t, 0, len(faults), c.call)
	}
}
