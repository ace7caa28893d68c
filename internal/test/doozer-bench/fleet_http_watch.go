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
	"slices"
	"strconv"
	"strings"
	"time"
)

// httpWatch follows some files, as watch.ts does.
type httpWatch struct {
	*httpProgram
	glob     string
	apply    func(httpFile) error
	seen     int64  // the revision of the latest change
	position string // the id of the latest event

	keepsCopy   bool // it is that of a mirror
	afterOutage bool // no node could serve its latest request
}

// httpFile is a file of a walk, or a change.
type httpFile struct {
	Path, Value string
	Rev         int64
}

// httpWalk is the answer to a walk.
type httpWalk struct {
	Rev   int64
	Files []httpFile
}

// watchOwnFile keeps a watch of the registered file open, for the load that this is. It repairs
// nothing, so that the drill sees each loss.
func (p *httpProgram) watchOwnFile(ctx context.Context, file string, rev int64) {
	w := &httpWatch{httpProgram: p, glob: file, seen: rev, position: fmt.Sprint(rev)}
	w.apply = func(httpFile) error { return nil }
	for {
		if !p.isFailing.Load() && !p.inDoubt.Load() {
			_ = w.followStream(ctx) // it always ends with an error
		}
		if pauseFor(ctx, httpMinOwnPause+rand.N(httpMaxOwnPause-httpMinOwnPause)) != nil {
			return
		}
	}
}

// mirrorConfig reads all files, and applies changes until a node refuses the watch.
func (p *httpProgram) mirrorConfig(ctx context.Context, version *int) error {
	var walk httpWalk
	if err := p.askPatiently(ctx, "GET", "/v1/walk?values=1&glob="+configGlob, &walk); err != nil {
		return err
	}
	w := &httpWatch{httpProgram: p, glob: configGlob, seen: walk.Rev, position: fmt.Sprint(walk.Rev), keepsCopy: true}
	w.apply = func(f httpFile) error {
		if f.Path != versionFile {
			return nil
		}
		return p.tally.noteConfig(version, len(walk.Files), f.Value)
	}
	for _, f := range walk.Files {
		if err := w.apply(f); err != nil {
			return err
		}
	}

	var spread time.Duration
	for paused := (time.Time{}); ; paused = time.Now() {
		if err := w.followStream(ctx); errors.Is(err, errWrong) || !isOutage(err) {
			return err
		}
		if spread = min(2*spread, httpMaxSpread); time.Since(paused) >= httpCalm {
			spread = httpFirstSpread
		}
		if err := pauseFor(ctx, rand.N(spread)); err != nil {
			return err
		}
	}
}

// followStream applies the changes of one stream, until it ends.
func (w *httpWatch) followStream(ctx context.Context) error {
	var conn *httpConn
	var lines *bufio.Scanner
	r := httpCall{timeout: 3 * (httpReachTime + httpConnectTime), inBackground: true, isStream: true}
	r.method, r.target = "GET", "/v1/watch?glob="+w.glob
	r.headers = fmt.Sprintf("Last-Event-ID: %s\r\nDoozer-Seen: %d\r\n", w.position, w.seen)
	if w.keepsCopy {
		r.headers += "Doozer-Until: rights-change\r\n"
	}
	r.read = func(c *httpConn, body io.Reader) error {
		conn, lines = c, bufio.NewScanner(body)
		return c.SetDeadline(time.Time{})
	}
	if err := w.send(ctx, r); err != nil {
		w.afterOutage = true
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	for isFirst := true; ; isFirst = false {
		id, data, err := w.nextEvent(ctx, conn, lines)
		if err == nil {
			err = w.applyEvent(ctx, id, data, isFirst)
		}
		if err != nil {
			return err
		}
	}
}

// nextEvent reads an event. If the node misses its beat, leaveIfAlone runs meanwhile.
func (w *httpWatch) nextEvent(ctx context.Context, conn *httpConn, lines *bufio.Scanner) (id, data string, err error) {
	millis, _ := strconv.Atoi(conn.header.Get("Doozer-Beat-Ms")) // 0 if the node names none
	beat, arrived := cmp.Or(time.Duration(millis)*time.Millisecond, httpLongestBeat), make(chan struct{})
	defer close(arrived)
	defer time.AfterFunc(beat+httpBeatMargin, func() { w.leaveIfAlone(ctx, conn, arrived) }).Stop()

	for lines.Scan() {
		switch field, text, _ := strings.Cut(lines.Text(), ": "); {
		case field == "event" && text == "end": // another node may continue
			return "", "", io.EOF
		case field == "id":
			id = text
		case field == "data":
			data = text
		case lines.Text() == "":
			return id, data, nil
		}
	}
	return "", "", cmp.Or(lines.Err(), io.EOF)
}

// leaveIfAlone closes a silent stream once the cluster has answered another request.
func (w *httpWatch) leaveIfAlone(ctx context.Context, conn *httpConn, arrived <-chan struct{}) {
	node := slices.IndexFunc(w.choice.nodes, func(n *httpNode) bool { return n.addr == conn.addr })
	for before, isAlone := w.served.Load(), false; !isAlone; {
		if w.served.Load() == before && w.renewals.Load() <= 1 {
			w.choice.noteFailure(node)
			w.askRevision(ctx)
		}
		isAlone = w.served.Load() > before
		select {
		case <-arrived:
			return
		case <-time.After(httpBeatMargin):
		}
	}
	conn.Close()
}

// askRevision returns the revision of the cluster, or 0 in an outage.
func (w *httpWatch) askRevision(ctx context.Context) int64 {
	var walk httpWalk
	r := httpRequest{method: "GET", target: "/v1/walk?limit=1&glob=" + w.glob}
	if w.send(ctx, httpCall{httpRequest: r, timeout: httpTimeout, inBackground: true, read: decodeInto(&walk)}) != nil {
		return 0
	}
	return walk.Rev
}

// applyEvent applies an event. One without data only moves the position. If it does not, or after
// an outage, the watch checks that its node is not cut off.
func (w *httpWatch) applyEvent(ctx context.Context, id, data string, isFirst bool) error {
	if isFirst && w.afterOutage && w.keepsCopy {
		w.afterOutage = w.askRevision(ctx) == 0
	}
	if !isFirst && data == "" && id == w.position {
		var rev int64
		if _, err := fmt.Sscanf(id, "%d", &rev); err == nil && w.askRevision(ctx) > rev {
			return errors.New("the node is behind the others")
		}
	}
	if w.position = cmp.Or(id, w.position); data == "" {
		return nil
	}
	var f httpFile
	if err := json.Unmarshal([]byte(data), &f); err != nil || f.Rev <= w.seen {
		return fmt.Errorf("%w: the change %s after revision %d", errWrong, data, w.seen)
	}
	w.seen = f.Rev
	return w.apply(f)
}
