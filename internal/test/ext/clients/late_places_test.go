package clients

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A pausingProxy keeps requests as a paused node does, and answers them with 502. The program under
// test controls it by these routes:
//
//   - /keep-one/ROUTE and /keep-all/ROUTE name the requests to keep
//   - /kept says whether there is one, and /voided whether a transaction has spent its id
//   - /resume carries them out, and fails if there are none
//   - /resume-before/VALUE carries them out just before the next request with that body
type pausingProxy struct {
	node http.Handler

	mu       sync.Mutex
	route    string
	keepsAll bool
	kept     []*http.Request
	isVoided bool
	trigger  string // the body of /resume-before
}

func (p *pausingProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock() // no request of these programs waits for another one
	defer p.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	if p.trigger != "" && string(body) == p.trigger {
		p.resume()
	}

	switch command, route, _ := strings.Cut(r.URL.Path[1:], "/"); {
	case command == "keep-one" || command == "keep-all":
		p.route, p.keepsAll, p.isVoided = "/"+route, command == "keep-all", false
	case command == "resume-before":
		p.trigger = route
	case command == "kept" || command == "voided":
		if len(p.kept) > 0 && (command == "kept" || p.isVoided) {
			_, _ = io.WriteString(w, "yes")
		}
	case command == "resume" && len(p.kept) > 0:
		p.resume()
	case command == "resume" || strings.HasPrefix(route, "watch"):
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == p.route && !r.URL.Query().Has("durable") && (p.keepsAll || len(p.kept) == 0):
		kept := r.Clone(context.Background())
		kept.Body = io.NopCloser(bytes.NewReader(body))
		p.kept = append(p.kept, kept)
		w.WriteHeader(http.StatusBadGateway)
	default:
		p.node.ServeHTTP(w, r.WithContext(context.Background()))
		p.isVoided = p.isVoided || route == "txn" && len(p.kept) > 0 && r.FormValue("id") == p.kept[0].URL.Query().Get("id")
	}
}

func (p *pausingProxy) resume() {
	for _, kept := range p.kept {
		p.node.ServeHTTP(httptest.NewRecorder(), kept)
	}
	p.route, p.kept, p.trigger = "", nil, ""
}

// A request that resumes after the library has given it up leaves no place in a queue, and ends no
// later lock. That also holds if the answers have no stamp, so that requests have no ids.
func TestAbandonedRequestsOfLocks(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for mode, hidden := range map[string][]string{"ids": nil, "plain": {"Doozer-Stamp"}} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			inEachHTTPClient(t, "late_places", func(t *testing.T, command []string) {
				proxy := httptest.NewServer(&pausingProxy{node: proxyTo(t, webtest.StartLoneNode(t).Web, func(answer *http.Response) {
					for _, header := range hidden {
						answer.Header.Del(header)
					}
				})})
				defer proxy.Close()
				checkProgram(t, append(command, proxy.URL, mode)...)
			})
		})
	}
}

// A waiter whose permission or secret is refused for a while leaves the queue as soon as it may.
func TestDeniedWaiterLeavesQueue(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const adminSecret, userSecret = "secret-of-the-cluster", "secret-of-the-user-app"
	secret, err := rights.NewSecret("1", userSecret)
	assert.Equal(t, nil, err)
	other, err := rights.NewSecret("2", "another "+userSecret)
	assert.Equal(t, nil, err)
	inEachHTTPClient(t, "denied_waiter", func(t *testing.T, command []string) {
		t.Parallel()
		n := webtest.StartLoneNode(t, "DOOZER_RWSECRET="+adminSecret, "DOOZER_ROSECRET=secret-for-reads-only")
		checkProgram(t, append(command, n.Web, adminSecret, "app:"+userSecret, secret.String(), other.String())...)
	})
}
