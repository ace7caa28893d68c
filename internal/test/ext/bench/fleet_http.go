package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// The times of the TypeScript client. Its timeouts.ts and backoff.ts explain them.
const (
	httpConnectTime    = 2 * time.Second
	httpLongestAttempt = 30 * time.Second
	httpIdleTime       = 30 * time.Second
	httpReachTime      = 5 * time.Second
	httpSurveyTime     = time.Second
	httpAvoidTime      = 10 * time.Second
	httpLongestBeat    = 10 * time.Second
	httpRedialPause    = 250 * time.Millisecond
	httpQueueTime      = time.Second
	httpBatchTime      = 200 * time.Millisecond
	httpBeatMargin     = 2 * time.Second
	httpQuickBeat      = 3 * time.Second
	httpQuickMargin    = 250 * time.Millisecond
	httpStuckTime      = 2500 * time.Millisecond

	// For so long a program ignores that its node is crowded.
	httpStayAfterMove   = 20 * time.Second
	httpStayAfterSearch = time.Minute
	httpMaxStay         = time.Hour

	httpTimeout    = 10 * time.Second // for all attempts of a request
	httpFirstPause = 20 * time.Millisecond
	httpMaxPause   = time.Second // between two rounds through all nodes

	// The same pauses if no caller waits.
	httpFirstLaterPause = 250 * time.Millisecond
	httpMaxLaterPause   = 2 * time.Second
	httpMaxCrowdPause   = 5500 * time.Millisecond

	// The pause before a watch continues is a random part of a limit, which doubles until there was
	// no pause for httpCalm.
	httpFirstSpread = time.Second
	httpMaxSpread   = 4 * time.Second
	httpCalm        = 10 * time.Second

	// The pause before a registration watches its file by itself is between these.
	httpMinOwnPause = 2 * time.Second
	httpMaxOwnPause = 10 * time.Second
)

// httpProgram makes the requests of the TypeScript client for a mirror and a registration, at the
// same times and over as many connections. Thousands of those clients need more cores than a small
// machine has.
type httpProgram struct {
	choice        httpChoice
	authorization string // a line of each request
	tally         *fleetTally
	shared        *httpSharedStream
	lateness      httpLateness

	stamp     atomic.Value // the string in the latest answer
	served    atomic.Int64 // requests that have succeeded
	renewals  atomic.Int32 // that are open
	isFailing atomic.Bool  // the latest renewal has failed
	inDoubt   atomic.Bool
}

func newHTTPProgram(at fleetTarget, tally *fleetTally) (p *httpProgram, err error) {
	p = &httpProgram{tally: tally, choice: httpChoice{failed: make([]time.Time, len(at.Addrs)), isDue: true}}
	p.authorization = "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(":"+at.User.Secret)) + "\r\n"
	p.shared = &httpSharedStream{httpResumer: httpResumer{httpProgram: p}, joined: make(chan struct{}, 1)}
	cfg, err := at.User.tlsConfig()
	if err != nil {
		return nil, err
	}
	for _, i := range rand.Perm(len(at.Addrs)) {
		n := &httpNode{addr: at.Addrs[i], tls: cfg.Clone(), tally: tally, turn: make(chan struct{}, 1)}
		if cfg != nil {
			n.tls.ServerName, _, _ = net.SplitHostPort(n.addr) // a dial reports an invalid address
		}
		p.choice.nodes = append(p.choice.nodes, n)
	}
	return p, nil
}

// runHTTPProgram runs a program until its mirror fails.
func runHTTPProgram(ctx context.Context, at fleetTarget, file string, tally *fleetTally) error {
	p, err := newHTTPProgram(at, tally)
	if err != nil {
		return err
	}
	go p.shared.run(ctx)
	tally.addSession(p.inDoubt.Load)
	err = p.register(ctx, file)
	for statusOf(err) == http.StatusNotFound { // under overload, a session can end before its first write
		err = p.register(ctx, file)
	}
	if err != nil {
		return err
	}

	for version := -1; ; tally.noteReread() {
		if err := p.mirrorConfig(ctx, &version); statusOf(err) != http.StatusGone {
			return err
		}
	}
}

// register begins a session, and writes a file with it. From then on, its end counts as a loss.
func (p *httpProgram) register(ctx context.Context, file string) error {
	session := &httpSession{httpProgram: p, renewed: time.Now()}
	if err := p.askPatiently(ctx, "POST", "/v1/sessions", &session.grant); err != nil {
		return err
	}
	target := "/v1/files" + file + "?session=" + session.grant.Name
	alive, end := context.WithCancel(ctx)
	go func() {
		defer end()
		session.keepAlive(ctx)
	}()

	var written httpFile
	if err := p.askPatiently(ctx, "PUT", target, &written); err != nil {
		return err
	}
	context.AfterFunc(alive, p.tally.noteEnded)
	go p.watchOwnFile(ctx, file, written.Rev)
	return nil
}

// statusOf returns the status in an error, or 0 if no node has answered. Status 408 is no answer:
// a stopping node sends it on idle connections.
func statusOf(err error) int {
	if refused, ok := errors.AsType[*statusError](err); ok && refused.status != http.StatusRequestTimeout {
		return refused.status
	}
	return 0
}

// isOutage reports whether another node, or a later attempt, may succeed after an error.
func isOutage(err error) bool {
	status := statusOf(err)
	return status == 0 || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// askPatiently repeats a request through outages, as the programs of the other systems do when they
// start, and decodes the answer.
func (p *httpProgram) askPatiently(ctx context.Context, method, target string, answer any) error {
	return p.sendPatiently(ctx, httpCall{httpRequest: httpRequest{method: method, target: target}, read: decodeInto(answer)})
}

func (p *httpProgram) sendPatiently(ctx context.Context, r httpCall) error {
	r.timeout = httpTimeout
	for target := r.target; ; {
		r.target = target
		stamp, _ := p.stamp.Load().(string)
		if r.isStamped = r.method == "PUT" && stamp != ""; r.isStamped {
			r.target += fmt.Sprintf("&id=%016x%016x&stamp=%s", rand.Uint64(), rand.Uint64(), stamp)
		}
		err := p.send(ctx, r)
		if r.isStamped && statusOf(err) == http.StatusConflict { // the stamp is stale
			p.stamp.Store("")
		} else if err == nil || !isOutage(err) || ctx.Err() != nil {
			return err
		}
	}
}

// decodeInto returns a function that reads a body, and decodes it unless answer is nil.
func decodeInto(answer any) httpReader {
	return func(_ *httpConn, body io.Reader) error {
		text, err := io.ReadAll(body)
		if err != nil || answer == nil {
			return err
		}
		return json.Unmarshal(text, answer)
	}
}

// send sends a request to one node after the other, as nodes.ts does. "Too late" is the result only
// if all nodes say it.
func (p *httpProgram) send(ctx context.Context, r httpCall) error {
	end, patience := time.Now().Add(r.timeout), r.timeout/3
	if strings.Contains(r.headers, "Last-Event-ID") {
		patience = httpReachTime + (r.timeout-httpReachTime)/3
	}
	var extra time.Duration
	if r.inBackground {
		extra = p.choice.crowd.extraTime()
	}
	count := len(p.choice.nodes)
	order, tooLate := make([]int, 0, count), make([]bool, count)
	for attempt := 0; time.Now().Before(end) && ctx.Err() == nil; attempt++ {
		for r.isStream && extra > 0 && p.inDoubt.Load() && time.Until(end) > r.timeout/2 && ctx.Err() == nil {
			_ = pauseFor(ctx, httpRedialPause) // the loop checks ctx
		}
		if attempt < count {
			p.choice.prepare(ctx, time.Until(end)/3)
			untried := slices.DeleteFunc(p.choice.order(), func(node int) bool { return slices.Contains(order, node) })
			order = append(order, untried[0])
		}
		last := p.race(ctx, order[attempt%count], r, func(r httpCall) error {
			return p.attempt(ctx, r, httpConnectTime+extra, min(patience+extra, time.Until(end)))
		})
		switch node, err := last.node, last.err; {
		case err == nil:
			if attempt > 0 {
				p.choice.beginWith(node)
			}
			return nil
		case statusOf(err) == http.StatusGone:
			if tooLate[node] = true; !slices.Contains(tooLate, false) {
				return err
			}
		case !isOutage(err):
			return err
		}
		if (attempt+1)%count == 0 {
			pause := pauseAfterRound(attempt/count, r.inBackground)
			if r.inBackground && !slices.Contains(tooLate, true) {
				pause = max(pause, p.choice.crowd.leastPause())
			}
			_ = pauseFor(ctx, min(pause, time.Until(end))) // the loop checks ctx
		}
	}
	return errors.New("no node has answered " + r.target)
}

// attempt sends a request to one node, and notes the result. The times are those of exchange.
func (p *httpProgram) attempt(ctx context.Context, r httpCall, handshakeTime, patience time.Duration) error {
	node, read := r.attempt.node, r.read
	r.headers += p.authorization
	r.read = func(c *httpConn, body io.Reader) error {
		spread, _ := strconv.ParseInt(c.header.Get("Doozer-Spread"), 10, 64) // 0 if the node names none
		p.choice.crowd.toldMS.Store(spread)
		p.stamp.Store(c.header.Get("Doozer-Stamp"))
		p.lateness.noteLatency(r.isWrite(), r.attempt.silence())
		if c.header.Get("Doozer-Crowded") != "" {
			go p.choice.leaveCrowded(ctx, node)
		}
		return read(c, body)
	}
	err := p.choice.nodes[node].exchange(ctx, r, handshakeTime, patience)
	if err == nil {
		p.served.Add(1)
	} else if isOutage(err) && !r.attempt.isDropped.Load() {
		p.choice.noteFailure(node)
	}
	return err
}

// pauseAfterRound returns the pause after all nodes have failed, as they did in so many rounds before.
func pauseAfterRound(rounds int, inBackground bool) time.Duration {
	pause := min(httpMaxPause, httpFirstPause<<min(rounds, 10))
	if inBackground {
		pause = min(httpMaxLaterPause, httpFirstLaterPause<<min(rounds, 10))
	}
	return pause/2 + rand.N(pause/2)
}
