package client

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// Each write of a durable client asks for durability, and its node has to confirm it. The client
// that it comes from, reads and renewals of sessions are as before.
func TestDurableClient(t *testing.T) {
	c, node := pipeClient(t)
	ctx := shortContext(t)
	d := c.Durable()
	for _, write := range []struct {
		verb proto.Request_Verb
		call func(c *Client) error
	}{
		{proto.Request_SET, func(c *Client) error { _, err := c.Set(ctx, "/a", Missing, nil); return err }},
		{proto.Request_DEL, func(c *Client) error { return c.Del(ctx, "/a", Clobber) }},
		{proto.Request_TXN, func(c *Client) error { _, err := c.Commit(ctx, new(Txn).Set("/a", 0, nil)); return err }},
		{proto.Request_ESET, func(c *Client) error { _, err := c.SetEphemeral(ctx, "/a", 0, nil, "s"); return err }},
		{proto.Request_NOP, func(c *Client) error { return c.Nop(ctx) }},
	} {
		answered := make(chan error, 1)
		go func() { answered <- write.call(d) }()
		durable := node.expect(write.verb)
		assert.T(t, durable.GetDurable(), write.verb)
		node.send(answerTo(durable, 3|int32(proto.Response_DURABLE)))
		assert.Equal(t, nil, <-answered, write.verb)

		go func() { answered <- write.call(c) }()
		q := node.expect(write.verb)
		assert.T(t, q.Durable == nil, write.verb)
		node.send(answerTo(q, 3))
		assert.Equal(t, nil, <-answered, write.verb)
	}

	for verb, call := range map[proto.Request_Verb]func() error{
		proto.Request_GET:     func() error { _, _, err := d.Get(ctx, "/a"); return err },
		proto.Request_CHECKIN: func() error { return d.Checkin(ctx, "s", Clobber) },
	} {
		answered := make(chan error, 1)
		go func() { answered <- call() }()
		q := node.expect(verb)
		assert.T(t, q.Durable == nil, verb)
		node.send(answerTo(q, 3))
		assert.Equal(t, nil, <-answered)
	}
}

// A write that is applied and not on disk returns its revision. The client neither repeats it nor
// leaves the node.
func TestNotDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		for _, addr := range []string{"a:1", "b:1"} {
			w.do(addr, func(a *fakeMember) {
				a.answer = func(q *proto.Request) []*proto.Response {
					if q.GetVerb() != proto.Request_SET {
						return nil
					}
					r := refusalOf(q, proto.Response_OTHER, "outcome unknown: not durable: a majority of ...")
					r.Rev = ptr[int64](9)
					return []*proto.Response{r}
				}
			})
		}

		c := w.client(w.config(), "a:1", "b:1")
		rev, err := c.Durable().Set(t.Context(), "/a", 0, nil)
		assert.Equal(t, int64(9), rev)
		assert.T(t, errors.Is(err, ErrNotDurable), err)
		synctest.Wait()
		assert.Equal(t, 1, w.got("a:1", proto.Request_SET)+w.got("b:1", proto.Request_SET))
		w.do("a:1", refuseVerb(proto.Request_SET, proto.Response_OTHER, "recovery is off: no write can be durable"))
		w.do("b:1", refuseVerb(proto.Request_SET, proto.Response_OTHER, "recovery is off: no write can be durable"))
		_, err = c.Durable().Set(t.Context(), "/a", 0, nil)
		assert.T(t, errors.Is(err, ErrNoJournals) && !errors.Is(err, ErrOutcomeUnknown), err)
		c.Close()
	})
}

// Settle of a durable client ends when the write is found and is on disk.
func TestSettleDurable(t *testing.T) {
	c, node := pipeClient(t)
	ctx := shortContext(t)
	settled := make(chan int64, 1)
	go func() {
		rev, err := c.Durable().Settle(ctx, "/a", 5, []byte("mine"))
		assert.Equal(t, nil, err)
		settled <- rev
	}()

	node.send(refusalOf(node.expect(proto.Request_COMMIT), proto.Response_REV_MISMATCH, "step 1"))
	node.send(eventFor(node.expect(proto.Request_GET), 3, "", "mine", 7))
	q := node.expect(proto.Request_NOP)
	assert.T(t, q.GetDurable())
	assert.Equal(t, 0, len(settled))
	node.send(answerTo(q, 3|int32(proto.Response_DURABLE)))
	assert.Equal(t, int64(7), <-settled)
}

// If the write is found and the wait for the disks fails, the error must not say that nothing was
// written.
func TestSettleDurableWithRefusedWait(t *testing.T) {
	c, node := pipeClient(t)
	settled := make(chan error, 1)
	go func() {
		_, err := c.Durable().Settle(shortContext(t), "/a", 5, []byte("mine"))
		settled <- err
	}()

	node.send(refusalOf(node.expect(proto.Request_COMMIT), proto.Response_REV_MISMATCH, "step 1"))
	node.send(eventFor(node.expect(proto.Request_GET), 3, "", "mine", 7))
	node.send(refusalOf(node.expect(proto.Request_NOP), proto.Response_OTHER,
		"recovery is off: no write can be durable"))
	err := <-settled
	assert.T(t, errors.Is(err, ErrOutcomeUnknown) && errors.Is(err, ErrNoJournals), err)
}

// A lock waits until its state is on disk, but not for nodes that have no journals.
func TestAwaitSaved(t *testing.T) {
	c, node := pipeClient(t)
	saved := make(chan error, 1)
	go func() { saved <- c.awaitSaved(shortContext(t)) }()
	node.send(refusalOf(node.expect(proto.Request_NOP), proto.Response_OTHER,
		"recovery is off: no write can be durable"))
	assert.Equal(t, nil, <-saved)

	go func() { saved <- c.awaitSaved(shortContext(t)) }()
	node.send(refusalOf(node.expect(proto.Request_NOP), proto.Response_OTHER,
		"outcome unknown: not durable: a majority of ..."))
	node.send(answerTo(node.expect(proto.Request_NOP), 3|int32(proto.Response_DURABLE)))
	assert.Equal(t, nil, <-saved)
}

// The next holder of a lock writes nothing if the node says that the queue is on disk. Otherwise it
// waits for a durable NOP.
func TestNextHolderNeedsTheQueueOnDisk(t *testing.T) {
	c, node := pipeClient(t)
	p := &queueEntry{session: &Session{client: c}, dir: "/l", file: File{Path: "/l/a", Rev: 5}}
	held := make(chan error, 1)
	for _, flag := range []int32{int32(proto.Response_DURABLE), 0} {
		go func() {
			_, err := p.readSavedPosition(shortContext(t))
			held <- err
		}()
		node.send(eventFor(node.expect(proto.Request_REV), 3, "", "", 7))
		q := node.expect(proto.Request_WALK)
		assert.T(t, q.GetDurable())
		node.send(eventFor(q, 5|flag, "/l/a", "", 5))
		node.send(answerTo(q, 2))
		if flag == 0 {
			q = node.expect(proto.Request_NOP)
			assert.T(t, q.GetDurable() && len(held) == 0)
			node.send(answerTo(q, 3|int32(proto.Response_DURABLE)))
		}
		assert.Equal(t, nil, <-held)
	}
}

// If the first deletion of a lock's file is not on disk in time, a second one finds no file, and
// waits for the disk, too. A cluster without journals needs no disk.
func TestRepeatedDeletionIsSaved(t *testing.T) {
	c, node := pipeClient(t)
	deleted := make(chan error, 1)
	delete := func() { deleted <- c.deleteSurely(shortContext(t), "/l/a") }
	go delete()
	q := node.expect(proto.Request_DEL)
	assert.T(t, q.GetDurable())
	node.send(refusalOf(q, proto.Response_OTHER, "outcome unknown: not durable: a majority of ..."))
	q = node.expect(proto.Request_DEL)
	assert.T(t, q.GetDurable() && len(deleted) == 0)
	node.send(answerTo(q, 3|int32(proto.Response_DURABLE)))
	assert.Equal(t, nil, <-deleted)

	go delete()
	node.send(refusalOf(node.expect(proto.Request_DEL), proto.Response_OTHER,
		"recovery is off: no write can be durable"))
	q = node.expect(proto.Request_DEL)
	assert.T(t, !q.GetDurable() && len(deleted) == 0)
	node.send(answerTo(q, 3))
	assert.Equal(t, nil, <-deleted)
}
