package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"
)

// httpWatch follows some files, as watch.ts does.
type httpWatch struct {
	Glob  string `json:"glob"`
	After string `json:"after"` // the id of the latest event
	Seen  int64  `json:"seen"`  // the revision of the latest change
	Until string `json:"until,omitempty"`

	apply func(httpFile) error
	pause func(context.Context) // before a stream of its own
	left  chan error            // cap 1: why the shared stream no longer carries it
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
	w := &httpWatch{Glob: file, After: fmt.Sprint(rev), apply: func(httpFile) error { return nil }}
	w.pause = func(ctx context.Context) {
		for pauseFor(ctx, httpMinOwnPause+rand.N(httpMaxOwnPause-httpMinOwnPause)) == nil && p.isFailing.Load() {
		}
	}
	for p.keepWatch(ctx, w) != nil && ctx.Err() == nil {
		w.After = fmt.Sprint((&httpResumer{httpProgram: p}).askRevision(ctx))
	}
}

// mirrorConfig reads all files, and applies changes until a node refuses the watch.
func (p *httpProgram) mirrorConfig(ctx context.Context, version *int) error {
	var walk httpWalk
	if err := p.askPatiently(ctx, "GET", "/v1/walk?values=1&glob="+configGlob, &walk); err != nil {
		return err
	}
	w := &httpWatch{Glob: configGlob, After: fmt.Sprint(walk.Rev), Seen: walk.Rev, Until: "rights-change"}
	w.pause = new(httpResumer).pause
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

	check := httpCall{httpRequest: w.request(), queueTime: httpQueueTime, read: decodeInto(nil)}
	check.headers += "Doozer-Check: 1\r\n"
	if err := p.sendPatiently(ctx, check); err != nil {
		return err
	}
	return p.keepWatch(ctx, w)
}

var errSettled = errors.New("the watch can return to the shared stream")

// keepWatch follows a watch until the nodes refuse it. If the shared stream cannot carry it, it has
// a stream of its own until it is up to date.
func (p *httpProgram) keepWatch(ctx context.Context, w *httpWatch) error {
	own := &httpResumer{httpProgram: p}
	take := func(ev httpEvent) error {
		if err := w.take(ev); err != nil || ev.data != "" || time.Since(own.opened) < httpBeatMargin {
			return err
		}
		return errSettled
	}
	for err := errSettled; ctx.Err() == nil; {
		switch {
		case errors.Is(err, errSettled):
			err = p.shared.carry(ctx, w)
		case errors.Is(err, errWrong) || !isOutage(err):
			return err
		default:
			if !errors.Is(err, errReopen) {
				w.pause(ctx)
			}
			err = own.open(ctx, w.request())
			if err == nil {
				err = own.follow(ctx, take)
			}
		}
	}
	return ctx.Err()
}

func (w *httpWatch) request() httpRequest {
	return httpRequest{
		method: "GET", target: "/v1/watch?glob=" + w.Glob,
		headers: fmt.Sprintf("Last-Event-ID: %s\r\nDoozer-Seen: %d\r\nDoozer-Until: %s\r\n", w.After, w.Seen, w.Until),
	}
}

// take applies an event. One without data only moves the position.
func (w *httpWatch) take(ev httpEvent) error {
	if ev.kind == "end" {
		return io.EOF // another node may continue
	}
	w.After = ev.id
	if ev.data == "" {
		return nil
	}
	var f httpFile
	if err := json.Unmarshal([]byte(ev.data), &f); err != nil || f.Rev <= w.Seen {
		return fmt.Errorf("%w: the change %s after revision %d", errWrong, ev.data, w.Seen)
	}
	w.Seen = f.Rev
	return w.apply(f)
}
