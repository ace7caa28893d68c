package conn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto"
)

// silentWatch returns a stream whose node answers nothing, so that the test can pass the answers to it.
func silentWatch(t *testing.T, cur WatchCursor) *Stream {
	ours, theirs := net.Pipe()
	go func() {
		for readRequest(theirs) != nil {
		}
	}()
	cm := PinnedOn(ours)
	t.Cleanup(cm.Close)
	s, err := cm.NewStream(t.Context(), cm.Cluster(), &cur)
	assert.Equal(t, nil, err)
	t.Cleanup(s.Close)
	return s
}

// A reader that keeps up, but never has the queue empty, does not make it grow.
func TestQueueNeverEmpty(t *testing.T) {
	for _, held := range []int64{1, maxQueue / 2, maxQueue - 1} {
		s := silentWatch(t, WatchCursor{Glob: "/a*", From: 1})
		for rev := int64(1); rev <= 20*maxQueue; rev++ {
			s.latest.takeReply(Reply{tag: s.latest.tag, flags: 5, Rev: rev})
			if rev > held {
				r, err := s.Next()
				assert.Equal(t, nil, err)
				assert.Equal(t, rev-held, r.Rev)
			}
		}
		assert.T(t, cap(s.queue) <= 4*maxQueue, cap(s.queue))
	}
}

// A quiet watch reports how far it has come, after the changes up to there, and never the same revision twice.
func TestWatchProgress(t *testing.T) {
	s := silentWatch(t, WatchCursor{Glob: "/a*", From: 5, ForOthers: true})
	sub := s.latest
	sub.takeReply(Reply{flags: 5, Rev: 6, Path: "/a"})
	sub.skipTo(7) // the change is still queued
	r, err := s.Next()
	assert.Equal(t, nil, err)
	assert.Equal(t, "/a", r.Path)
	sub.skipTo(7)
	sub.skipTo(9)
	r, err = s.Next()
	assert.Equal(t, nil, err)
	assert.Equal(t, Reply{Rev: 9}, r)
	assert.T(t, !s.HasPending())
}

// Late answers to a replaced request are ignored, because the new request returns the same changes.
func TestReplacedRequestIsIgnored(t *testing.T) {
	s := silentWatch(t, WatchCursor{Glob: "/a*", From: 5})
	old := s.latest
	assert.Equal(t, nil, s.sendOn(old.conn))
	old.takeReply(Reply{flags: 5, Rev: 5, Path: "/old"})
	old.takeReply(Reply{Err: ErrLost})
	s.latest.takeReply(Reply{flags: 5, Rev: 5, Path: "/new"})
	s.latest.takeReply(Reply{flags: 5, Rev: 5, Path: "/again"})
	s.latest.takeReply(Reply{Err: errs.TooLate})
	r, err := s.Next()
	assert.Equal(t, nil, err)
	assert.Equal(t, "/new", r.Path)
	_, err = s.Next()
	assert.T(t, errors.Is(err, errs.TooLate), err)
}

// The memory for one revision has a limit, too.
func TestRevisionIsBounded(t *testing.T) {
	s, deleted := silentWatch(t, WatchCursor{Glob: "/**", From: 1, ForOthers: true}), make([]byte, 1<<20)
	for i := range maxRevisionBytes >> 20 {
		assert.T(t, s.Inspect().IsOpen, i)
		s.latest.takeReply(Reply{tag: s.latest.tag, flags: 1 | 8 | 16, Rev: 1, Path: fmt.Sprint(i), Previous: deleted})
	}
	assert.T(t, !s.Inspect().IsOpen)
}

// A node that has taken the address of another one has another history, so it gets no dedicated connection.
func TestDedicatedConnNeedsSameNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := "first"
		dial := func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go answerAll(theirs, id)
			return ours, nil
		}
		cm, err := Dial(t.Context(), Config{
			Addrs: []string{"a:1"}, Pinned: true, MaxBackoff: time.Second, DialContext: dial, Log: slog.New(slog.DiscardHandler),
		})
		assert.Equal(t, nil, err)
		cn := cm.Current()
		own := cm.dialDedicated(t.Context(), cn)
		assert.T(t, own != nil)
		own.close(ErrClosed)
		id = "another"
		assert.T(t, cm.dialDedicated(t.Context(), cn) == nil)
		id = "first"
		cm.Close()
		assert.T(t, cm.dialDedicated(t.Context(), cn) == nil)
	})
}

// answerAll plays a node that answers each request with its id, until the connection ends.
func answerAll(nc net.Conn, id string) {
	defer nc.Close()
	for q := readRequest(nc); q != nil; q = readRequest(nc) {
		answer := &proto.Response{Tag: q.Tag, Flags: new(int32(3)), Value: []byte(id)}
		if _, err := nc.Write(proto.AppendFrame(nil, answer)); err != nil {
			return
		}
	}
}

// Answers that arrive together wake the reader once, after the last one.
func TestAnswersShareWakeUp(t *testing.T) {
	s := silentWatch(t, WatchCursor{Glob: "/a*", From: 1})
	for rev := int64(1); rev <= 3; rev++ {
		assert.Equal(t, 0, len(s.ready))
		s.latest.takeReply(Reply{flags: 5, Rev: rev, isFollowed: rev < 3})
	}
	assert.Equal(t, 1, len(s.ready))
	batch, err := s.swapQueue(nil)
	assert.T(t, err == nil && len(batch) == 3 && !s.HasPending(), batch, err)
}
