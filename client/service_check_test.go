package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// switchedCheck is a health check whose result the test sets: "" is success.
type switchedCheck struct{ result atomic.Value }

func newSwitchedCheck(result string) *switchedCheck {
	s := new(switchedCheck)
	s.result.Store(result)
	return s
}

func (s *switchedCheck) check() HealthCheck {
	return HealthCheck{Interval: 5 * time.Millisecond, Failures: 2, Run: func(context.Context) error {
		if text := s.result.Load().(string); text != "" {
			return errors.New(text)
		}
		return nil
	}}
}

func registerChecked(t *testing.T, c *Client, id, value string, check HealthCheck) *Registration {
	t.Helper()
	r, err := c.RegisterChecked(shortContext(t), "/services/web", id, []byte(value), check)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { r.Close(shortContext(t)) })
	return r
}

// expectFiles waits until the file of a service has a value, and that with the reason as well. ""
// is no file.
func expectFiles(t *testing.T, n *testNode, id, value, reason string) {
	t.Helper()
	poll.Until(t, fmt.Sprintf("%s has %q and %q", id, value, reason), func() bool {
		v := n.Store.View()
		listed, _ := v.Get("/services/web/" + id)
		why, _ := v.Get(ctl.Unhealthy + "/services/web/" + id)
		return string(listed) == value && string(why) == reason
	})
}

// The files of a service with a check say so in their notes, which the page reads.
func TestRegisterCheckedWritesNotes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startCluster(t, 1, steadyConfig())[0]
		c := dialClient(t, Config{}, n.Started.Addr)
		expectNote := func(path, want string) {
			t.Helper()
			poll.Until(t, fmt.Sprintf("%s has the note %q", path, want), func() bool {
				f, _ := n.Store.View().File(path)
				return f.Rev > 0 && string(Note(f.Fields)) == want
			})
		}

		s := newSwitchedCheck("it starts")
		r := registerChecked(t, c, "a", "10.0.0.1", s.check())
		expectFiles(t, n, "a", "", "it starts")
		expectNote(ctl.Unhealthy+"/services/web/a", "health-check:10.0.0.1")
		r.Update([]byte(strings.Repeat("x", 1000)))
		expectNote(ctl.Unhealthy+"/services/web/a", "health-check:")
		s.result.Store("")
		expectNote("/services/web/a", "health-check:")

		plain, err := c.Register(shortContext(t), "/services/web", "b", []byte("10.0.0.2"))
		assert.Equal(t, nil, err)
		defer plain.Close(shortContext(t))
		expectNote("/services/web/b", "")
	})
}

// A change of health moves the file once, although the registration's watch reports that move.
func TestChangeOfHealthIsWrittenOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n, s := startNode(t, steadyConfig()), newSwitchedCheck("")
		c := dialClient(t, Config{}, n.Started.Addr)
		registerChecked(t, c, "a", "10.0.0.1", s.check())
		expectFiles(t, n, "a", "10.0.0.1", "")
		for _, want := range []struct{ value, reason string }{{"", "its disk is full"}, {"10.0.0.1", ""}} {
			from := n.Store.View().Applied() + 1
			s.result.Store(want.reason)
			expectFiles(t, n, "a", want.value, want.reason)
			time.Sleep(time.Second)

			revs := map[int64]bool{}
			for change, err := range c.PastChanges(t.Context(), "/**/web/a", from, n.Store.View().Applied()) {
				assert.Equal(t, nil, err)
				revs[change.Rev] = true
			}
			assert.Equal(t, 1, len(revs), want)
		}
	})
}

// A service is listed only while it is healthy. Lost sessions and damaged files change nothing
// about that.
func TestRegisterChecked(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		n := nodes[0]
		c := dialClient(t, Config{}, n.Started.Addr)
		s := newSwitchedCheck("it starts")
		r := registerChecked(t, c, "a", "10.0.0.1", s.check())
		expectFiles(t, n, "a", "", "it starts")
		r.Update([]byte("10.0.0.2"))
		s.result.Store("")
		expectFiles(t, n, "a", "10.0.0.2", "")
		s.result.Store("its disk is full")
		expectFiles(t, n, "a", "", "its disk is full")

		owner := func() string {
			name, _ := n.Store.View().Get(ctl.Links + ctl.Unhealthy + "/services/web/a")
			return string(name)
		}
		first := owner()
		assert.T(t, first != "")
		assert.Equal(t, nil, c.Del(shortContext(t), ctl.Sessions+"/"+first, Clobber))
		poll.Until(t, "another session has the reason", func() bool { return owner() != first && owner() != "" })
		poll.Until(t, "what the first one left is gone", func() bool { return !n.hasFile("/ctl/gone/" + first) })
		expectFiles(t, n, "a", "", "its disk is full")
		assert.Equal(t, nil, c.Del(shortContext(t), ctl.Unhealthy+"/services/web/a", Clobber))
		expectFiles(t, n, "a", "", "its disk is full")
		s.result.Store("")
		expectFiles(t, n, "a", "10.0.0.2", "")
		assert.Equal(t, nil, c.Del(shortContext(t), "/services/web/a", Clobber))
		expectFiles(t, n, "a", "10.0.0.2", "")
		assert.Equal(t, nil, r.Err())
		s.result.Store("it ends")
		expectFiles(t, n, "a", "", "it ends")
		assert.Equal(t, nil, r.Close(shortContext(t)))
		expectFiles(t, n, "a", "", "")

		large := registerChecked(t, c, "a", "x", newSwitchedCheck("").check())
		large.Update(make([]byte, 2<<20))
		poll.Until(t, "the refusal", func() bool { return errors.Is(large.Problem(), ErrValueTooLarge) })
		assert.Equal(t, nil, large.Close(shortContext(t)))

		_, err := c.RegisterChecked(shortContext(t), "/services", "web", nil, HealthCheck{})
		assert.T(t, err != nil && strings.Contains(err.Error(), "has no function"), err)
		setFile(t, c, "/services/web/b", "x")
		_, err = c.RegisterChecked(shortContext(t), "/services", "web", nil, s.check())
		assert.T(t, errors.Is(err, ErrIsDir), err)
		c.Close()
		noneLeft(t)
	})
}

// The last program that registers under an id gets it, whichever of them are healthy, and with or
// without checks.
func TestCheckedIsReplaced(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		n := nodes[0]
		c := dialClient(t, Config{}, n.Started.Addr)
		register := map[string]func(value string) *Registration{
			"plain": func(value string) *Registration { return registerService(t, c, "a", value) },
			"healthy": func(value string) *Registration {
				return registerChecked(t, c, "a", value, newSwitchedCheck("").check())
			},
			"unhealthy": func(value string) *Registration {
				return registerChecked(t, c, "a", value, newSwitchedCheck(value).check())
			},
		}

		expect := func(kind, value string) {
			if kind == "unhealthy" {
				expectFiles(t, n, "a", "", value)
			} else {
				expectFiles(t, n, "a", value, "")
			}
		}

		for before, registerBefore := range register {
			for after, registerAfter := range register {
				first := registerBefore(before + "-1")
				expect(before, before+"-1")
				second := registerAfter(after + "-2")
				waitForEnd(t, before+" before "+after, first.Done())
				assert.T(t, errors.Is(first.Err(), ErrReplaced), before, after, first.Err())
				expect(after, after+"-2")
				assert.Equal(t, nil, second.Err())
				assert.Equal(t, nil, second.Close(shortContext(t)))
				expectFiles(t, n, "a", "", "")
			}
		}
	})
}

func TestServiceHealth(t *testing.T) {
	h := serviceHealth{check: &HealthCheck{Failures: 3, Interval: time.Second}}
	now := time.Now()
	for i, c := range []struct {
		result  string
		after   time.Duration
		reason  string
		changed bool
		pause   time.Duration
	}{
		{"refused", 0, "refused", false, 100 * time.Millisecond},
		{"refused", 0, "refused", false, 200 * time.Millisecond},
		{"refused", 0, "refused", true, 400 * time.Millisecond},
		{"", 0, "", true, time.Second},
		{"a", 0, "", false, time.Second},
		{"", 0, "", false, time.Second},
		{"a", 0, "", false, time.Second},
		{"b", 0, "", false, time.Second},
		{"c", 0, "c", true, time.Second},
		// so that a text with a time does not cause a write each time
		{"d", reasonInterval / 2, "c", false, time.Second},
		{"e", reasonInterval / 2, "e", false, time.Second},
		{"", 0, "", true, time.Second},
		{"f", 0, "", false, time.Second},
	} {
		now = now.Add(c.after)
		var err error
		if c.result != "" {
			err = errors.New(c.result)
		}
		reason, changed := h.note(err, now)
		assert.Equal(t, c.reason, reason, i)
		assert.Equal(t, c.changed, changed, i)
		assert.Equal(t, c.pause, h.pause(), i)
	}
}

// A service that has passed its check before is unlisted only after all its failures, at the usual interval.
func TestServiceHealthAfterPassedCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check, begun := newSwitchedCheck("refused").check(), time.Now()
		check.Passed, check.Interval, check.Failures = true, time.Minute, 3
		for reason := range check.Changes(t.Context()) {
			assert.Equal(t, "refused", fmt.Sprint(reason))
			break
		}
		assert.Equal(t, 2*time.Minute, time.Since(begun))
	})
}

// A reason that lasts is reported once, and one that differs at each check ever more rarely.
func TestNewReasonsOfUnhealthyService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		var reported []string
		check := HealthCheck{Interval: time.Second, Failures: 1, Run: func(context.Context) error {
			switch age := time.Since(begun); {
			case age == 0:
				return errors.New("refused")
			case age < time.Hour:
				return errors.New("status 400")
			default:
				return fmt.Errorf("minute %d, %v", int(age.Minutes()), age)
			}
		}}
		check.NewReason = func(reason error) { reported = append(reported, strings.Split(reason.Error(), ",")[0]) }
		ctx, cancel := context.WithTimeout(t.Context(), 95*time.Minute)
		defer cancel()
		for reason := range check.Changes(ctx) {
			reported = append(reported, reason.Error())
		}
		assert.Equal(t, []string{
			"refused", "status 400", "minute 60", "minute 60", "minute 62", "minute 64", "minute 70", "minute 80", "minute 90",
		}, reported)
	})
}

// A check that ignores its context fails in time. It runs once at a time.
func TestCheckHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var runs atomic.Int32
		r := checkRunner{check: &HealthCheck{Timeout: time.Second, Run: func(context.Context) error {
			if runs.Add(1) == 1 {
				<-release
			}
			return nil
		}}}

		begun := time.Now()
		for range 3 {
			assert.Equal(t, "no result within 1s", fmt.Sprint(r.run(t.Context())))
		}

		assert.Equal(t, 3*time.Second, time.Since(begun))
		assert.Equal(t, int32(1), runs.Load())
		close(release)
		assert.Equal(t, nil, r.run(t.Context()))
		assert.Equal(t, int32(2), runs.Load())
	})
}

// The tree has the reason as one short line without secrets.
func TestReasonText(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		c := dialClient(t, Config{}, n.Started.Addr)
		for text, want := range map[string]string{
			"":                           "the check failed without a message",
			"two\nlines\x1b[2J":          "two lines [2J",
			"bad \xff byte":              "bad \uFFFD byte",
			"http://u:secret@h/ refused": "http://u:…@h/ refused",
			strings.Repeat("ä", 4000):    strings.Repeat("ä", 248) + "…",
		} {
			r := registerChecked(t, c, "a", "10.0.0.1", HealthCheck{Run: func(context.Context) error { return errors.New(text) }})
			expectFiles(t, n, "a", "", want)
			assert.Equal(t, nil, r.Close(t.Context()))
		}
	})
}

func TestCheckHTTP(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("a redirect was followed")
	}))
	defer elsewhere.Close()

	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("/away", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, elsewhere.URL+"/login?token=secret", http.StatusFound)
	})
	mux.HandleFunc("/sick", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no database", http.StatusServiceUnavailable)
	})
	mux.HandleFunc("/hangs", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	mux.HandleFunc("/endless", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		w.WriteHeader(http.StatusInternalServerError)
		for r.Context().Err() == nil {
			_, _ = w.Write([]byte(strings.Repeat("x", 1000)))
		}
	})

	s := httptest.NewServer(mux)
	defer s.Close()
	for path, want := range map[string]string{
		"/ok":            "<nil>",
		"/none?key=1234": "GET " + s.URL + "/none: 404 Not Found: 404 page not found",
		"/away": "GET " + s.URL + "/away: 302 Found, and redirects are not followed: " + elsewhere.URL +
			"/login",
		"/sick":    "GET " + s.URL + "/sick: 503 Service Unavailable: no database",
		"/endless": "GET " + s.URL + "/endless: 500 Internal Server Error: " + strings.Repeat("x", maxCheckBody),
		"/hangs":   "no result within 100ms",
	} {
		run, err := CheckHTTP(s.URL + path)
		assert.Equal(t, nil, err)
		check := HealthCheck{Run: run, Timeout: 100 * time.Millisecond}
		if path != "/hangs" {
			check.Timeout = time.Minute
		}
		assert.Equal(t, want, fmt.Sprint((&checkRunner{check: &check}).run(t.Context())))
	}

	run, err := CheckHTTP("http://user:secret@" + closedAddr(t) + "/a?b")
	assert.Equal(t, nil, err)
	err = run(t.Context())
	assert.T(t, strings.HasSuffix(err.Error(), "/a: connect: connection refused"), err)
	assert.T(t, !strings.Contains(err.Error(), "secret"), err)
	for _, bad := range []string{"", "localhost:80", "ftp://a/", "http://", "http://a:secret@b:x/"} {
		_, err := CheckHTTP(bad)
		assert.T(t, err != nil && !strings.Contains(err.Error(), "secret"), bad, err)
	}
	_, err = CheckHTTP("127.0.0.1:80/health")
	assert.T(t, strings.Contains(err.Error(), "http://host:port/path"), err)
}

func TestCheckTCP(t *testing.T) {
	l, err := net.Listen("tcp", closedAddr(t))
	assert.Equal(t, nil, err)
	run, err := CheckTCP(l.Addr().String())
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, run(t.Context()))
	l.Close()
	assert.Equal(t, "connect to "+l.Addr().String()+": connect: connection refused", fmt.Sprint(run(t.Context())))
	for _, bad := range []string{"", "80", ":80", "a:"} {
		_, err := CheckTCP(bad)
		assert.T(t, err != nil, bad)
	}
}

func TestNoReplace(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startCluster(t, 1, steadyConfig())[0]
		c, late := dialClient(t, Config{}, n.Started.Addr), dialClient(t, Config{NoReplace: true}, n.Started.Addr)
		for reason, value := range map[string]string{"": "first", "sick": ""} {
			first := registerChecked(t, c, "a", "first", newSwitchedCheck(reason).check())
			expectFiles(t, n, "a", value, reason)
			for _, r := range []*Registration{
				registerService(t, late, "a", "late"),
				registerChecked(t, late, "a", "late", newSwitchedCheck("").check()),
			} {
				waitForEnd(t, "the late one", r.Done())
				assert.T(t, errors.Is(r.Err(), ErrReplaced), r.Err())
			}
			expectFiles(t, n, "a", value, reason)
			assert.Equal(t, nil, first.Err())
			assert.Equal(t, nil, first.Close(shortContext(t)))
			expectFiles(t, n, "a", "", "")
		}
		registerService(t, late, "a", "late")
		expectFiles(t, n, "a", "late", "")
	})
}
