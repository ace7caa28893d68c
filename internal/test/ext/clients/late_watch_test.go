package clients

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/proto"
)

// These programs print the revisions of a watch, and the error that ends it.
const (
	watchInPython = `
import sys, doozer
try:
    for change in doozer.Client(sys.argv[1], timeout=600).watch("/a"):
        print(change.rev)
except doozer.TooLate as why:
    print(why.detail)
`
	watchInNode = `
import { Client, TooLate } from "doozer-client";
try {
  for await (const change of new Client(process.argv[1], { timeout: 600_000 }).watch("/a")) console.log(change.rev);
} catch (why) {
  if (why instanceof TooLate) console.log(why.detail);
}
`
)

// One node reports a change, and then says that it is too late. The other one starts, and may have
// the history. So the clients ask it for a second, unless the reason is a recovery.
func TestWatchesOfOtherLanguagesAskOtherNodes(t *testing.T) {
	t.Parallel()
	t.Run("python", func(t *testing.T) {
		usePython(t)
		endLate(t, ".", "python3", "-c", watchInPython)
	})
	t.Run("node", func(t *testing.T) {
		endLate(t, webtest.BundleTypeScript(t), "node", "--input-type=module", "-e", watchInNode)
	})
}

// endLate runs a program in a folder, once for each reason for "too late".
func endLate(t *testing.T, dir string, command ...string) {
	for reason, detail := range map[proto.Reason]string{"": "no history", proto.ReasonRecovered: "a recovery"} {
		var refused atomic.Pointer[time.Time]
		var askedLater atomic.Int64
		late := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Last-Event-ID") == "" {
				w.Header().Set("Content-Type", "text/event-stream")
				fmt.Fprint(w, "event: del\nid: 7\ndata: {\"path\":\"/a\",\"rev\":7}\n\n: up to here\nid: 9\n\n")
				return
			}
			if seen := r.Header.Get("Doozer-Seen"); seen != "7" {
				t.Errorf("the client has seen revision %q", seen)
			}
			refused.Store(new(time.Now()))
			w.WriteHeader(http.StatusGone)
			fmt.Fprintf(w, `{"error":"TOO_LATE","detail":%q,"reason":%q}`, detail, reason)
		}))
		defer late.Close()
		starting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if refused.Load() != nil {
				askedLater.Add(1)
			}
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"error":"READONLY"}`)
		}))
		defer starting.Close()

		cmd := exec.CommandContext(t.Context(), command[0], append(command[1:], late.URL+","+starting.URL)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		assert.Equal(t, []any{"7\n" + detail + "\n", nil}, []any{string(out), err})
		if reason == proto.ReasonRecovered {
			assert.Equal(t, int64(0), askedLater.Load())
		} else {
			assert.T(t, askedLater.Load() > 0 && time.Since(*refused.Load()) >= time.Second, askedLater.Load())
		}
	}
}
