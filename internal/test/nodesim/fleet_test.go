package nodesim

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// A fleet has so many clients at node a that they spread over more than a second. Most of them only
// hold a connection, which costs the simulation little.
const (
	idleClients   = 1200
	fleetPrograms = 40
	fleetSpread   = 1200 * time.Millisecond
	fleetFile     = "/fleet/config"
)

// fleet is programs with a mirror and a session each.
type fleet struct {
	mirrors  []*client.Mirror
	sessions []*client.Session
	clients  []*client.Client

	mu    sync.Mutex
	dials []time.Time
	log   strings.Builder
}

// Write receives the log of the programs.
func (f *fleet) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

// takeEvents returns when programs have dialed since the last call, and what they have logged.
func (f *fleet) takeEvents() (dials []time.Time, log string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	dials, log, f.dials = f.dials, f.log.String(), nil
	f.log.Reset()
	return dials, log
}

// start connects all clients to node a. The renewals of the sessions are evenly spaced.
func (f *fleet) start(t *testing.T, w *world) {
	dial := func(cfg client.Config) *client.Client {
		c, err := cfg.Dial(t.Context(), addrOf('a'))
		assert.Equal(t, nil, err)
		f.clients = append(f.clients, c)
		return c
	}
	for range idleClients {
		dial(client.Config{DialContext: w.desk.dial, Pinned: true})
	}

	cfg := client.Config{Log: slog.New(slog.NewTextHandler(f, nil))}
	cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		f.mu.Lock()
		f.dials = append(f.dials, time.Now())
		f.mu.Unlock()
		return w.desk.dial(ctx, network, addr)
	}
	for i := range fleetPrograms {
		cfg.Persistent = i%2 == 0
		c := dial(cfg)
		m, err := c.Mirror(t.Context(), fleetFile)
		assert.Equal(t, nil, err)
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		f.mirrors, f.sessions = append(f.mirrors, m), append(f.sessions, s)
		time.Sleep(2 * time.Second / fleetPrograms)
	}
	time.Sleep(client.DefaultKeepalive + time.Second/10) // until each has asked for its progress
	f.takeEvents()
}

// expectUpToDate changes the file, and checks that all mirrors follow and all sessions live.
func (f *fleet) expectUpToDate(t *testing.T, w *world) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	rev, err := w.write(fleetFile, fmt.Sprint(w.now()))
	assert.Equal(t, nil, err)
	for i, m := range f.mirrors {
		_, err := m.Await(ctx, rev)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, f.sessions[i].Err())
	}
}

// withFleet runs a test in a cluster of three whose node a has a fleet.
func withFleet(t *testing.T, test func(t *testing.T, w *world, f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		w, f := newWorld(on(three), 0), new(fleet)
		defer w.closeAndCheck(t)
		defer func() {
			for _, c := range f.clients {
				c.Close()
			}
		}()
		assert.Equal(t, nil, w.begin())
		w.load.close()
		f.start(t, w)
		test(t, w, f)
	})
}

// A busy node answers late. If its clients dialed other nodes for that, they would overload all.
// They still keep their sessions when it is silent because its host has no power.
func TestFleetIsPatient(t *testing.T) {
	withFleet(t, func(t *testing.T, w *world, f *fleet) {
		assert.Equal(t, nil, w.do(pause.on("a")))
		time.Sleep(1600 * time.Millisecond)
		assert.Equal(t, nil, w.do(resume.on("a")))
		time.Sleep(3 * time.Second)
		dials, log := f.takeEvents()
		assert.Equal(t, 0, len(dials), log)

		assert.Equal(t, nil, w.do(cutPower.on("a")))
		f.expectUpToDate(t, w)
		time.Sleep(6 * time.Second)
		f.expectUpToDate(t, w)
	})
}

// The clients of a node that ends arrive at the others over time, and a node that is stopped serves
// them for that long. A restart of each node then costs no session, and no mirror reads again.
func TestFleetMovesGradually(t *testing.T) {
	for _, end := range []action{kill, stop} {
		t.Run(string(end), func(t *testing.T) {
			withFleet(t, func(t *testing.T, w *world, f *fleet) {
				begun := time.Now()
				assert.Equal(t, nil, w.do(end.on("a")))
				time.Sleep(fleetSpread + time.Second/2)
				dials, log := f.takeEvents()
				assert.Equal(t, fleetPrograms, strings.Count(log, "msg=connected"), log)
				assert.Equal(t, end == kill, strings.Contains(log, "connection lost"), log)
				late := slices.DeleteFunc(dials, func(at time.Time) bool { return at.Sub(begun) < fleetSpread/6 })
				assert.T(t, len(late) > fleetPrograms/4, len(late))
				f.expectUpToDate(t, w)

				steps := slices.Concat([]step{awaitEnd.on("a"), start.on("a"), expectWhole.on("")}, restarted("bca"))
				for _, s := range steps {
					assert.Equal(t, nil, w.do(s))
				}
				f.expectUpToDate(t, w)
				_, later := f.takeEvents()
				assert.T(t, !strings.Contains(log+later, fleetFile), log, later) // a mirror logs when it reads again
			})
		})
	}
}
