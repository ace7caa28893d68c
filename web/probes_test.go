package web

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestHealth(t *testing.T) {
	deaf, late, joining, leaving := threeMembers(), threeMembers(), threeMembers(), threeMembers()
	joining.Joining, leaving.Leaving = true, true
	closed := threeMembers()
	closed.Recovery.Closed = "its journals are missing"
	full, waits := threeMembers(), threeMembers()
	full.Recovery.Own = &proto.OwnJournal{Problem: "disk: no space left"}
	unsaved := threeMembers()
	unsaved.Recovery.Own, unsaved.Recovery.Unsaved = full.Recovery.Own, true
	waits.Recovery.Mode, waits.Recovery.BehindMS = proto.ModeDurable, 61_000
	deaf.Members[1].Suspect = true
	late.Members[1].Applied = late.Applied + health.MaxLag + 1

	for _, c := range []struct {
		node        told
		live, ready int
		list        string
	}{
		{told{status: threeMembers()}, 200, 200, "[+]loop ok\n[+]quorum ok\n[+]lag ok\n"},
		{
			told{status: deaf},
			200,
			503,
			"[+]loop ok\n[-]quorum failed: 1 of 3 members are heard, and it takes 2\n[+]lag ok\n",
		},
		{told{status: late}, 200, 503, "[+]loop ok\n[+]quorum ok\n[-]lag failed: 100001 revisions behind\n"},
		{
			told{status: joining},
			200,
			503,
			"[+]loop ok\n[+]quorum ok\n[+]lag ok\n[-]membership failed: it is about to become a member\n",
		},
		{
			told{status: leaving},
			200,
			503,
			"[+]loop ok\n[+]quorum ok\n[+]lag ok\n[-]leaving failed: it hands over to others, and ends\n",
		},
		{
			told{status: closed},
			200,
			503,
			"[+]loop ok\n[+]quorum ok\n[+]lag ok\n[-]recovery failed: its journals are missing\n",
		},
		{
			told{status: full},
			200,
			200,
			"[+]loop ok\n[+]quorum ok\n[+]lag ok\n[!]journal of this node: disk: no space left\n",
		},
		{
			told{status: unsaved},
			200,
			503,
			"[+]loop ok\n[+]quorum ok\n[+]lag ok\n[-]journal of this node failed: it has saved nothing since the node started: disk: no space left\n",
		},
		{
			told{status: waits},
			200,
			503,
			"[+]loop ok\n[+]quorum ok\n[+]lag ok\n[-]journals failed: writes wait until they are on disk at a majority of the members\n",
		},
		{told{err: errors.New("it is broken")}, 503, 503, "[-]loop failed: it is broken\n"},
		// it gives up its cluster
		{told{err: api.ErrReadonly}, 200, 503, "[-]loop failed: " + api.ErrReadonly.Error() + "\n"},
		{told{}, 503, 503, "[-]loop failed: it takes no turns\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, err := New(Config{Store: newWriter(t, store.Config{}).Store, Node: c.node.node()})
			assert.Equal(t, nil, err)
			begun := time.Now()
			ask := func(path string) (int, string) {
				w := httptest.NewRecorder()
				s.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
				return w.Code, w.Body.String()
			}

			status, _ := ask("/livez")
			assert.Equal(t, c.live, status, c.list)
			status, text := ask("/readyz")
			assert.Equal(t, c.ready, status, c.list)
			assert.Equal(t, map[int]string{200: "ok\n", 503: "not ready\n"}[status], text)
			status, text = ask("/readyz?verbose")
			assert.Equal(t, c.ready, status, c.list)
			verdict, ok := strings.CutPrefix(text, c.list)
			assert.T(t, ok, text)
			assert.T(t, time.Since(begun) <= 3*healthTimeout)

			var info healthInfo
			status, text = ask("/v1/health")
			assert.Equal(t, nil, json.Unmarshal([]byte(text), &info))
			assert.Equal(t, map[health.State]int{health.AtRisk: 200, health.Down: 503}[info.State], status, verdict)
			assert.Equal(t, verdictText(info.Findings), verdict)
			assert.T(t, info.State != health.Well, verdict) // each of these nodes misses a member
		})
	}
}

// etcd's port counts for the readiness only if the request asks for that.
func TestReadyForEtcd(t *testing.T) {
	for want, port := range map[string]*proto.EtcdStatus{
		"[+]etcd ok": {Serves: true},
		"[-]etcd failed: the node runs without -etcd": nil,
		"[-]etcd failed: doozer-etcd starts":          {},
		"[-]etcd failed: the port is in use":          {Problem: "the port is in use"},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := threeMembers()
			st.Etcd = port
			s, err := New(Config{Store: newWriter(t, store.Config{}).Store, Node: told{status: st}.node()})
			assert.Equal(t, nil, err)
			ask := func(path string) *httptest.ResponseRecorder {
				w := httptest.NewRecorder()
				s.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
				return w
			}
			assert.Equal(t, http.StatusOK, ask("/readyz").Code, want)
			assert.Equal(t, want == "[+]etcd ok", ask("/readyz?etcd").Code == http.StatusOK, want)
			assert.T(t, strings.Contains(ask("/readyz?etcd&verbose").Body.String(), want+"\n"), want)
		})
	}
}

// A starting node waits once, and for a minute at most, for a member that only others hear.
func TestReadyWithLinks(t *testing.T) {
	type hears = map[string][]string
	unlinked := hears{"A": {"B"}, "B": {"A", "C"}}
	type step struct {
		after          time.Duration
		hears          hears
		joining, ready bool
	}
	for name, steps := range map[string][]step{
		"dead member": {{hears: hears{"A": {"B"}, "B": {"A"}}, ready: true}},
		"late link": {
			{hears: unlinked},
			{hears: hears{"A": {"B", "C"}, "B": {"A", "C"}, "C": {"A", "B"}}, ready: true},
			{hears: unlinked, ready: true},
		},
		"broken link": {
			{hears: unlinked},
			{after: 59 * time.Second, hears: unlinked},
			{after: time.Second, hears: unlinked, ready: true},
		},
		"slow start": {{joining: true}, {after: 2 * time.Minute, hears: unlinked}},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := threeMembers()
			s, err := New(Config{Store: newWriter(t, store.Config{}).Store, Node: told{status: st}.node()})
			assert.Equal(t, nil, err)
			isReady := func(path string) bool {
				w := httptest.NewRecorder()
				s.ServeHTTP(w, httptest.NewRequest("GET", "http://localhost"+path, nil))
				return w.Code == http.StatusOK
			}
			for i, step := range steps {
				time.Sleep(step.after)
				st.Hears, st.Joining = step.hears, step.joining
				assert.Equal(t, step.ready, isReady("/readyz?links"), name, i)
				assert.Equal(t, !step.joining, isReady("/readyz"), name, i)
			}
		})
	}
}

// Only a starting node is unready for lack of memory, and only if the other members have more.
func TestReadyWithMemory(t *testing.T) {
	alone, likeOthers := &proto.MemoryShortage{OthersHaveMore: true}, new(proto.MemoryShortage)
	for name, steps := range map[string][]struct {
		lack           *proto.MemoryShortage
		joining, ready bool
	}{
		"less memory, and then fewer files": {{joining: true}, {lack: alone}, {lack: alone}, {ready: true}},
		"all lack memory, and get more":     {{lack: likeOthers, ready: true}, {lack: alone, ready: true}},
	} {
		st := threeMembers()
		s, err := New(Config{Store: newWriter(t, store.Config{}).Store, Node: told{status: st}.node()})
		assert.Equal(t, nil, err)
		for i, step := range steps {
			st.Memory, st.Joining = step.lack, step.joining
			assert.Equal(t, step.ready, callDirectly(t, s, "GET", "/readyz?memory", "").status == http.StatusOK, name, i)
			assert.Equal(t, !step.joining, callDirectly(t, s, "GET", "/readyz", "").status == http.StatusOK, name, i)
		}
	}
}

// Profiles are served only if they are enabled, and only to this machine.
func TestProfiles(t *testing.T) {
	st := newWriter(t, store.Config{}).Store
	ask := func(s *Server, from, host string, header ...string) int {
		r := httptest.NewRequest("GET", "http://"+host+"/debug/pprof/cmdline", nil)
		r.RemoteAddr = from
		if len(header) > 0 {
			r.Header.Set(header[0], header[1])
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		return w.Code
	}
	off, err := New(configOf(st))
	assert.Equal(t, nil, err)
	on, err := New(Config{Store: st, Node: &apitest.Node{Tree: st}, Profile: true})
	assert.Equal(t, nil, err)
	assert.Equal(t, http.StatusNotFound, ask(off, "127.0.0.1:999", "localhost"))
	for _, from := range []string{"127.0.0.1:999", "[::1]:999", "[::ffff:127.0.0.1]:999"} {
		assert.Equal(t, http.StatusOK, ask(on, from, "localhost"), from)
	}
	for _, from := range []string{"10.0.0.1:999", "[2001:db8::1]:999", "@", ""} {
		assert.Equal(t, http.StatusForbidden, ask(on, from, "localhost"), from)
	}
	assert.Equal(t, http.StatusForbidden, ask(on, "127.0.0.1:999", "rebound.example"))
	assert.Equal(t, http.StatusForbidden, ask(on, "127.0.0.1:999", "localhost", "Sec-Fetch-Site", "cross-site"))
	for _, header := range [][]string{{"User-Agent", "Mozilla/5.0"}, {"Referer", "http://other.example/"}} {
		// as from an <img>
		assert.Equal(t, http.StatusForbidden, ask(on, "127.0.0.1:999", "127.0.1.1:8080", header...), header)
	}
	assert.Equal(t, http.StatusOK, ask(on, "127.0.0.1:999", "127.0.1.1:8080", "User-Agent", "curl/8"))
	assert.Equal(t, http.StatusOK, ask(on, "127.0.0.1:999", "localhost", "Sec-Fetch-Site", "none"))

	// The index serves all other profiles.
	w := httptest.NewRecorder()
	r := httptest.NewRequest("GET", "http://localhost/debug/pprof/heap?debug=1", nil)
	r.RemoteAddr = "127.0.0.1:999"
	on.ServeHTTP(w, r)
	assert.T(t, strings.Contains(w.Body.String(), "heap profile"), w.Code)
}

// countsReads counts the linearizable reads of a node.
type countsReads struct {
	told
	reads *int
}

func (n countsReads) Sync(context.Context) error {
	*n.reads++
	return nil
}

// Health checks are frequent, so they do not make the node ask for a read lease. Metrics report the
// lease, so they do.
func TestHealthChecksReadNothing(t *testing.T) {
	reads := 0
	s, err := New(Config{
		Store: newWriter(t, store.Config{}).Store,
		Node:  countsReads{told{status: &proto.Status{Member: true, Quorum: 1}}.node(), &reads},
	})
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		path  string
		reads int
	}{{"/livez", 0}, {"/readyz", 0}, {"/readyz?verbose", 0}, {"/metrics", 1}} {
		s.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost"+c.path, nil))
		assert.Equal(t, c.reads, reads, c.path)
	}
}

// The alert DoozerAtRisk needs this series.
func TestMetricsReportMemoryShortage(t *testing.T) {
	st := threeMembers()
	st.Memory = &proto.MemoryShortage{Source: "memory.max", Bytes: 256 << 20, Needed: 1 << 30}
	s, err := New(Config{Store: newWriter(t, store.Config{}).Store, Node: told{status: st}.node()})
	assert.Equal(t, nil, err)
	series := regexp.MustCompile(`doozerd_health_info\{.*cause="memory".*`).
		FindString(callDirectly(t, s, "GET", "/metrics", "").body)
	assert.T(t, strings.Contains(series, `state="at risk"`) && strings.Contains(series, "needs 1024 MiB"), series)
}
