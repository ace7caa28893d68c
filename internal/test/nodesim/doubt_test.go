package nodesim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// rivals are two programs with persistent sessions. The first holds a lock, and the second waits
// for it. Each has its own host.
type rivals struct {
	*world
	t              *testing.T
	seed           uint64        // of the test's own faults
	lease          time.Duration // of their sessions; 0: that of the cluster
	holder, waiter *client.Session
	service        *client.Registration // of the waiter's program
	held           *client.Lock
	granted        chan grantSeen // to the waiter
}

// grantSeen is the result of the waiter's call, and what was true when it returned.
type grantSeen struct {
	lock      *client.Lock
	err       error
	state     client.SessionState
	stillHeld bool
}

// expect fails in the form that the command mutants looks for.
func (r *rivals) expect(ok bool, otherwise string) {
	r.t.Helper()
	if !ok {
		r.t.Fatalf("seed %d: %s", r.seed, otherwise)
	}
}

func (r *rivals) must(err error) {
	r.t.Helper()
	if err != nil {
		r.expect(false, err.Error())
	}
}

func (r *rivals) doSteps(steps ...step) {
	r.t.Helper()
	for _, s := range steps {
		r.must(r.do(s))
	}
}

// startProgram returns a client on one of clientHosts, and its session.
func (r *rivals) startProgram(id int) (*client.Client, *client.Session) {
	p := r.hosts[rune(clientHosts[id])].newProcess("client")
	cfg := client.Config{DialContext: p.dial, Persistent: true, SessionLease: r.lease}
	if id == 1 {
		cfg.Keepalive = 4 * time.Second // the waiter keeps its connection on a slow network
	}
	c, err := cfg.Dial(p.ctx, strings.Join(r.layout.seeds(), ","))
	r.must(err)
	r.load.clients, r.load.processes = append(r.load.clients, c), append(r.load.processes, p)
	s, err := c.NewSession(p.ctx)
	r.must(err)
	return c, s
}

// awaitGrant expects that the waiter gets the lock, as its only holder.
func (r *rivals) awaitGrant() *client.Lock {
	r.t.Helper()
	select {
	case g := <-r.granted:
		r.must(g.err)
		r.expect(!g.stillHeld, "the lock has two holders")
		r.expect(g.state == client.SessionAlive, "a session in doubt has taken the lock")
		return g.lock
	case <-time.After(2 * time.Minute):
		r.expect(false, "the waiter does not get the lock")
		return nil
	}
}

// withRivals runs a test in a cluster of three.
func withRivals(t *testing.T, test func(*rivals)) { withRivalsIn(t, three, test) }

// withRivalsIn runs a test in a cluster with a layout.
func withRivalsIn(t *testing.T, l layout, test func(*rivals)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		r := &rivals{world: newWorld(on(l), 0), t: t}
		defer r.closeAndCheck(t)
		r.must(r.begin())
		r.load.close()
		r.startRivals()
		test(r)
	})
}

// startRivals starts both programs.
func (r *rivals) startRivals() {
	r.granted = make(chan grantSeen, 1)
	var c *client.Client
	var err error
	_, r.holder = r.startProgram(0)
	c, r.waiter = r.startProgram(1)
	r.service, err = c.Register(r.t.Context(), "/services", "a", nil)
	r.must(err)
	r.held, err = r.holder.Lock(r.t.Context(), "/rivals")
	r.must(err)
	go func() {
		l, err := r.waiter.Lock(r.t.Context(), "/rivals")
		r.granted <- grantSeen{l, err, r.waiter.State(), r.held.Context().Err() == nil}
	}()
	time.Sleep(time.Second) // until the waiter is in the queue
}

// survive expects that an outage costs the holder its lock, and that all else stays.
func (r *rivals) survive(begin, end action) {
	before, err := r.write("/before", "")
	r.must(err)
	r.doSteps(begin.on("abc"), sleep(proto.DefaultLease*4/5+time.Millisecond))
	r.expect(r.held.Context().Err() != nil, "a session in doubt holds its lock")
	r.doSteps(seconds(25))
	r.expect(r.holder.State() == client.SessionInDoubt && r.holder.Err() == nil, "the holder is not in doubt")
	r.expect(r.service.State() == client.SessionInDoubt, "the registration is not in doubt")

	r.doSteps(end.on("abc"))
	r.expect(r.awaitGrant().Token() < before, "the waiter has lost its place")
	r.doSteps(sleep(2 * proto.DefaultLease))
	r.expect(r.holder.State() == client.SessionAlive, "the holder's session is not alive")
	r.expect(errors.Is(r.held.Err(), client.ErrSessionLost), "the lock has returned")
	r.must(r.administer(func(ctx context.Context, c *client.Client) error {
		_, rev, err := c.Get(ctx, "/services/a")
		r.expect(err != nil || rev > 0 && rev < before, "the service has left the list")
		return err
	}))
}

// isolateHolder cuts the links between the holder and the members.
func (r *rivals) isolateHolder() {
	for _, name := range "abc" {
		r.net.Cut(r.hosts[rune(clientHosts[0])].net, r.hosts[name].net)
	}
}

// cutOffHolder expects that the cluster ends the session of a holder that it does not hear, and
// that the holder finds that out.
func (r *rivals) cutOffHolder() {
	r.isolateHolder()
	r.awaitGrant()
	r.expect(r.holder.State() == client.SessionInDoubt, "the holder is not in doubt")
	r.net.Reconnect()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	state, err := r.holder.AwaitChange(ctx, client.SessionInDoubt)
	r.must(err)
	r.expect(state == client.SessionEnded, "a session that the cluster has ended is alive")
}

// delayWaiter frees the lock while the waiter's renewals arrive within the lease, but are answered
// too late to prove that.
func (r *rivals) delayWaiter() {
	host := r.hosts[rune(clientHosts[1])].net
	host.SetDelay(proto.DefaultLease * 5 / 12)
	r.doSteps(sleep(2 * proto.DefaultLease))
	r.must(r.held.Unlock(r.t.Context()))
	r.doSteps(seconds(20))
	r.expect(r.waiter.State() == client.SessionInDoubt, "the waiter is not in doubt")
	host.SetDelay(0)
	r.awaitGrant()
}

var doubts = []struct {
	name string
	test func(*rivals)
}{
	{"all nodes pause", func(r *rivals) { r.survive(pause, resume) }},
	{"all nodes are killed", func(r *rivals) { r.survive(kill, start) }},
	{"the holder is cut off", (*rivals).cutOffHolder},
	{"the waiter gets late answers", (*rivals).delayWaiter},
}

// Only the cluster ends a persistent session, and its locks still have one holder.
func TestSessionsInDoubt(t *testing.T) {
	for _, d := range doubts {
		t.Run(d.name, func(t *testing.T) { withRivals(t, d.test) })
	}
}
