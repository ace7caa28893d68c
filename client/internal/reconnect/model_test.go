package reconnect

import (
	"container/heap"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/modeltest"
)

// The model of a fleet: each client has a real Machine, and a session without locks.
const (
	handshakeCost = 2500 * time.Microsecond // so a node makes 400 a second
	loginTime     = 20 * time.Millisecond   // from the node's work to the client's result
	roundTrip     = time.Millisecond
	lease         = 6 * time.Second
	keepalive     = time.Second
	maxBackoff    = 2 * time.Second
)

type task struct {
	at    Time
	order int
	do    func()
}

type agenda []task

func (a agenda) Len() int      { return len(a) }
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a agenda) Less(i, j int) bool {
	return a[i].at < a[j].at || a[i].at == a[j].at && a[i].order < a[j].order
}
func (a *agenda) Push(any) {}
func (a *agenda) Pop() any { return nil }

type fleet struct {
	t       *testing.T
	now     Time
	agenda  agenda
	planned int
	nodes   []*modelNode
	clients []*modelClient

	balancer *rand.Rand    // chooses the node of each connection; nil: clients have all addresses
	apart    time.Duration // what another region adds to a round trip
	moves    int           // of all clients
	computed int           // handshakes, by all nodes
	patience time.Duration // if not 0, a planted bug: clients give a handshake up after it

	neverLate    bool // calls ask no second node, for comparison
	noRedials    bool // for comparison: no redials, and a node without quorum marks no answer
	ignoresHints bool // a planted bug
	longestCall  time.Duration

	holdsLocks    bool          // each session has a lock, so its renewals are late as calls are
	oldestSession time.Duration // the greatest age at which a session was renewed
}

// hideNodes lets clients reach the nodes only through a load balancer, which notices no failure.
func (f *fleet) hideNodes() {
	f.balancer = f.clients[0].machine.random
	for _, c := range f.clients {
		c.machine.current.addr = "lb"
		c.step(Addresses{Found: c.machine.book.Found, Given: []string{"lb"}})
	}
}

func (f *fleet) nodeAt(addr string) *modelNode {
	switch {
	case f.balancer == nil:
		return f.nodes[addr[0]-'a']
	case addr == "lb":
		return f.nodes[f.balancer.IntN(len(f.nodes))]
	}
	return &modelNode{fleet: f, refuses: true}
}

func (f *fleet) after(d time.Duration, do func()) {
	f.planned++
	f.agenda = append(f.agenda, task{f.now + d, f.planned, do})
	heap.Push(&f.agenda, nil)
}

func (f *fleet) runFor(d time.Duration) {
	end := f.now + d
	for f.agenda[0].at <= end {
		next := f.agenda[0]
		heap.Pop(&f.agenda)
		f.agenda, f.now = f.agenda[:len(f.agenda)-1], next.at
		next.do()
	}
	f.now = end
}

// newFleet returns a fleet at rest, whose clients have started at the rate of one node.
func newFleet(t *testing.T, size int, apart time.Duration) *fleet {
	f := &fleet{t: t, apart: apart}
	found := make(map[string]string)
	for _, name := range []string{"a", "b", "c"} {
		f.nodes = append(f.nodes, &modelNode{fleet: f, name: name})
		found[name] = name
	}
	random := modeltest.Rand(t).Rand
	for i := range size {
		c := &modelClient{
			fleet: f, links: make(map[LinkID]*modelLink), timerAt: Never, renewAt: Never,
			machine: New(Config{Keepalive: keepalive, MaxBackoff: maxBackoff}, random),
			home:    f.nodes[i%len(f.nodes)],
		}
		f.clients = append(f.clients, c)
		f.after(handshakeCost, func() { c.step(Addresses{Found: found}) })
		f.after(time.Duration(size)*handshakeCost-f.now+time.Second+time.Duration(random.Int64N(int64(lease/3))), func() {
			c.renewed = f.now
			c.tick()
			c.renew()
		})
		f.runFor(handshakeCost)
	}
	f.runFor(5 * time.Second)
	f.resetCounts()
	return f
}

// modelNode answers requests at once, and makes one handshake after another. It skips those of
// clients that have left.
type modelNode struct {
	*fleet
	name       string
	refuses    bool          // new connections
	stopped    bool          // its kernel still accepts them
	waits      bool          // for its cluster, after a start
	sick       bool          // it marks its answers
	latency    time.Duration // that load adds to each answer
	overloaded bool          // answers also wait for the queue of handshakes
	cutOff     bool          // it answers no call
	clients    int

	queue   []*modelLink
	working bool
	held    []func() // what it does when it continues
}

func (n *modelNode) whenRunning(do func()) {
	if n.stopped {
		n.held = append(n.held, do)
	} else {
		do()
	}
}

func (n *modelNode) resume() {
	n.stopped = false
	for i, do := range n.held {
		n.after(time.Duration(i)*10*time.Microsecond, do)
	}
	n.held = nil
}

func (n *modelNode) kill() {
	n.refuses = true
	for _, c := range n.fleet.clients {
		for _, id := range slices.Sorted(maps.Keys(c.links)) {
			if l := c.links[id]; l != nil && l.node == n {
				c.step(Ended{Link: id})
			}
		}
	}
}

func (n *modelNode) delay() time.Duration {
	if n.overloaded {
		return n.latency + time.Duration(len(n.queue))*handshakeCost
	}
	return n.latency
}

func (n *modelNode) hint() time.Duration {
	if n.ignoresHints {
		return 0
	}
	return min(time.Duration(n.clients/100)*100*time.Millisecond, maxSpread)
}

func (n *modelNode) work() {
	for len(n.queue) > 0 && !n.working {
		l := n.queue[0]
		if n.queue = n.queue[1:]; l.closed {
			continue
		}
		n.working = true
		n.computed++
		n.after(handshakeCost+loginTime, l.logIn)
		n.after(handshakeCost, func() {
			n.working = false
			n.whenRunning(n.work)
		})
	}
}

type modelLink struct {
	client   *modelClient
	node     *modelNode
	id       LinkID
	loggedIn bool
	used     bool
	closed   bool
	progress uint64
	renewed  bool
	sick     bool // the latest answer was marked

	progressDue bool
	renewal     Time // when the open one was sent, or 0

	calls   []*modelCall
	backlog Backlog
	checkAt Time
	late    bool
}

func (l *modelLink) distance() time.Duration {
	if l.node == l.client.home {
		return roundTrip
	}
	return roundTrip + l.node.apart
}

func (l *modelLink) ask(then func()) {
	l.node.after(l.distance()+l.node.delay(), func() {
		l.node.whenRunning(func() {
			if l.closed {
				return
			}
			l.progress++
			if l.client.machine.State() == Suspect {
				l.client.step(Heard{l.id})
			}
			if l.sick != l.node.sick {
				l.sick = l.node.sick
				l.client.step(Sickness{l.id, l.sick})
			}
			then()
		})
	})
}

func (l *modelLink) logIn() {
	l.ask(func() {
		if l.loggedIn = true; l.node.waits {
			l.client.step(NotReady{l.id})
			return
		}
		l.client.step(Identified{l.id, l.node.name})
		l.client.step(Admitted{Link: l.id, Node: l.node.name})
		if !l.node.cutOff {
			l.client.step(Proved{Link: l.id, Quorum: true})
		} else {
			l.node.after(ConnectLimit, func() { l.client.step(Proved{Link: l.id}) })
		}
	})
}

type modelClient struct {
	*fleet
	machine          *Machine
	home             *modelNode    // the node in its region
	renewalTime      time.Duration // the latency of the latest answered renewal
	route            []*modelNode  // the next choices of the balancer for this client
	links            map[LinkID]*modelLink
	current          *modelLink
	call             *modelCall // the open one of keepCalling
	timerAt, renewAt Time
	renewed          Time // 0: the session has not begun
	begun            int  // handshakes
}

// wakeAt calls do at a time, unless the timer is set to an earlier one.
func (c *modelClient) wakeAt(timer *Time, at Time, do func()) {
	if at < *timer {
		*timer = at
		c.after(at-c.now, func() {
			if *timer == at {
				*timer = Never
				do()
			}
		})
	}
}

func (c *modelClient) step(e Event) {
	if c.noRedials {
		c.machine.redials.latest, c.machine.urgency.dialedAt = Never/2, Never/2
	}
	for _, action := range c.machine.Step(c.now, e) {
		c.carryOut(action)
	}
	if at := c.machine.Deadline(); at <= c.now {
		c.t.Fatalf("after %#v the deadline is %v, at %v", e, at, c.now)
	} else if at != Never {
		c.wakeAt(&c.timerAt, at, func() { c.step(Timer{}) })
	}
}

func (c *modelClient) carryOut(action Action) {
	switch a := action.(type) {
	case Connect:
		n := c.nodeAt(a.Addr)
		if a.Addr == "lb" && len(c.route) > 0 {
			n, c.route = c.route[0], c.route[1:]
		}
		c.links[a.Link] = &modelLink{client: c, node: n, id: a.Link, checkAt: Never}
		distance := c.links[a.Link].distance()
		c.after(distance, func() {
			if n.refuses {
				c.step(Ended{Link: a.Link, Broken: true})
			} else {
				c.step(Connected{a.Link, distance})
			}
		})
	case Handshake:
		c.beginHandshake(c.links[a.Link], a.Limit)
	case Repeat:
		c.current.repeatCalls(c.links[a.Link])
	case Use:
		if a.Why != Start {
			c.moves++
		}
		c.current = c.links[a.Link]
		c.current.used = true
		c.current.node.clients++
	case Drop:
		l := c.links[a.Link]
		if l.closed = true; l.used {
			l.node.clients--
		}
		delete(c.links, a.Link)
	case Ping:
		c.links[a.Link].ask(func() {})
	case CheckQuorum:
		c.current.checkQuorum(a.Timed)
	case AskProgress:
		if a.WithRenewal {
			c.current.progressDue = true
		} else {
			c.askProgress(c.current)
		}
	case Enter:
		c.after(0, c.resumeCall)
		if a.To == Ready && c.renewed > 0 {
			c.wakeAt(&c.renewAt, c.now, c.renew)
		}
	}
}

func (c *modelClient) askProgress(l *modelLink) {
	l.progressDue = false
	l.ask(func() { c.step(Hint{l.node.hint()}) })
}

func (c *modelClient) beginHandshake(l *modelLink, limit time.Duration) {
	if l.loggedIn {
		l.logIn()
		return
	}
	c.begun++
	l.node.queue = append(l.node.queue, l)
	l.node.whenRunning(l.node.work)
	if c.patience > 0 {
		limit = c.patience
	}
	c.after(limit, func() {
		if !l.loggedIn {
			c.step(Ended{Link: l.id})
		}
	})
}

func (c *modelClient) tick() {
	l := c.current
	c.step(Tick{Link: l.id, Progress: l.progress, Renewed: l.renewed})
	l.renewed = false
	c.after(keepalive/TicksPerKeepalive, c.tick)
}

// renew acts as the client's renewer does, and closes the links that have drained.
func (c *modelClient) renew() {
	var open []time.Duration
	for _, id := range slices.Sorted(maps.Keys(c.links)) {
		if l := c.links[id]; l.renewal > c.renewed {
			open = append(open, c.now-l.renewal)
		} else if l.used && l != c.current {
			c.step(Ended{Link: id})
		}
	}

	age, l := c.now-c.renewed, c.current
	step, pause := NextRenewalStep(age, lease, open, true)
	switch {
	case step == Wait:
	case c.machine.State().Serves() && l.renewal <= c.renewed:
		l.renewal, pause = c.now, hedgeGap(lease)
		if l.progressDue {
			c.askProgress(l)
		}
		c.sendRenewal(l)
	default:
		pause = RetryWithin(lease)
		c.step(CallWaits{})
		if age >= HedgeAfter(lease) {
			late := RenewalLate{Left: lease - age}
			if c.holdsLocks && age < LostAfter(lease) {
				late.Within = RetryWithin(lease)
			}
			c.step(late)
		}
	}
	if c.balancer != nil { // elsewhere the event has no effect
		pause = min(pause, c.reportOverdue(age))
	}
	c.wakeAt(&c.renewAt, c.now+pause, c.renew)
}

func (c *modelClient) sendRenewal(l *modelLink) {
	noteAnswer := func() {
		c.renewalTime = c.now - l.renewal
		c.oldestSession = max(c.oldestSession, c.now-c.renewed)
		c.renewed, l.renewed = max(c.renewed, l.renewal), true
		c.step(RenewalDone{})
	}
	if c.holdsLocks {
		l.send(&modelCall{then: noteAnswer})
		return
	}
	l.ask(func() {
		if !l.node.cutOff {
			noteAnswer()
		}
	})
}

func (c *modelClient) reportOverdue(age time.Duration) (pause time.Duration) {
	overdue, pause := CheckOverdue(age, lease, c.renewalTime, !c.holdsLocks || age >= LostAfter(lease))
	if overdue.Left > 0 {
		c.step(overdue)
	}
	return pause
}

// isBack reports whether the client uses a node that works, and stays there.
func (c *modelClient) isBack() bool {
	n := c.current.node
	return c.machine.State() == Ready && !n.stopped && !n.refuses && !n.sick
}
