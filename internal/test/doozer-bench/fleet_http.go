package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// The times of the TypeScript client.
const (
	httpTimeout    = 10 * time.Second // for all attempts of a request
	httpSilence    = 15 * time.Second // after which a watch counts as broken
	httpFirstPause = 20 * time.Millisecond
	httpMaxPause   = time.Second // between two rounds through all nodes

	// The same pauses if no caller waits.
	httpFirstLaterPause = 250 * time.Millisecond
	httpMaxLaterPause   = 2 * time.Second

	// The pause before a watch continues is a random part of a limit, which doubles until there was
	// no pause for httpCalm.
	httpFirstSpread = time.Second
	httpMaxSpread   = 4 * time.Second
	httpCalm        = 10 * time.Second

	// The pause before a registration watches its file again is between these.
	httpMinOwnPause = 2 * time.Second
	httpMaxOwnPause = 10 * time.Second
)

// httpProgram makes the requests of the TypeScript client for a mirror and a registration, at the
// same times, but without its probes for a near node. Thousands of those clients need more cores
// than a small machine has.
type httpProgram struct {
	addrs []string
	first atomic.Int64 // the index of the node that a request asks first
	tally *fleetTally

	isFailing atomic.Bool // the latest renewal has failed
}

// runHTTPProgram runs a program until its mirror fails.
func runHTTPProgram(ctx context.Context, addrs []string, file string, tally *fleetTally) error {
	p := &httpProgram{addrs: slices.Clone(addrs), tally: tally}
	rand.Shuffle(len(addrs), func(i, j int) { p.addrs[i], p.addrs[j] = p.addrs[j], p.addrs[i] })

	requests, begun := &httpChannel{httpProgram: p}, time.Now()
	var session struct {
		Name    string `json:"session"`
		LeaseMS int64  `json:"lease_ms"`
	}
	create := httpRequest{method: "POST", target: "/v1/sessions"}
	if err := requests.ask(ctx, create, httpTimeout, &session); err != nil {
		return err
	}
	set := httpRequest{method: "PUT", target: "/v1/files" + file + "?session=" + session.Name}
	var written httpFile
	if err := requests.ask(ctx, set, httpTimeout, &written); err != nil {
		return err
	}
	go p.watchOwnFile(ctx, file, written.Rev)
	go func() {
		requests.keepSession(ctx, session.Name, time.Duration(session.LeaseMS)*time.Millisecond, begun)
		tally.noteEnded()
	}()

	m := &httpMirror{httpChannel: httpChannel{httpProgram: p, inBackground: true}, version: -1}
	for {
		if err := m.follow(ctx); statusOf(err) != http.StatusGone {
			return err
		}
		tally.noteReread()
	}
}

// watchOwnFile keeps a watch of the registered file open, for the load that this is. It repairs
// nothing, so that the drill sees each loss.
func (p *httpProgram) watchOwnFile(ctx context.Context, file string, rev int64) {
	m := &httpMirror{httpChannel: httpChannel{httpProgram: p, inBackground: true}, seen: rev, position: fmt.Sprint(rev)}
	for {
		if !p.isFailing.Load() {
			_ = m.watch(ctx, file) // it always ends with an error
			m.close()
		}
		if pauseFor(ctx, httpMinOwnPause+rand.N(httpMaxOwnPause-httpMinOwnPause)) != nil {
			return
		}
	}
}

// statusOf returns the status in an error, or 0 if no node has answered.
func statusOf(err error) int {
	if refused, ok := errors.AsType[*statusError](err); ok {
		return refused.status
	}
	return 0
}

// isOutage reports whether another node, or a later attempt, may succeed after an error.
func isOutage(err error) bool {
	status := statusOf(err)
	return status == 0 || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// httpChannel sends one request of a program at a time, and keeps the connection for the next one.
type httpChannel struct {
	*httpProgram
	conn         *httpConn // or nil
	inBackground bool      // no caller waits for its requests
}

// send sends a request to one node after the other, until read has accepted the body of a
// successful answer. "Too late" is the result only if all nodes say it.
func (c *httpChannel) send(
	ctx context.Context, r httpRequest, timeout time.Duration, read func(io.Reader) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	count, first := len(c.addrs), int(c.first.Load())
	tooLate := make([]bool, count)
	for attempt := 0; ; attempt++ {
		node := (first + attempt) % count
		err := c.sendTo(ctx, c.addrs[node], r, max(time.Second, timeout/3), read)
		switch {
		case err == nil:
			c.first.Store(int64(node))
			return nil
		case statusOf(err) == 0:
			c.first.Store(int64((node + 1) % count))
		case statusOf(err) == http.StatusGone:
			if tooLate[node] = true; !slices.Contains(tooLate, false) {
				return err
			}
		case !isOutage(err):
			return err
		}

		if (attempt+1)%count == 0 {
			pause := min(httpMaxPause, httpFirstPause<<min(attempt/count, 10))
			if c.inBackground {
				pause = min(httpMaxLaterPause, httpFirstLaterPause<<min(attempt/count, 10))
			}
			_ = pauseFor(ctx, pause/2+rand.N(pause/2)) // ctx is checked below
		}
		if end, _ := ctx.Deadline(); ctx.Err() != nil || time.Until(end) <= 0 { // ctx can notice that later
			return err
		}
	}
}

// sendTo makes one attempt. The node may be silent for the time patience.
func (c *httpChannel) sendTo(
	ctx context.Context, addr string, r httpRequest, patience time.Duration, read func(io.Reader) error,
) (err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if c.conn == nil || c.conn.addr != addr {
		c.close()
		c.tally.noteDial()
		if c.conn, err = dialHTTP(ctx, addr); err != nil {
			return err
		}
	}

	deadline, _ := ctx.Deadline()
	body, err := c.conn.send(r, deadline)
	if err == nil {
		err = read(body)
	}
	if err != nil {
		c.close()
	}
	return err
}

func (c *httpChannel) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// ask sends a request, and decodes its answer unless answer is nil.
func (c *httpChannel) ask(ctx context.Context, r httpRequest, timeout time.Duration, answer any) error {
	return c.send(ctx, r, timeout, func(body io.Reader) error {
		text, err := io.ReadAll(body)
		if err != nil || answer == nil {
			return err
		}
		return json.Unmarshal(text, answer)
	})
}

// keepSession renews a session after each third of its lease, until the cluster has ended it.
func (c *httpChannel) keepSession(ctx context.Context, name string, lease time.Duration, renewed time.Time) {
	defer c.close()
	var inDoubt atomic.Bool
	c.tally.addSession(inDoubt.Load)
	defer inDoubt.Store(false)

	var told struct {
		PatienceMS int64 `json:"patience_ms"`
	}
	renewal := httpRequest{method: "PUT", target: "/v1/sessions/" + name}
	for pause := lease/3 - time.Since(renewed); pauseFor(ctx, pause) == nil; {
		begun, timeout := time.Now(), min(lease/6, lease*4/5-time.Since(renewed))
		c.inBackground = timeout <= 0
		if c.inBackground {
			inDoubt.Store(true)
			timeout = max(lease, 3*time.Duration(told.PatienceMS)*time.Millisecond)
		}
		err := c.ask(ctx, renewal, timeout, &told)
		c.isFailing.Store(err != nil)
		switch {
		case err == nil:
			inDoubt.Store(false)
			renewed, pause = begun, lease/3-time.Since(begun)
		case statusOf(err) == http.StatusNotFound:
			return
		default:
			pause = lease / 24
		}
	}
}

// httpMirror is a mirror of the configuration.
type httpMirror struct {
	httpChannel
	files    int
	version  int
	seen     int64  // the revision of the latest change
	position string // the id of the latest event
}

// httpFile is a file of a walk, or a change.
type httpFile struct {
	Path, Value string
	Rev         int64
}

// follow reads all files, and applies changes until a node refuses the watch.
func (m *httpMirror) follow(ctx context.Context) error {
	var walk struct {
		Rev   int64
		Files []httpFile
	}
	read := httpRequest{method: "GET", target: "/v1/walk?values=1&glob=" + configGlob}
	if err := m.ask(ctx, read, httpTimeout, &walk); err != nil {
		return err
	}
	m.files, m.seen, m.position = len(walk.Files), walk.Rev, fmt.Sprint(walk.Rev)
	for _, f := range walk.Files {
		if err := m.applyFile(f); err != nil {
			return err
		}
	}

	var spread time.Duration
	for paused := (time.Time{}); ctx.Err() == nil; paused = time.Now() {
		err := m.watch(ctx, configGlob)
		m.close()
		if errors.Is(err, errWrong) || !isOutage(err) {
			return err
		}
		if spread = min(2*spread, httpMaxSpread); time.Since(paused) >= httpCalm {
			spread = httpFirstSpread
		}
		time.Sleep(rand.N(spread))
	}
	return context.Cause(ctx)
}

func (m *httpMirror) applyFile(f httpFile) error {
	if f.Path != versionFile {
		return nil
	}
	return m.tally.noteConfig(&m.version, m.files, f.Value)
}

// watch applies the changes of one stream, until it ends.
func (m *httpMirror) watch(ctx context.Context, glob string) error {
	var lines *bufio.Scanner
	if err := m.send(ctx, httpRequest{
		method: "GET", target: "/v1/watch?glob=" + glob,
		headers: fmt.Sprintf("Last-Event-ID: %s\r\nDoozer-Seen: %d\r\nDoozer-Until: rights-change\r\n",
			m.position, m.seen),
	}, 2*httpTimeout, func(body io.Reader) error {
		lines = bufio.NewScanner(body)
		return nil
	}); err != nil {
		return err
	}

	var id, data string
	for m.conn.SetDeadline(time.Now().Add(httpSilence)) == nil && lines.Scan() {
		switch field, text, _ := strings.Cut(lines.Text(), ": "); {
		case field == "event" && text == "end": // another node may continue
			return io.EOF
		case field == "id":
			id = text
		case field == "data":
			data = text
		case lines.Text() == "":
			if err := m.applyEvent(id, data); err != nil {
				return err
			}
			id, data = "", ""
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}

// applyEvent applies a complete event. One without data only moves the position.
func (m *httpMirror) applyEvent(id, data string) error {
	m.position = cmp.Or(id, m.position)
	if data == "" {
		return nil
	}
	var f httpFile
	if err := json.Unmarshal([]byte(data), &f); err != nil || f.Rev <= m.seen {
		return fmt.Errorf("%w: the change %s after revision %d", errWrong, data, m.seen)
	}
	m.seen = f.Rev
	return m.applyFile(f)
}
