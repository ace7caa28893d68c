package client

import (
	"context"
	"errors"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// After an unknown outcome, Settle tells what happened, whatever was written since.
func TestSettle(t *testing.T) {
	node := startNode(t, steadyConfig())
	c := node.pinnedClient(t)
	set := func(rev int64, value string) int64 {
		t.Helper()
		newRev, err := c.Set(shortContext(t), "/f", rev, []byte(value))
		assert.Equal(t, nil, err)
		return newRev
	}
	settle := func(rev int64, value string) (int64, error) {
		return c.Settle(shortContext(t), "/f", rev, []byte(value))
	}

	created, err := settle(Missing, "a") // it had not happened
	assert.Equal(t, nil, err)
	again, err := settle(Missing, "a") // it had
	assert.Equal(t, nil, err)
	assert.Equal(t, created, again)

	ours := set(created, "ours")
	theirs := set(ours, "theirs")
	set(theirs, "theirs too")
	rev, err := settle(created, "ours")
	assert.Equal(t, nil, err)
	assert.Equal(t, ours, rev)
	_, err = settle(created, "not ours")
	assert.T(t, errors.Is(err, ErrRevMismatch), err)
	_, err = settle(Missing, "not ours")
	assert.T(t, errors.Is(err, ErrRevMismatch), err)

	assert.Equal(t, nil, c.Del(shortContext(t), "/f", Clobber))
	_, err = settle(created, "not ours") // it does not bring the file back
	assert.T(t, errors.Is(err, ErrRevMismatch) && !conn.IsUnknown(err), err)
	last, err := settle(Missing, "b")
	assert.Equal(t, nil, err)
	rev, err = settle(created, "ours") // before the deletion
	assert.Equal(t, nil, err)
	assert.Equal(t, ours, rev)
	value, rev, err := c.Get(shortContext(t), "/f")
	assert.Equal(t, nil, err)
	assert.Equal(t, "b", string(value))
	assert.Equal(t, last, rev)

	_, err = settle(Clobber, "c")
	assert.NotEqual(t, nil, err)
}

// One file shows the outcome of a whole transaction, whichever step fails.
func TestSettleCommit(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startNode(t, steadyConfig())
		c := node.pinnedClient(t)
		txn := new(Txn).Check("/guard", Missing).Set("/f", Missing, []byte("ours")).Del("/old", Clobber)
		rev, err := c.SettleCommit(shortContext(t), txn, "/f")
		assert.Equal(t, nil, err)
		setFile(t, c, "/f", "theirs")
		again, err := c.SettleCommit(shortContext(t), txn, "/f")
		assert.Equal(t, nil, err)
		assert.Equal(t, rev, again)

		guard := setFile(t, c, "/guard", "")
		again, err = c.SettleCommit(shortContext(t), txn, "/f")
		assert.Equal(t, nil, err)
		assert.Equal(t, rev, again)
		_, now, err := c.Get(shortContext(t), "/f")
		assert.Equal(t, nil, err)
		late := new(Txn).Check("/guard", guard-1).Set("/f", now, []byte("ours too"))
		_, err = c.SettleCommit(shortContext(t), late, "/f")
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		step, ok := FailedStep(err)
		assert.T(t, ok && step == 0, err)
		_, err = c.SettleCommit(shortContext(t),
			new(Txn).Check("/guard", Clobber).Set("/new", Missing, []byte("x")).Check("/none", 1), "/new")
		assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
		_, err = c.SettleCommit(shortContext(t), txn, "/old")
		assert.NotEqual(t, nil, err)

		s := newSession(t, dialClient(t, Config{}, node.Started.Addr))
		rev, err = s.Set(shortContext(t), "/e", Missing, []byte("x"))
		assert.Equal(t, nil, err)
		again, err = s.Settle(shortContext(t), "/e", Missing, []byte("x"))
		assert.Equal(t, nil, err)
		assert.Equal(t, rev, again)
	})
}

// If the history no longer goes back far enough, the outcome stays unknown.
func TestSettleTooLate(t *testing.T) {
	cfg := steadyConfig()
	cfg.History = 64
	node := startNode(t, cfg)
	c := dialClient(t, Config{}, node.Started.Addr)
	rev, err := c.Set(shortContext(t), "/f", Missing, []byte("first"))
	assert.Equal(t, nil, err)
	for range 200 {
		_, err := c.Set(shortContext(t), "/f", Clobber, []byte("theirs"))
		assert.Equal(t, nil, err)
	}
	_, err = c.Settle(shortContext(t), "/f", rev, []byte("ours"))
	assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
	assert.T(t, errors.Is(err, ErrTooLate), err)
}

// It asks until it knows, and writes with the same compare each time.
func TestSettleAsksAgain(t *testing.T) {
	c, p := pipeClient(t)
	done := make(chan int64)
	go func() {
		rev, err := c.Settle(shortContext(t), "/f", 7, []byte("x"))
		assert.Equal(t, nil, err)
		done <- rev
	}()

	for i := range 3 {
		q := p.expect(proto.Request_COMMIT)
		assert.Equal(t, int64(7), q.Steps[0].GetRev())
		if i < 2 {
			p.send(refusalOf(q, proto.Response_OTHER, "outcome unknown"))
			continue
		}
		r := answerTo(q, 3)
		r.Rev = ptr[int64](9)
		p.send(r)
	}
	assert.Equal(t, int64(9), <-done)
}

// A context that ends leaves the outcome unknown.
func TestSettleEnds(t *testing.T) {
	c, p := pipeClient(t)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		p.expect(proto.Request_COMMIT)
		cancel()
		p.recv()
	}()
	_, err := c.Settle(ctx, "/f", 7, []byte("x"))
	assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
	assert.T(t, errors.Is(err, context.Canceled), err)
}

// Settle is asked about a write whose outcome is unknown. As long as it could not find out it is
// unknown still, whatever kept it from that: the refusal of its own question is no answer to the
// one before.
func TestSettleKeepsUnknown(t *testing.T) {
	for _, refused := range []struct {
		code   proto.Response_Err
		detail string
	}{{proto.Response_READONLY, ""}, {proto.Response_OTHER, "permission denied"}} {
		c, p := pipeClient(t)
		go func() {
			q := p.recv()
			p.send(refusalOf(q, refused.code, refused.detail))
			p.recv()
		}()
		_, err := c.Settle(shortContext(t), "/f", 7, []byte("x"))
		assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
	}
}

// So it is when the context has ended already, as it may have when the write failed for that.
func TestSettleWithEndedContext(t *testing.T) {
	c, _ := pipeClient(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := c.Settle(ctx, "/f", 7, []byte("x"))
	assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
}

// And when no connection is left to ask on.
func TestSettleWithoutConnection(t *testing.T) {
	c, p := pipeClient(t)
	p.nc.Close()
	poll.Until(t, "the connection is lost", func() bool { return c.conns.Current().Inspect().EndReason != nil })
	_, err := c.Settle(shortContext(t), "/f", 7, []byte("x"))
	assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
}

// A transaction that is refused for a condition that may become true again can still happen, if a
// stopped node holds it. SettleCommit returns "it did not happen" only if it never will.
func TestSettleCommitThatMayHappenYet(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	rev := setFile(t, c, "/f", "old")
	txn := new(Txn).Check("/maintenance", Missing).Set("/f", rev, []byte("ours"))
	// txn was sent, and is on its way; its outcome is unknown.
	setFile(t, c, "/maintenance", "")
	_, settled := c.SettleCommit(shortContext(t), txn, "/f")
	assert.Equal(t, nil, c.Del(shortContext(t), "/maintenance", Clobber))
	_, late := c.Commit(shortContext(t), txn) // it arrives
	if errors.Is(settled, ErrRevMismatch) && !errors.Is(settled, ErrOutcomeUnknown) && late == nil {
		t.Fatalf("SettleCommit said %q; the transaction happened afterwards", settled)
	}
}

// A write that no node accepts did not happen.
func TestSettleOfTheImpossible(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	_, err := c.Settle(shortContext(t), "bad", 7, []byte("x"))
	assert.T(t, errors.Is(err, ErrBadPath) && !errors.Is(err, ErrOutcomeUnknown), err)
	_, err = c.Settle(shortContext(t), "/f", 7, make([]byte, proto.MaxValue+1))
	assert.T(t, errors.Is(err, ErrValueTooLarge) && !errors.Is(err, ErrOutcomeUnknown), err)
}

// The file of a session that was lost may have been there before.
func TestSettleOfALostSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		s := newSession(t, c)
		assert.Equal(t, nil, s.Close(shortContext(t)))
		_, err := s.Settle(shortContext(t), "/f", Missing, []byte("x"))
		assert.T(t, errors.Is(err, ErrOutcomeUnknown) && errors.Is(err, ErrSessionClosed), err)
	})
}
