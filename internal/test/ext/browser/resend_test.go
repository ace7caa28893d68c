package browser

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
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
		create  = `files.write("/a", "one", 0, reason)`
		remove  = `files.remove("/a", rev, reason)`
		commit  = `undo.commit({ files: [[{ op: "set", path: "/a", rev, value: "two" }]] }, reason)`
		unknown = "No answer, so it is not known whether this was done, or will be."
	)
	for _, c := range []struct {
		call, says, value string
		faults            []writeFault
	}{
		{create, "done", "one", []writeFault{loseWriteAnswer, refuseWriteAttempt}},
		{create, "/a has changed meanwhile. Nothing was written.", "one", []writeFault{loseWriteAnswer}},
		{commit, "done", "two", []writeFault{holdWriteAnswer}},
		{remove, "done", "", []writeFault{spoilWriteStamp, loseWriteAnswer}},
		{create, "This node does not answer. Nothing was written.", "", []writeFault{refuseWriteAttempt}},
		{create, unknown, "one", []writeFault{loseWriteAnswer, spoilWriteStamp}},
	} {
		for _, fault := range c.faults {
			faults <- fault
		}
		b.eval(fmt.Sprintf(`window.said = "";
		  void Promise.all([import("/static/files.js"), import("/static/undo.js")]).then(async ([files, undo]) => {
		    const { rev } = await files.read("/a"), reason = new (await import("/static/reason.js")).Reason();
		    window.said = await files.attempt("done", () => %s);
		  })`, c.call))
		b.until("said", c.says)
		assert.Equal(t, c.value, webtest.FileAt(addr, "/a"), c.call)
		assert.Equal(t, 0, len(faults), c.call)
	}
}

func TestBrowserFollowsSharedCasesOfResending(t *testing.T) {
	t.Parallel()
	const file = "../../../../client/testdata/resend.json"
	testenv.TrackFile(t, file)
	table, err := os.ReadFile(file)
	assert.Equal(t, nil, err)
	b := browse(t, start(t, web.Config{Store: newWriter(t).Store}))
	b.until(state, "connected")
	b.eval(fmt.Sprintf(`void Promise.all([import("/static/api.js"), import("/static/resend.js")]).then(([api, resend]) => {
	  const errors = {
	    recorded: new api.ApiError(412, "REV_MISMATCH", "", "", new Headers({ "Doozer-Recorded": "1" })),
	    refused: new api.ApiError(503, "READONLY"),
	    stale: new api.ApiError(409, "OTHER", "", "STALE_STAMP"),
	    unknown: new api.ApiError(504, "OTHER"),
	    lost: new TypeError("no answer"),
	  };
	  const resultOf = (ends) => {
	    const outcome = new resend.Outcome();
	    for (const [i, { end, open }] of ends.entries()) {
	      if (end === "written") return end;
	      try {
	        outcome.noteFailure(errors[end], open);
	      } catch (err) {
	        if (i < ends.length - 1) return "an early end";
	        if (!api.refused(err)) return "unknown";
	        return resend.isStale(err) ? "new id" : end;
	      }
	    }
	    return outcome.isStopped ? "wait" : "resend";
	  };
	  window.wrong = (%s).cases.filter((c) => resultOf(c.ends) !== c.result).map((c) => c.name).join("; ") || "none";
	})`, table))
	b.until("window.wrong", "none")
}

// The page says that its node is dead, keeps the edit, and links the other nodes.
func TestBrowserAtDeadNode(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/a", "one")
	for id, addr := range map[string]string{"A": "127.0.0.1:8046", "B": "127.0.0.1:8047", "C": "127.0.0.2:8046"} {
		w.set("/ctl/node/"+id+"/addr", addr)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	node := &fakeNode{Node: lone{w}, status: proto.Status{ID: "B", HTTPPort: 8081}}
	stop := serve(t, web.Config{Store: w.Store, Node: node}, l)
	b := browse(t, "http://"+l.Addr().String()+"/#/a")
	b.press("Edit")
	b.typed(field, "two")
	b.until(`performance.getEntriesByType("resource").some((r) => r.name.endsWith("/v1/cluster"))`, true)

	stop()
	b.press("Save")
	b.untilSays("#file .editor .message", "This node does not answer. Your text was not saved")
	b.until(fieldText, "two")
	b.until(summary, "unknown: this node does not answer")
	b.until(`[...document.querySelectorAll("#banner a")].join(" ")`, "http://127.0.0.1:8080/#/a http://127.0.0.2:8080/#/a")
}
