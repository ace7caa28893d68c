package coordination

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/render"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/wait"
)

// savedRendering is a rendering with -saved. The mirror's check renders the text and runs -check, so that only
// states that yield a valid output file are saved. The verb's own goroutine writes the text and runs -reload. Their
// failures do not keep a state from being saved: the server to reload may just be down.
type savedRendering struct {
	*rendering
	accepted chan struct{} // cap 1: the fields below have changed

	mu    sync.Mutex    // held during each step; also guards the rendering
	text  []byte        // the latest valid text
	state *render.State // the files that yield the text
}

// followSaved is follow for -saved.
func (r *rendering) followSaved(ctx context.Context) error {
	sr := &savedRendering{rendering: r, accepted: make(chan struct{}, 1)}
	s := &r.source
	s.inv, s.saved.AwaitValid, s.outageOnly, s.accept = r.inv, !s.once, s.once, sr.acceptView

	m, err := s.mirror(ctx, r.glob)
	switch {
	case err != nil:
	case s.once:
		m.Close()
		_, err = sr.applyLatest(ctx)
	default:
		sr.applyAccepted(ctx)
		m.Close()
		err = ctx.Err()
	}
	// Report the interruption, not the error of the hook that it stopped.
	if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		err = subcmd.InterruptionError(ctx)
	}
	return r.inv.OrInterrupted(err)
}

// acceptView is the mirror's check. It returns an error if the files are not fit for the saved copy.
func (r *savedRendering) acceptView(ctx context.Context, v *client.View) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live.TakeView(v)
	text, err := r.renderText(ctx)
	isRendered := err == nil
	if isRendered {
		err = r.checkText(ctx, text)
	}
	if err != nil {
		if !r.source.once && ctx.Err() == nil {
			r.inv.Report("%s", cli.OneLine(err))
		}
		switch { // without -once, the mirror reports this error
		case r.source.once:
			return err
		case isRendered:
			return r.stepForOthers(err)
		}
		return r.live.ForOthers(err)
	}

	r.text, r.state = text, r.live.State()
	r.noteText(text)
	select {
	case r.accepted <- struct{}{}:
	default:
	}
	return nil
}

// checkText runs -check on a text that is new. A failure to write the file for that says nothing about the text, so
// the attempt is repeated, except with -once.
func (r *savedRendering) checkText(ctx context.Context, text []byte) error {
	if len(r.checks) == 0 || r.pace.isWaiting() && bytes.Equal(text, r.text) {
		return nil
	}
	for pause := time.Duration(0); ; {
		err := r.writeText(ctx, text, onlyCheck)
		if err == nil || r.source.once || errors.As(err, new(checkError)) {
			return err
		}
		r.live.State().Settle(ctx, err)
		if pause = r.reportRetry(ctx, err, pause); !wait.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// applyAccepted applies the latest valid text whenever that is due, and repeats failed steps, until ctx ends.
func (r *savedRendering) applyAccepted(ctx context.Context) {
	var due <-chan time.Time
	for pause := time.Duration(0); ; {
		select {
		case <-r.accepted:
			pause = 0
		case <-due:
		case <-ctx.Done():
			return
		}
		due = nil
		if left, err := r.applyLatest(ctx); err != nil {
			pause = r.reportRetry(ctx, err, pause)
			due = time.After(pause)
		} else if left > 0 {
			due = time.After(left)
		}
	}
}

// applyLatest is applyText for the latest valid text.
func (r *savedRendering) applyLatest(ctx context.Context) (left time.Duration, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.applyText(ctx, r.text, r.state, onlyWrite)
}
