package clients

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/stalls"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	weekLimit    = time.Minute           // for each step; enough for an overloaded machine
	requestPause = 20 * time.Millisecond // between two requests to one service
)

// week has the cluster, the services and the requests of TestOrdinaryWeek.
type week struct {
	*testcluster.Cluster
	t        *testing.T
	admin    *client.Client
	stalls   *stalls.Meter
	shops    []*shop  // in the order of shopNames
	acts     *os.File // the standard output of all services
	greeting string   // the setting that the cluster has

	allow        allowance // for the next call of startRequests
	stopRequests func()
}

// shop is the service in one language.
type shop struct {
	*testcluster.Process // the latest; nil before the first start

	name, addr, dir string
	command         []string
	wasListed       atomic.Bool // it has answered, or another service has listed it
}

// shopAnswer is a service's answer to a request. All of it comes from the service's memory.
type shopAnswer struct {
	Greeting string   // its setting
	Servers  []string // the names of the active instances in its discovery
	Picked   string   // the address of one of them
	Denied   bool     // the discovery has raised Denied
	Stale    bool     // the settings or the discovery report a problem
}

func (a shopAnswer) hasAllServers() bool {
	isMissing := func(name string) bool { return !slices.Contains(a.Servers, name) }
	return !slices.ContainsFunc(shopNames(), isMissing) && a.Picked != ""
}

// allowance says what an answer may lack during an event.
type allowance struct {
	shortList bool // servers can be without a session, so that the cluster does not list them
	denial    bool // a rule forbids the list
}

func shopNames() []string { return []string{"go", "python", "typescript"} }

// newWeek starts the cluster, and prepares the services.
func newWeek(t *testing.T) *week {
	t.Helper()
	usePython(t)
	commands := [][]string{
		{buildProgram(t, ".", "./testdata/week") + "/week"},
		{"python3", absolute(t, pythonTests+"week.py")},
		{"node", webtest.BundleTypeScript(t, "tests/week.mjs") + "/week.mjs"},
	}
	w := &week{t: t, stalls: stalls.Measure(t), Cluster: testcluster.ForTest(t, testcluster.Config{Rights: []string{
		"read /config/shop/**", "write /services/shop/**", "write /shop/**",
	}})}
	for i, name := range shopNames() {
		addr := require.Value(testcluster.FreeAddr())(t)
		w.shops = append(w.shops, &shop{name: name, addr: addr, dir: t.TempDir(), command: commands[i]})
	}
	w.acts = require.Value(os.OpenFile(filepath.Join(t.TempDir(), "acts"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))(t)
	w.admin = require.Value(w.Admin.Dial(t.Context()))(t)
	t.Cleanup(func() {
		w.killShops()
		w.admin.Close()
		assert.Equal(t, nil, w.acts.Close())
	})
	w.setGreeting("the first setting")
	return w
}

// buildProgram builds a Go program of the module in a folder, and returns its directory.
func buildProgram(t *testing.T, folder, pkg string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	testenv.TrackSourcesIn(t, folder, pkg)
	assert.Equal(t, nil, testenv.BuildProgramsIn(folder, dir, pkg))
	return dir
}

func (w *week) startShops() {
	for _, s := range w.shops {
		cmd := exec.Command(s.command[0], slices.Concat(s.command[1:], []string{s.name, s.addr}, shopNames())...)
		cmd.Dir, cmd.Env, cmd.Stdout = s.dir, append(os.Environ(), w.User.Env()...), w.acts
		s.Process = require.Value(testcluster.Start(s.name, cmd))(w.t)
	}
}

// killShops kills the services, and shows their logs if the test has failed.
func (w *week) killShops() {
	for _, s := range w.shops {
		if s.Process == nil {
			continue
		}
		if s.Kill(); w.t.Failed() {
			w.t.Logf("%s:\n%s", s.name, s.Stderr.Tail())
		}
	}
}

// startNodes starts all nodes, and waits until they serve.
func (w *week) startNodes() {
	ctx, cancel := context.WithTimeout(w.t.Context(), weekLimit)
	defer cancel()
	assert.Equal(w.t, nil, w.Start())
	assert.Equal(w.t, nil, w.AwaitReady(ctx))
}

// run runs one of Doozer's programs as the administrator.
func (w *week) run(program string, args ...string) {
	w.t.Helper()
	cmd := w.Machines[0].Command(program, args...)
	cmd.Env = append(cmd.Env, w.Admin.Env()...)
	out, err := cmd.CombinedOutput()
	assert.Equal(w.t, nil, err, cmd, string(out))
}

// setGreeting changes the services' setting.
func (w *week) setGreeting(greeting string) {
	w.set("/config/shop/greeting", greeting)
	w.greeting = greeting
}

// set writes a file. It repeats the write, whose answer a stall can cost.
func (w *week) set(path, value string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), weekLimit)
	defer cancel()
	poll.Limit(weekLimit).UntilNil(w.t, path+" is written", func() error {
		_, err := w.admin.Set(ctx, path, client.Clobber, []byte(value))
		return err
	})
}

func (w *week) readActs() string { return webtest.ReadFile(w.t, w.acts.Name()) }

// ask sends one request to a service.
func (s *shop) ask(ctx context.Context) (answer shopAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, weekLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addr, nil)
	if err != nil {
		return answer, err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer, err
}

// startRequests sends requests to all services until stopRequests is called, or the test ends.
func (w *week) startRequests() {
	ctx, cancel := context.WithCancel(w.t.Context())
	var senders sync.WaitGroup
	allow := w.allow
	for _, s := range w.shops {
		senders.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(requestPause) {
				if err := w.checkRequest(ctx, s, allow); err != nil && ctx.Err() == nil {
					w.t.Errorf("a request to %s: %v", s.name, err)
					return
				}
			}
		})
	}
	w.stopRequests = func() {
		cancel()
		senders.Wait()
	}
	w.t.Cleanup(w.stopRequests)
}

// checkRequest sends a request. Once a service was listed, it has to answer each one, and never with its
// default setting.
func (w *week) checkRequest(ctx context.Context, s *shop, allow allowance) error {
	wasListed := s.wasListed.Load()
	answer, err := s.ask(ctx)
	if err != nil {
		return unless(!wasListed, "it was listed, and does not answer: %v", err)
	}
	isPickKnown := answer.Picked == ""
	for _, other := range w.shops {
		if other == s || slices.Contains(answer.Servers, other.name) {
			other.wasListed.Store(true)
		}
		isPickKnown = isPickKnown || answer.Picked == other.addr
	}
	isListRight := answer.hasAllServers() || allow.shortList || w.mayHaveLostLease()
	if answer.Denied {
		isListRight = allow.denial
	}
	return unless(isListRight && isPickKnown && answer.Greeting != "hello", "the wrong answer %+v", answer)
}

// mayHaveLostLease reports whether the machine has just stalled for so long that a session can have expired.
func (w *week) mayHaveLostLease() bool {
	const lease = 6 * time.Second // the default
	return w.stalls.LostSince(time.Now().Add(-2*lease)) > lease/2
}
