package reconnect

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

var fleetSize = flag.Int("clients", 10_000, "the size of the simulated fleet")

// detection is the longest silence before a client in a crowd suspects its node.
const detection = 6 * keepalive

// recovery is what a fault demands of a fleet.
type recovery struct {
	name      string
	necessary int           // handshakes
	nodes     int           // that can make them
	each      int           // handshakes that a client may begin within AttemptLimit
	slack     time.Duration // for detection and backoff
}

// Each fault calls check when the fleet can begin to return.
var faults = []struct {
	name  string
	cause func(f *fleet, check func(recovery))
}{
	{"kill", func(f *fleet, check func(recovery)) {
		moving := f.nodes[0].clients
		f.nodes[0].kill()
		check(recovery{necessary: moving, nodes: 2, each: 2, slack: maxBackoff})
	}},
	{"hung node", func(f *fleet, check func(recovery)) {
		f.nodes[0].stopped = true
		check(recovery{necessary: f.nodes[0].clients, nodes: 2, each: 2, slack: detection})
	}},
	{"sick node", func(f *fleet, check func(recovery)) {
		f.nodes[0].sick = true
		check(recovery{necessary: f.nodes[0].clients, nodes: 2, each: 2, slack: lease / 3})
	}},
	{"rolling restart", func(f *fleet, check func(recovery)) {
		for _, n := range f.nodes {
			spread := n.hint()
			n.refuses = true
			for _, c := range f.clients {
				if c.current.node == n {
					c.step(NodeLeaves{})
				}
			}
			down := f.now + spread + time.Second
			f.after(down-f.now, n.kill)
			check(recovery{name: n.name, necessary: n.clients, nodes: 2, each: 2, slack: spread + leaveJitter})
			f.runFor(max(down-f.now, 0))
			n.refuses = false
			f.runFor(2 * time.Second)
		}
	}},
	{"pause", pauseAll},
	{"outage", func(f *fleet, check func(recovery)) {
		f.eachNode((*modelNode).kill)
		f.runFor(10 * time.Second)
		f.eachNode(func(n *modelNode) {
			n.refuses, n.waits = false, true
			f.after(time.Second, func() { n.waits = false })
		})
		check(recovery{necessary: len(f.clients), nodes: 3, each: 3, slack: time.Second + maxBackoff + maxExtraPause})
	}},
}

func pauseAll(f *fleet, check func(recovery)) {
	f.eachNode(func(n *modelNode) { n.stopped = true })
	f.runFor(13 * time.Second)
	f.eachNode((*modelNode).resume)
	check(recovery{nodes: 3, each: 2, slack: maxBackoff})
}

func (f *fleet) eachNode(do func(*modelNode)) {
	for _, n := range f.nodes {
		do(n)
	}
}

// resetCounts returns the most handshakes that a client has begun, and those of all nodes.
func (f *fleet) resetCounts() (most, computed int) {
	for _, c := range f.clients {
		most, c.begun = max(most, c.begun), 0
	}
	computed, f.computed = f.computed, 0
	return most, computed
}

// awaitReturn runs the fleet until it is back, and returns the bounds that it has broken.
func (f *fleet) awaitReturn(r recovery) (broken []string) {
	least := time.Duration(r.necessary) * handshakeCost / time.Duration(r.nodes)
	begun, limit := f.now, 2*least+r.slack
	for f.now-begun <= limit && slices.ContainsFunc(f.clients, func(c *modelClient) bool { return !c.isBack() }) {
		f.runFor(100 * time.Millisecond)
	}
	took := f.now - begun
	most, computed := f.resetCounts()
	f.t.Logf("%s back in %v (least %v, limit %v); %d handshakes (%d necessary); a client began up to %d",
		r.name, took, least, limit, computed, r.necessary, most)

	if took > limit {
		broken = append(broken, fmt.Sprint("the fleet is not back after ", limit))
	}
	allowed := r.each
	if took > AttemptLimit { // attempts end, and a client also dials its own node
		allowed = len(f.nodes) * int(1+took/AttemptLimit)
	}
	if most > allowed {
		broken = append(broken, fmt.Sprintf("a client has begun %d handshakes, not %d", most, allowed))
	}
	if allowed := 2*r.necessary + len(f.clients)/10; computed > allowed {
		broken = append(broken, fmt.Sprintf("the nodes have made %d handshakes, not %d", computed, allowed))
	}
	return broken
}

func simulate(t *testing.T, cause func(*fleet, func(recovery)), patience time.Duration) (broken []string) {
	f := newFleet(t, *fleetSize, 0)
	f.patience = patience
	cause(f, func(r recovery) { broken = append(broken, f.awaitReturn(r)...) })
	return broken
}

// A fleet is back within twice the time of its necessary handshakes, plus detection and backoff. No
// client begins more than one handshake with a node.
func TestFleetReturns(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			for _, bound := range simulate(t, fault.cause, 0) {
				t.Error(bound)
			}
		})
	}
}

// The planted bug: a client gives a handshake up after 5 s, and dials again.
func TestImpatientFleetFails(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	broken := simulate(t, pauseAll, 5*time.Second)
	if !strings.Contains(fmt.Sprint(broken), "a client has begun") {
		t.Error("the bound on handshakes holds:", broken)
	}
}
