package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/test/kit/poll"
)

// TestOrdinaryWeek takes a service in each language through the routine events of a secure cluster, with
// the default lease, and under steady requests. Only the power cut restarts the services. After each event
// they have to be right again: see week.awaitRight.
//
// The services follow the libraries' READMEs. Each has one client, settings and a discovery with saved
// copies, and a registration in the background. It answers a request with a shopAnswer.
//
// Each service is a candidate in three elections, which are named after the services. It keeps the
// leadership of its own, and resigns from the others at once. So each library meets each event both as a
// leader and as a waiter. A leader writes its token to /shop/worked/NAME. It prints the election, its name
// and its token until the library tells it to stop.
func TestOrdinaryWeek(t *testing.T) {
	t.Parallel()
	w := newWeek(t)
	for _, event := range []struct {
		name  string
		cause func()
		allow allowance // until the services are right again
	}{
		{"a first start in an outage", w.startWithoutCopies, allowance{shortList: true}},
		// The session of a killed service can expire before its successor has registered.
		{"a start after a power cut", w.startFromCopies, allowance{shortList: true}},
		{"a late client file", w.rotateLate, allowance{shortList: true}},
		{"a rule against their paths", func() { w.forbidAndUndo("/config/**", "/services/**", "/shop/leaders/**") }, allowance{denial: true}},
		// A user who may write nothing cannot renew sessions.
		{"a rule against everything", func() { w.forbidAndUndo("/**") }, allowance{denial: true, shortList: true}},
		{"a restore", w.restore, allowance{}},
		{"a restart of all nodes", w.restartNodes, allowance{}},
	} {
		t.Log(event.name)
		began := time.Now()
		w.allow = event.allow
		w.startRequests()
		event.cause()
		w.awaitRight("after " + event.name)
		w.stopRequests()
		assert.Equal(t, nil, checkOneLeader(w.readActs()))
		t.Logf("right again after %v", time.Since(began).Round(100*time.Millisecond))
	}
}

// startWithoutCopies is a machine's first start. The services wait for the cluster, since they have no settings.
func (w *week) startWithoutCopies() {
	w.Kill()
	w.startShops()
	for _, s := range w.shops[1:] { // Go waits within its call
		w.await(s.name+" waits for the cluster", func() error {
			return unless(strings.Contains(s.Stderr.String(), "waiting for the cluster"), "it has not said so")
		})
	}
	for _, s := range w.shops {
		answer, err := s.ask(w.t.Context())
		assert.NotEqual(w.t, nil, err, s.name, "serves without settings:", answer)
	}
	w.startNodes()
}

// startFromCopies kills the nodes and the services. The services are back first, and serve from their copies.
func (w *week) startFromCopies() {
	for _, s := range w.shops {
		w.await(s.name+" has saved its copies", func() error { return w.checkCopies(s) })
	}
	w.stopRequests()
	w.Kill()
	w.killShops()

	w.startShops()
	w.awaitAnswers("it serves from its copies", func(a shopAnswer) bool {
		return a.Greeting == w.greeting && a.Stale && a.hasAllServers()
	})
	w.startRequests()
	w.startNodes()
}

// checkCopies returns an error unless a service's saved copies have the greeting and all servers.
func (w *week) checkCopies(s *shop) error {
	wanted := map[string]string{w.greeting: "config.copy"}
	for _, other := range w.shops {
		wanted[other.addr] = "shops.copy"
	}
	for value, file := range wanted {
		if text, _ := os.ReadFile(filepath.Join(s.dir, file)); !strings.Contains(string(text), value) {
			return fmt.Errorf("%s lacks %q: %s", file, value, text)
		}
	}
	return nil
}

// rotateLate removes the services' secret, and delivers the new client file only after their sessions have expired.
func (w *week) rotateLate() {
	next := w.User.File + ".new"
	w.run("doozer", "user", "secret", "app", "-save", next)
	w.run("doozer", "user", "secret", "app", "remove", "-f")
	w.awaitShutOut(func() {
		w.await("the sessions have expired", func() error { return w.checkValues("/services/shop/*", nil) })
	})
	assert.Equal(w.t, nil, os.Rename(next, w.User.File))
}

// forbidAndUndo takes the permissions for some globs from the services, for a few seconds.
func (w *week) forbidAndUndo(globs ...string) {
	for _, glob := range globs {
		w.run("doozer", "user", "rule", "app", "none", glob, "-f")
	}
	w.awaitShutOut(func() { time.Sleep(2 * time.Second) })
	for _, glob := range globs {
		w.run("doozer", "user", "rule", "app", "remove", glob, "-expose")
	}
}

// awaitShutOut waits until the services know that they are refused, and then calls meanwhile. They have to
// keep their last settings, and must not see newer ones.
func (w *week) awaitShutOut(meanwhile func()) {
	w.awaitAnswers("it reports a problem", func(a shopAnswer) bool { return a.Stale })
	known := w.greeting
	w.setGreeting("hidden from " + known)
	meanwhile()
	for _, s := range w.shops {
		answer, err := s.ask(w.t.Context())
		assert.Equal(w.t, nil, err, s.name)
		assert.Equal(w.t, known, answer.Greeting, s.name)
	}
}

// restore loses all disks, and restores a snapshot that lacks the latest setting and a fourth server.
func (w *week) restore() {
	snapshot, saved := filepath.Join(w.t.TempDir(), "week.snap"), w.greeting
	w.run("doozer-backup", "snapshot", "-o", snapshot)
	w.setGreeting("lost by the restore")
	w.set("/services/shop/"+slowServer, w.shops[0].addr)
	w.awaitGreeting()
	w.awaitAnswers("it has the fourth server", func(a shopAnswer) bool { return slices.Contains(a.Servers, slowServer) })

	assert.Equal(w.t, nil, w.Wipe())
	w.run("doozerd", "-config", w.Machines[0].SettingsFile(), "-restore-journal", snapshot)
	w.greeting = saved
	w.startNodes()
	w.awaitEndOfRelisting()
}

// slowServer stands for a server that does not register again after the restore. The three services are
// back so soon that a caller which drops its list would rarely be caught without it.
const slowServer = "slow"

// awaitEndOfRelisting waits for the end of a restored cluster's first lease. Within it the services have to
// register again, and have to keep slowServer in their lists.
func (w *week) awaitEndOfRelisting() {
	ctx, cancel := context.WithTimeout(w.t.Context(), weekLimit)
	defer cancel()
	var wereListed bool
	w.await("the cluster grants locks", func() error {
		areListed, lacking := w.checkListed() == nil, ""
		for _, s := range w.shops {
			if answer, err := s.ask(ctx); err == nil && !slices.Contains(answer.Servers, slowServer) {
				lacking = s.name
			}
		}
		begun, _, err := w.admin.Get(ctx, ctl.Begun)
		if err != nil || !services.IsRelisting(begun) {
			return err
		}
		assert.T(w.t, lacking == "", lacking, "has dropped a server that may still run")
		wereListed = wereListed || areListed
		return services.ErrRelisting
	})
	assert.T(w.t, wereListed || w.mayHaveLostLease(), "the services were not listed within a lease")
}

// restartNodes stops all nodes at once, and starts them when the leaders have given up, after about a lease.
func (w *week) restartNodes() {
	ctx, cancel := context.WithTimeout(w.t.Context(), weekLimit)
	defer cancel()
	assert.Equal(w.t, nil, w.Stop(ctx))
	w.await("the leaders have stopped their work", func() error {
		before := w.readActs()
		time.Sleep(500 * time.Millisecond) // ten of their pauses
		return unless(w.readActs() == before, "one still acts")
	})
	w.startNodes()
}

// awaitRight waits until the services have caught up, are listed, lead their elections, and list each
// other. Then it changes a setting, which they have to see.
func (w *week) awaitRight(greeting string) {
	w.awaitGreeting()
	for _, s := range w.shops {
		w.await(s.name+" leads", func() error { return w.checkLeader(s.name) })
	}
	w.await("all servers are listed", w.checkListed)
	w.awaitAnswers("it is current, and has exactly these servers", func(a shopAnswer) bool {
		return !a.Stale && a.hasAllServers() && len(a.Servers) == len(w.shops)
	})
	w.setGreeting(greeting)
	w.awaitGreeting()
}

func (w *week) awaitGreeting() {
	w.awaitAnswers(fmt.Sprintf("it has the setting %q", w.greeting), func(a shopAnswer) bool { return a.Greeting == w.greeting })
}

// checkListed returns an error unless the cluster lists exactly the three services.
func (w *week) checkListed() error {
	var addrs []string
	for _, s := range w.shops {
		addrs = append(addrs, s.addr)
	}
	return w.checkValues("/services/shop/*", addrs)
}

// checkLeader returns an error unless all services are candidates in an election, and its namesake leads and works.
func (w *week) checkLeader(name string) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), weekLimit)
	defer cancel()
	leader, err := w.admin.Election("/shop/leaders/" + name).Leader(ctx)
	if err != nil || string(leader.Value) != name {
		return fmt.Errorf("the leader is %q (%v)", leader.Value, err)
	}
	if err := w.checkValues("/shop/leaders/"+name+"/*", shopNames()); err != nil {
		return err
	}
	return w.checkValues("/shop/worked/"+name, []string{fmt.Sprint(leader.Token)})
}

// checkValues returns an error unless the files of a glob have exactly some values, in any order.
func (w *week) checkValues(glob string, want []string) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), weekLimit)
	defer cancel()
	var got []string
	for f, err := range w.admin.Walk(ctx, glob) {
		if err != nil {
			return err
		}
		got = append(got, string(f.Value))
	}
	slices.Sort(got)
	return unless(slices.Equal(got, slices.Sorted(slices.Values(want))), "%s has %q, and not %q", glob, got, want)
}

// checkOneLeader returns an error if a leader has acted after its successor. acts has the lines that
// the leaders have printed, in their order.
func checkOneLeader(acts string) error {
	type term struct {
		leader string
		token  int64
	}
	latest := make(map[string]term) // by election
	for line := range strings.Lines(acts) {
		var election string
		var now term
		if !strings.HasSuffix(line, "\n") { // it is still being written
			break
		}
		if _, err := fmt.Sscanln(line, &election, &now.leader, &now.token); err != nil {
			return fmt.Errorf("the act %q: %w", line, err)
		}
		if before := latest[election]; now != before && now.token <= before.token {
			return fmt.Errorf("the election %s has two leaders: %v has acted after %v", election, now, before)
		}
		latest[election] = now
	}
	return unless(len(latest) == len(shopNames()), "only these elections had a leader: %v", latest)
}

// await waits until check returns nil. It fails the test early if a service has ended, or a request has failed.
func (w *week) await(what string, check func() error) {
	w.t.Helper()
	poll.Limit(weekLimit).UntilNil(w.t, what, func() error {
		for _, s := range w.shops {
			if !s.Alive() {
				w.t.Fatalf("%s has ended: %v", s.name, s.Cmd.ProcessState)
			}
		}
		if w.t.Failed() {
			w.t.FailNow()
		}
		return check()
	})
}

// awaitAnswers waits until each service gives a fitting answer.
func (w *week) awaitAnswers(what string, fits func(shopAnswer) bool) {
	w.t.Helper()
	for _, s := range w.shops {
		w.await(s.name+": "+what, func() error {
			answer, err := s.ask(w.t.Context())
			return unless(err == nil && fits(answer), "%+v (%v)", answer, err)
		})
	}
}
