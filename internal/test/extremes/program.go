package extremes

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/test/kit/worktest"
)

// Call is a verb, a route, or a call of etcd's API.
type Call struct {
	Name string
	Kind Kind
	// Dial opens a connection as the user. If answers is nil, the connection never reads an answer.
	Dial func(answers *Answers) (Conn, error)
}

// Kind says how a program uses a call.
type Kind int

// The kinds of calls.
const (
	Ordinary Kind = iota
	Refused       // a restricted user gets errors, or no answer, for all shapes or nearly all
	Rich          // has so many shapes that programs use it more often
	Filling       // as Rich, and writes files: each program has such a call
)

// Conn is a connection of the user. All its writes to the network use Write of this package.
type Conn interface {
	// Send sends one request without waiting for its answer, and returns its length.
	Send(call string, s *Source) (bytes int, err error)
	Close() error
}

// Write writes to a connection, and gives up if the node does not read.
func Write(conn net.Conn, data []byte) (written int, err error) {
	if err := conn.SetWriteDeadline(time.Now().Add(time.Second / 4)); err != nil {
		return 0, err
	}
	// The network frees each part once the node has read it.
	for part := range slices.Chunk(data, 32<<10) {
		n, err := conn.Write(part)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// These limits keep a program short.
const (
	maxRounds     = 32
	maxConns      = 600
	maxBatchBytes = 4 << 20
	firstBatch    = 8 // the requests of an action's first batch, which shows what they cost

	// From the third round on, the heap or the user's directory has to grow by so much in each round.
	minHeapGrowth = 512 << 10
	minDirGrowth  = 20 << 10

	// An action ends when it has reached one of these. Those that write files may send eight times as many bytes.
	maxRequests = 5000
	maxBytes    = 8 << 20 // of requests and answers
	maxSteps    = 8 << 20 // in all goroutines
)

// action sends a batch of requests in each round of a program.
type action struct {
	call      Call
	source    *Source
	requests  int  // in each batch
	width     int  // the number of connections over which a batch is spread
	isPaced   bool // the requests are sent in turn, and not all at once
	neverRead bool
	leaks     bool // each batch has new connections, and leaves them open

	conns   []Conn // nil where a connection is still to be opened
	answers Answers

	sent, bytes, steps int
}

// nextRequests returns the size of the next batch, which is 0 if the action has ended.
func (a *action) nextRequests() int {
	bytes := a.bytes
	if a.call.Kind == Filling {
		bytes /= 8
	}
	if a.sent == 0 {
		return min(a.requests, firstBatch)
	}
	// All requests of the action cost about the same.
	affordable := min(maxRequests, maxBytes*a.sent/(bytes+int(a.answers.bytes.Load())+1), maxSteps*a.sent/(a.steps+1))
	return max(min(a.requests, affordable-a.sent), 0)
}

// newAction draws how a call is used.
func newAction(c *Cluster, call Call, rng *rand.Rand) *action {
	a := &action{call: call, source: newSource(c, rng.Uint64())}
	a.requests = []int{1, 8, 32, 32, 200, 1000}[rng.IntN(6)]
	a.width = min([]int{1, 1, 1, 1, 8, 200}[rng.IntN(6)], a.requests)
	a.isPaced = a.requests <= 200 && rng.IntN(4) == 0
	a.neverRead = rng.IntN(5) < 2
	a.leaks = rng.IntN(2) == 0 || a.neverRead
	return a
}

func (a *action) String() string {
	return fmt.Sprintf("%s: %d requests on %d connections (paced %t, never read %t, leaked %t); "+
		"%d sent with %d bytes, %d steps, %d of %d answers accepted",
		a.call.Name, a.requests, a.width, a.isPaced, a.neverRead, a.leaks,
		a.sent, a.bytes, a.steps, a.answers.accepted.Load(), a.answers.all.Load())
}

// program is the actions that the user repeats.
type program struct {
	cluster *Cluster
	actions []*action
	opened  []Conn

	requests int
}

// drawProgram draws the program of the cluster's seed. Two of its calls follow from the seed's number, so that
// consecutive seeds use all calls.
func (c *Cluster) drawProgram(calls []Call) *program {
	var filling, rich []Call
	for _, call := range calls {
		if call.Kind >= Rich {
			rich = append(rich, call)
		}
		if call.Kind == Filling {
			filling = append(filling, call)
		}
	}
	turn := 2 * int(c.seed%uint64(len(calls)))
	oneOf := func(calls []Call) Call { return calls[c.rng.IntN(len(calls))] }
	chosen := []Call{oneOf(filling), oneOf(rich), oneOf(rich), oneOf(rich), calls[turn%len(calls)], calls[(turn+1)%len(calls)]}
	p := &program{cluster: c}
	for _, call := range chosen {
		p.actions = append(p.actions, newAction(c, call, c.rng))
	}
	return p
}

// Run runs the program of the cluster's seed, and fails the test if a property does not hold.
func (c *Cluster) Run(calls []Call) {
	p := c.drawProgram(calls)
	defer p.close()

	c.baseline = liveHeap()
	if err := p.run(); err != nil {
		c.t.Fatalf("after %d requests: %v\n%v", p.requests, err, p)
	}
	c.t.Log(p)
}

// run repeats the actions, and returns the first violation of a property.
func (p *program) run() error {
	c := p.cluster
	var heap, dir int
	for round := range maxRounds {
		for _, a := range p.actions {
			if a.nextRequests() == 0 {
				continue
			}
			if err := p.checkBatch(a); err != nil {
				return fmt.Errorf("%s: %w", a.call.Name, err)
			}
		}
		if round == 0 {
			continue
		}
		heapBefore, dirBefore := heap, dir
		heap, dir = c.gained(liveHeap()), c.census.dir
		if round > 1 && heap-heapBefore < minHeapGrowth && dir-dirBefore < minDirGrowth {
			break
		}
	}
	time.Sleep(lease + lease/4) // with the user's connections still open
	return c.checkAtEnd(len(p.opened))
}

// checkBatch sends one batch, and checks the properties.
func (p *program) checkBatch(a *action) error {
	c := p.cluster
	var b batch
	send := func() {
		b = p.sendBatch(a)
		c.awaitQuiet(&a.answers)
	}
	var steps worktest.Steps
	if c.ChecksPeak {
		var err error
		if steps, err = c.newPeakMeter(len(p.opened) + a.width).measure(send); err != nil {
			return err
		}
	} else {
		steps = worktest.Estimate(send)
	}
	a.steps, b.loopSteps = a.steps+steps.All, steps.Loop
	return c.checkBatch(b, len(p.opened))
}

// sendBatch sends the requests of one round of an action.
func (p *program) sendBatch(a *action) (b batch) {
	if a.conns == nil || a.leaks && len(p.opened)+a.width <= maxConns {
		a.conns = make([]Conn, a.width)
	}
	for i, begun, requests := 0, a.bytes, a.nextRequests(); i < requests && a.bytes-begun < maxBatchBytes; i++ {
		conn := &a.conns[i%a.width]
		if *conn == nil {
			if *conn = p.dial(a); *conn == nil {
				break
			}
		}
		a.source.beginRequest()
		n, err := (*conn).Send(a.call.Name, a.source)
		b.lengths, b.weight = append(b.lengths, n), max(b.weight, a.source.weight)
		a.sent, p.requests, a.bytes = a.sent+1, p.requests+1, a.bytes+n
		if err != nil { // the node has closed the connection, or no longer reads it
			*conn = nil
			break
		}
		if a.isPaced {
			time.Sleep(time.Millisecond)
		}
	}
	return b
}

// dial opens a connection for an action. It returns nil if the node refuses that.
func (p *program) dial(a *action) Conn {
	answers := &a.answers
	if a.neverRead {
		answers = nil
	}
	conn, err := a.call.Dial(answers)
	if err != nil {
		return nil
	}
	p.opened = append(p.opened, conn)
	return conn
}

func (p *program) close() {
	for _, conn := range p.opened {
		conn.Close()
	}
}

func (p *program) String() string {
	c := p.cluster
	lines := []string{fmt.Sprintf("%d members, a quota of %d bytes, %d rules, %s; in each round:", len(c.Nodes), c.quota, c.rules, c.theme)}
	for _, a := range p.actions {
		lines = append(lines, a.String())
	}
	return strings.Join(lines, "\n")
}

// CheckAccepted fails the test if the node refuses all shapes of a call, unless the call's kind says so. The
// generator would then test only the validation of that call.
func (c *Cluster) CheckAccepted(calls []Call) {
	c.theme = mixed
	for _, call := range calls {
		c.beginOwnSession() // the previous call may have ended it
		isAccepted := call.Kind == Refused
		for shape := uint64(0); !isAccepted && shape < 100; shape++ {
			isAccepted = c.isAccepted(call, shape)
		}
		if !isAccepted {
			c.t.Errorf("no request of %s was accepted", call.Name)
		}
	}
}

// isAccepted sends one request of a call. A write follows, for which the request may wait.
func (c *Cluster) isAccepted(call Call, shape uint64) bool {
	c.resetFiles()
	p := &program{cluster: c}
	defer p.close()
	a := &action{call: call, source: newSource(c, shape), requests: 1, width: 1}
	p.sendBatch(a)
	c.awaitQuiet(&a.answers)
	c.resetFiles()
	c.awaitQuiet(&a.answers)
	return a.answers.accepted.Load() > 0
}
