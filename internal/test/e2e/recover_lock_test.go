package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// lockWatch checks that a lock has one holder at a time, and that its tokens increase.
type lockWatch struct {
	t *testing.T

	mu    sync.Mutex
	held  *client.Lock
	token int64
	won   int
}

// take notes a new holder.
func (w *lockWatch) take(l *client.Lock) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held != nil && w.held.Err() == nil && l.Err() == nil {
		w.t.Errorf("the lock has two holders, with the tokens %d and %d", w.held.Token(), l.Token())
	}
	if l.Token() <= w.token {
		w.t.Errorf("the token falls from %d to %d", w.token, l.Token())
	}
	w.held, w.token = l, l.Token()
	w.won++
}

func (w *lockWatch) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.won
}

// contend takes the lock again and again, with a new session whenever one is lost.
func (w *lockWatch) contend(ctx context.Context, c *client.Client) {
	for ctx.Err() == nil {
		s, err := c.NewSession(ctx)
		for err == nil && ctx.Err() == nil {
			var l *client.Lock
			if l, err = s.Lock(ctx, "/lock"); err == nil {
				w.take(l)
				pause(5 * time.Millisecond)
				_ = l.Unlock(ctx)
			}
		}
		if s != nil {
			ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_ = s.Close(ending)
			cancel()
		}
	}
}

// A lock has one holder at a time through power cuts, and each time it is soon granted again.
//
// Promise: Acquiring and releasing a lock are durable.
func TestLockThroughPowerCuts(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	h := startHosts(t, 3)
	id := h.clusterID(t)
	w := &lockWatch{t: t}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	var contenders sync.WaitGroup
	for range 3 {
		c, err := client.Dial(timed(t), "doozer:?ca="+strings.Join(h.addrs, "&ca="))
		assert.Equal(t, nil, err)
		defer c.Close()
		contenders.Go(func() { w.contend(ctx, c) })
	}

	granted := func() {
		t.Helper()
		began, before := time.Now(), w.count()
		eventually(t, "the lock is granted again and again", func() error {
			if w.count() < before+10 {
				return context.DeadlineExceeded
			}
			return nil
		})
		t.Logf("granted ten times within %v", ms(time.Since(began)))
	}

	granted()
	for range 3 {
		h.cutPower(0, 1, 2)
		for i := range 3 {
			h.start(i)
		}
		id = h.continues(t, id)
		granted()
	}
	stop()
	contenders.Wait()
}

// An outage loses a release that no disk has. The client repeats the release until a disk has it,
// so the lock is free although its session continues.
func TestUnlockThroughPowerCut(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHosts(t, 3, "-fast-writes")
	id := h.clusterID(t)
	set(t, h.c, "/ctl/lease", client.Missing, "60s") // an outage takes long on a busy machine
	s, err := h.c.NewSession(timed(t))
	assert.Equal(t, nil, err)
	l, err := s.Lock(timed(t), "/lock")
	assert.Equal(t, nil, err)
	h.writeToDisks(t, "/kept", "1")
	h.stopJournals()
	released := make(chan error, 1)
	go func() { released <- l.Unlock(timed(t)) }()
	eventually(t, "the nodes have the release", func() error {
		for f, err := range h.c.Walk(timed(t), "/lock/*") {
			return fmt.Errorf("%s is there, %w", f.Path, err)
		}
		return nil
	})

	assert.Equal(t, 0, len(released))
	h.cutPower(0, 1, 2)
	for i := range 3 {
		h.start(i)
	}

	h.continues(t, id)
	h.awaitMember(0)
	assert.Equal(t, nil, <-released)
	other, err := client.Dial(timed(t), h.addrs[0])
	assert.Equal(t, nil, err)
	defer other.Close()

	next, err := other.NewSession(timed(t))
	assert.Equal(t, nil, err)
	began := time.Now()
	again, err := next.Lock(timed(t), "/lock")
	assert.Equal(t, nil, err)
	t.Logf("granted after %v", ms(time.Since(began)))
	assert.T(t, again.Token() > l.Token())
	renewed(t, &node{c: h.c}, s, 1) // which depends on the revision of /ctl/lease
}
