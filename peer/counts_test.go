package peer

import (
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestTimesOfWrites(t *testing.T) {
	var h tally.Histogram
	w := latencyBatch{times: &h}
	for _, d := range []time.Duration{time.Second, time.Second, time.Millisecond, time.Second} {
		w.add(int64(d))
	}
	w.record()
	w.record()
	assert.Equal(t, int64(4), h.Load().N())
	assert.Equal(t, 3*time.Second+time.Millisecond, h.Load().Sum)
}

// A node takes the time of writes and of some reads, under a lease and without one.
func TestTimesAreTaken(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		r := nodes[1]
		before := r.Counts.Writes.Load().N()
		c := r.dial(t)
		_, err := c.Set(t.Context(), "/x", -1, []byte("1"))
		assert.Equal(t, nil, err)
		poll.Until(t, "a write is timed", func() bool { return r.Counts.Writes.Load().N() > before })
		reads := r.Counts.Reads.Load().N()
		poll.Until(t, "a read is timed", func() bool {
			_, _, err := c.Get(t.Context(), "/x")
			assert.Equal(t, nil, err)
			return r.Counts.Reads.Load().N() > reads
		})
		slow := &timedReader{api.NewWaiter(), monotonicNow() - int64(time.Hour), monotonicNow, &r.Counts.Reads}
		slow.ReadReady(api.ErrNoQuorum)
		assert.T(t, r.Counts.Reads.Load().Quantile(1) > 10*time.Second)
	})
}

// TestLoneNodeMeasuresWrites has a turn that takes a millisecond. A node alone answers a write in
// the turn that takes it.
func TestLoneNodeMeasuresWrites(t *testing.T) {
	r := start(t, testConfig())
	poll.Until(t, "it takes writes", func() bool { return r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true" })
	pauseLoops(t, r)
	r.loop.runOnce() // answers what was under way
	before, w := r.Counts.Writes.Load(), newPipeliner(t, "/x")
	r.node.inbox.call(func(*loop) { time.Sleep(time.Millisecond) })
	w.keep(1, r.node)
	r.loop.runOnce()
	assert.Equal(t, 1, w.done)
	took := r.Counts.Writes.Load().Since(before)
	assert.T(t, took.N() >= 1 && took.Sum >= time.Millisecond, took.Sum)
}

// slowReader takes a millisecond for its answer.
type slowReader struct{ api.Reader }

func (r slowReader) ReadReady(err error) {
	time.Sleep(time.Millisecond)
	r.Reader.ReadReady(err)
}

// TestLoneNodeMeasuresReads reads until one of the reads is measured.
func TestLoneNodeMeasuresReads(t *testing.T) {
	r := start(t, testConfig())
	before := r.Counts.Reads.Load()
	poll.Until(t, "a read is measured", func() bool {
		r.node.Read(slowReader{new(counted)})
		r.node.Hurry()
		return r.Counts.Reads.Load().Since(before).N() > 0
	})
	assert.T(t, r.Counts.Reads.Load().Since(before).Sum >= time.Millisecond)
}

// Traffic to other nodes is counted. A write that no majority accepts is shown as being in
// progress.
func TestOthersAreCounted(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		counts := nodes[0].Counts
		poll.Until(t, "both snapshots were taken", func() bool { return counts.Snapshots.Load() >= 2 })
		assert.T(t, counts.Nodes.Received.Load() > 0 && counts.Nodes.Sent.Load() > 0)
		nodes[1].kill(t)
		nodes[2].kill(t)
		mutation, err := store.EncodeSet("/x", nil, store.Clobber)
		assert.Equal(t, nil, err)
		go apitest.Write(t.Context(), nodes[0].Local, mutation)
		poll.Until(t, "it is proposed", func() bool {
			st, err := nodes[0].Local.Status(t.Context())
			return err == nil && st.Proposed > 0 && st.Waiting == 0
		})
	})
}

// A node that does not read misses messages. Those are counted.
func TestDroppedMessagesAreCounted(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	k := &link{conn: proto.NewConn(here, proto.ConnConfig{})}
	defer k.conn.Close()
	msgs := make([]consensus.Message, 20)
	for i := range msgs {
		msgs[i].Value = make([]byte, store.MaxValue)
	}
	assert.Equal(t, int64(0), k.send(0, msgs[:5:5]))
	dropped := k.send(0, msgs)
	assert.T(t, dropped > 0 && dropped < 20, dropped)
	assert.Equal(t, dropped, k.dropped)
}
