package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

// httpNode has the connections of a program to one node, as the TypeScript client's transport.ts
// and dialer.ts keep them. It is safe for concurrent use.
type httpNode struct {
	addr  string
	tls   *tls.Config // nil: no TLS
	tally *fleetTally
	turn  chan struct{} // cap 1: full during a request with a queueTime

	streams sync.Map // the open ones: by *httpConn, the function that ends it

	mu         sync.Mutex
	idle       []idleConn     // at most as many as there were concurrent requests
	unfinished *httpHandshake // left by a request that could not wait
}

// idleConn is a connection that its timer closes unless a request takes it.
type idleConn struct {
	*httpConn
	expiry *time.Timer
}

// httpHandshake is an attempt to connect. It can outlive its request.
type httpHandshake struct {
	conn  net.Conn
	begun time.Time
	done  chan error
}

// httpCall is a request, and how a program sends it.
type httpCall struct {
	httpRequest
	timeout      time.Duration // for all attempts
	queueTime    time.Duration // for which it waits for another such request, to use its connection
	inBackground bool          // no caller waits for it
	isStream     bool          // it takes no idle connection, and read keeps the new one
	isStamped    bool          // it is a write that can be sent again
	read         httpReader
	attempt      *httpAttempt
}

// httpReader takes a successful answer.
type httpReader func(c *httpConn, body io.Reader) error

func (r httpCall) isWrite() bool { return r.method != "GET" && !r.isStream }

func (r httpCall) isHedged() bool { return r.isStamped || (r.method == "GET" && !r.isStream) }

// moveStreams ends the streams at the node, so that they reopen at once.
func (n *httpNode) moveStreams() {
	for _, end := range n.streams.Range {
		end.(context.CancelCauseFunc)(errReopen)
	}
}

// exchange makes one attempt, which may take the time patience. It waits for a new connection for
// handshakeTime.
func (n *httpNode) exchange(ctx context.Context, r httpCall, handshakeTime, patience time.Duration) error {
	if r.queueTime > 0 {
		select {
		case n.turn <- struct{}{}:
			defer func() { <-n.turn }()
		case <-time.After(r.queueTime):
		}
	}
	deadline := time.Now().Add(patience)
	if !r.isStream {
		for c := n.takeIdle(); c != nil; c = n.takeIdle() {
			// Node.js notices the end of an idle connection, and does not count it as a failure.
			err := n.exchangeOn(c, r, deadline)
			if err == nil || statusOf(err) != 0 || errors.Is(err, os.ErrDeadlineExceeded) || r.attempt.isDropped.Load() {
				return err
			}
		}
	}
	c, err := n.connect(ctx, min(handshakeTime, time.Until(deadline)))
	if err != nil {
		return err
	}
	return n.exchangeOn(c, r, deadline)
}

func (n *httpNode) exchangeOn(c *httpConn, r httpCall, deadline time.Time) error {
	if r.attempt.noteProgress(); r.attempt.isDropped.Load() {
		n.keepIdle(c)
		return context.Canceled
	}
	body, err := c.send(r.httpRequest, deadline)
	if err == nil {
		err = r.read(c, body)
	}
	switch {
	case !r.isStream && (err == nil || statusOf(err) != 0):
		n.keepIdle(c)
	case err != nil:
		c.Close()
	}
	return err
}

func (n *httpNode) keepIdle(c *httpConn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.idle = append(n.idle, idleConn{c, time.AfterFunc(httpIdleTime, func() { c.Close() })})
}

// takeIdle returns the connection that was used last, or nil.
func (n *httpNode) takeIdle() *httpConn {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, c := range slices.Backward(n.idle) {
		if n.idle = n.idle[:i]; c.expiry.Stop() {
			return c.httpConn
		}
	}
	return nil
}

// connect continues or begins a handshake. If that is late, it is left to the next request.
func (n *httpNode) connect(ctx context.Context, limit time.Duration) (_ *httpConn, err error) {
	late := time.After(limit)
	h := n.takeUnfinished()
	if h == nil {
		if h, err = n.beginHandshake(ctx); err != nil {
			return nil, err
		}
	}
	select {
	case err := <-h.done:
		if err != nil {
			h.conn.Close()
			return nil, err
		}
		return newHTTPConn(h.conn, n.addr), nil
	case <-late:
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if n.unfinished == nil {
		n.unfinished = h
	} else {
		h.conn.Close()
	}
	return nil, errors.New("no connection in time")
}

func (n *httpNode) takeUnfinished() (h *httpHandshake) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h, n.unfinished = n.unfinished, nil; h != nil && time.Since(h.begun) >= httpLongestAttempt {
		h.conn.Close()
		return nil
	}
	return h
}

func (n *httpNode) beginHandshake(ctx context.Context) (*httpHandshake, error) {
	c, err := n.dialTCP(ctx, httpConnectTime)
	if err != nil {
		return nil, err
	}
	h := &httpHandshake{c, time.Now(), make(chan error, 1)}
	if n.tls == nil {
		h.done <- nil
		return h, nil
	}
	secured := tls.Client(c, n.tls)
	h.conn = secured
	go func() { h.done <- secured.HandshakeContext(ctx) }()
	return h, nil
}

func (n *httpNode) dialTCP(ctx context.Context, limit time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return n.tally.dial(ctx, "tcp", n.addr)
}

// isReady probes the node as a survey does: with a TCP connection, and then with a request.
func (n *httpNode) isReady(ctx context.Context, extra time.Duration) bool {
	c, err := n.dialTCP(ctx, httpSurveyTime)
	if err != nil {
		return false
	}
	c.Close()
	ping := httpCall{httpRequest: httpRequest{method: "GET", target: "/readyz"}, read: decodeInto(nil)}
	ping.attempt, ping.queueTime = new(httpAttempt), (httpSurveyTime+extra)/4
	return n.exchange(ctx, ping, httpSurveyTime+extra, httpSurveyTime+extra) == nil
}

// httpChoice decides which node gets a program's next request, as choice.ts does among equally
// near nodes. Nodes are indexes. It is safe for concurrent use.
type httpChoice struct {
	nodes []*httpNode
	crowd httpCrowd

	leaving    sync.Mutex // held during leaveCrowded, for its two fields
	stay       time.Duration
	staysUntil time.Time

	mu        sync.Mutex
	first     int
	failed    []time.Time   // by node
	calmUntil time.Time     // a failure before it causes no survey
	isDue     bool          // the next attempt begins with a survey
	surveyed  chan struct{} // closed at the end of the running survey; nil without one
}

// order returns all nodes, beginning with the first.
func (c *httpChoice) order() (nodes []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.nodes {
		nodes = append(nodes, (c.first+i)%len(c.nodes))
	}
	return nodes
}

func (c *httpChoice) indexOf(conn *httpConn) int {
	return slices.IndexFunc(c.nodes, func(n *httpNode) bool { return n.addr == conn.addr })
}

func (c *httpChoice) beginWith(node int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.first = node
}

func (c *httpChoice) noteFailure(node int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.failed[node] = now; node != c.first {
		return
	}
	c.first = (node + 1) % len(c.nodes)
	if now.After(c.calmUntil) {
		c.isDue, c.calmUntil = true, now.Add(httpSurveyTime)
	}
}

// prepare waits up to a limit for a survey, if the program is new or has lost its node.
func (c *httpChoice) prepare(ctx context.Context, limit time.Duration) {
	order := c.order()
	c.mu.Lock()
	if c.isDue && c.surveyed == nil {
		c.surveyed = make(chan struct{})
		go c.survey(ctx, slices.DeleteFunc(order, func(node int) bool {
			return node != c.first && time.Since(c.failed[node]) < httpAvoidTime
		}))
	}
	surveyed := c.surveyed
	c.isDue = false
	c.mu.Unlock()
	if surveyed != nil {
		select {
		case <-surveyed:
		case <-time.After(limit):
		}
	}
}

func (c *httpChoice) survey(ctx context.Context, nodes []int) {
	winner := slices.IndexFunc(nodes, func(node int) bool { return c.nodes[node].isReady(ctx, c.crowd.extraTime()) })
	c.mu.Lock()
	defer c.mu.Unlock()
	if winner < 0 {
		c.calmUntil = time.Now().Add(httpAvoidTime)
	} else {
		c.first = nodes[winner]
	}
	close(c.surveyed)
	c.surveyed = nil
}

// nodeForHedge returns the next node that is not taken, or -1. Those that have failed lately are last.
func (c *httpChoice) nodeForHedge(taken []int) int {
	free := slices.DeleteFunc(c.order(), func(node int) bool { return slices.Contains(taken, node) })
	if len(free) == 0 {
		return -1
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return free[max(0, slices.IndexFunc(free, func(node int) bool {
		return node == c.first || time.Since(c.failed[node]) >= httpAvoidTime
	}))]
}

// noteOvertaking moves the program from a node that is still silent to the one that has answered.
func (c *httpChoice) noteOvertaking(winner, silent int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed[silent] = time.Now(); c.first == silent {
		c.first = winner
	}
	c.nodes[silent].moveStreams()
}

// leaveCrowded moves the program to a random other node, unless it has tried that lately.
func (c *httpChoice) leaveCrowded(ctx context.Context, node int) {
	if !c.leaving.TryLock() {
		return
	}
	defer c.leaving.Unlock()
	if time.Now().Before(c.staysUntil) || pauseFor(ctx, rand.N(c.crowd.spread()+1)) != nil {
		return
	}
	for _, other := range rand.Perm(len(c.nodes)) {
		if other != node && c.order()[0] == node && c.nodes[other].isReady(ctx, c.crowd.extraTime()) {
			c.beginWith(other)
		}
	}

	least := httpStayAfterSearch
	if c.order()[0] != node {
		least = httpStayAfterMove
		c.nodes[node].moveStreams()
	}
	c.stay = min(max(2*c.stay, least), httpMaxStay)
	c.staysUntil = time.Now().Add(c.stay)
}
