package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// httpResumer reads one stream after the other, as resumer.ts does.
type httpResumer struct {
	*httpProgram
	conn   *httpConn
	lines  *bufio.Scanner
	opened time.Time

	beat        string    // the id of the latest beat, unless a change has followed it
	checked     time.Time // when that id was new, or was last compared with the cluster's revision
	afterOutage bool      // no node could serve its latest request
	spread      time.Duration
	paused      time.Time
}

// httpEvent is a server-sent event. watch is empty outside a shared stream, and in its beats.
type httpEvent struct{ watch, kind, id, data string }

// open begins a stream.
func (w *httpResumer) open(ctx context.Context, request httpRequest) error {
	r := httpCall{httpRequest: request, timeout: 3 * (httpReachTime + httpConnectTime), inBackground: true, isStream: true}
	r.headers += "Doozer-Beat-Ms: 1000\r\n"
	r.read = func(c *httpConn, body io.Reader) error {
		w.conn, w.lines, w.opened, w.beat = c, bufio.NewScanner(body), time.Now(), ""
		return c.SetDeadline(time.Time{})
	}
	err := w.send(ctx, r)
	if err != nil {
		w.afterOutage = true
	} else if w.afterOutage { // a node that is cut off accepts a stream, too
		w.afterOutage = w.askRevision(ctx) == 0
	}
	return err
}

// follow passes on the events of the open stream until an error, and closes it.
func (w *httpResumer) follow(ctx context.Context, take func(httpEvent) error) error {
	conn := w.conn
	defer conn.Close()
	streams := &w.choice.nodes[w.choice.indexOf(conn)].streams
	open, end := context.WithCancelCause(ctx)
	defer end(nil)
	streams.Store(conn, end)
	defer streams.Delete(conn)
	defer context.AfterFunc(open, func() { conn.Close() })()
	for {
		ev, err := w.nextEvent(ctx, conn)
		if err != nil {
			return cmp.Or(context.Cause(open), err)
		}
		if err := cmp.Or(w.checkProgress(ctx, ev), take(ev)); err != nil {
			return err
		}
	}
}

// checkProgress fails if the node is about to stop, or has no new revision for a whole beat
// although the cluster has.
func (w *httpResumer) checkProgress(ctx context.Context, ev httpEvent) error {
	switch {
	case ev.kind == "leave":
		w.choice.noteFailure(w.choice.indexOf(w.conn))
		return io.EOF
	case ev.data != "":
		w.beat = ""
	case ev.watch != "":
	case ev.id != w.beat:
		w.beat, w.checked = ev.id, time.Now()
	case time.Since(w.checked) >= httpStuckTime:
		w.checked = time.Now()
		var rev int64
		if _, err := fmt.Sscanf(ev.id, "%d", &rev); err == nil && w.askRevision(ctx) > rev {
			return errors.New("the node is behind the others")
		}
	}
	return nil
}

// pause waits before the next stream, or until ctx ends.
func (w *httpResumer) pause(ctx context.Context) {
	w.spread = min(2*w.spread, httpMaxSpread)
	if time.Since(w.paused) >= httpCalm {
		w.spread = httpFirstSpread
	}
	_ = pauseFor(ctx, rand.N(w.spread)) // the caller checks ctx
	w.paused = time.Now()
}

// nextEvent reads an event. If the node misses its beat, leaveIfAlone runs meanwhile.
func (w *httpResumer) nextEvent(ctx context.Context, conn *httpConn) (ev httpEvent, err error) {
	millis, _ := strconv.Atoi(conn.header.Get("Doozer-Beat-Ms")) // 0 if the node names none
	beat, arrived := cmp.Or(time.Duration(millis)*time.Millisecond, httpLongestBeat), make(chan struct{})
	defer close(arrived)
	defer time.AfterFunc(beat+httpBeatMargin, func() { w.leaveIfAlone(ctx, conn, beat, arrived) }).Stop()

	for w.lines.Scan() {
		if w.lines.Text() == "" {
			return ev, nil
		}
		switch field, text, _ := strings.Cut(w.lines.Text(), ": "); field {
		case "":
			if text == "crowded" {
				go w.choice.leaveCrowded(ctx, w.choice.indexOf(conn))
			}
		case "watch":
			ev.watch = text
		case "event":
			ev.kind = text
		case "id":
			ev.id = text
		case "data":
			ev.data = text
		}
	}
	return ev, cmp.Or(w.lines.Err(), io.EOF)
}

// leaveIfAlone closes a silent stream once the cluster has answered another request.
func (w *httpResumer) leaveIfAlone(ctx context.Context, conn *httpConn, beat time.Duration, arrived <-chan struct{}) {
	for before, isAlone := w.served.Load(), false; !isAlone; {
		if w.served.Load() == before && w.renewals.Load() <= 1 {
			w.choice.noteFailure(w.choice.indexOf(conn))
			w.askRevision(ctx)
		}
		isAlone = w.served.Load() > before
		margin := httpBeatMargin
		if isAlone && beat < httpQuickBeat {
			margin = httpQuickMargin
		}
		select {
		case <-arrived:
			return
		case <-time.After(margin):
		}
	}
	if beat < httpQuickBeat {
		w.choice.nodes[w.choice.indexOf(conn)].moveStreams()
	}
	conn.Close()
}

// askRevision returns the revision of the cluster, or 0 in an outage.
func (w *httpResumer) askRevision(ctx context.Context) int64 {
	var walk httpWalk
	r := httpRequest{method: "GET", target: "/v1/walk?limit=1&glob=" + configGlob}
	if w.send(ctx, httpCall{httpRequest: r, timeout: httpTimeout, inBackground: true, read: decodeInto(&walk)}) != nil {
		return 0
	}
	return walk.Rev
}
