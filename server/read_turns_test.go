package server

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// fill writes so many files with values of a size into a directory.
func (h *testServer) fill(t *testing.T, dir string, files, size int) {
	writes := make([][]byte, files)
	for i := range writes {
		writes[i] = set(t, fmt.Sprint(dir, "/", i), strings.Repeat("x", size))
	}
	h.node.write(t, writes...)
}

func (h *testServer) awaitWaitingReads(t *testing.T, n int) {
	poll.Until(t, fmt.Sprint(n, " reads wait"), func() bool { return h.srv.limits.Ledger.WaitingReads() == n })
}

// blockReads makes all expensive reads of the user wait, until unblock is called.
func (w *twins) blockReads() (unblock func()) {
	var h api.Holder
	ledger := &w.all.srv.limits.Ledger
	ledger.Assign(&h, api.OwnerOf("u", hostAddr(w.user.conn.LocalAddr())))
	ended, end := context.WithCancel(w.t.Context())
	end()
	var turns []*api.Turn
	for turn, err := h.AwaitTurn(ended, 1); err == nil; turn, err = h.AwaitTurn(ended, 1) {
		turns = append(turns, turn)
	}
	return func() {
		for _, turn := range turns {
			turn.End()
		}
		ledger.Close(&h)
	}
}

// recvUntilDone reads the responses to one request, and returns their number.
func (c *client) recvUntilDone() (n int) {
	for n = 1; c.recvOK().GetFlags()&done == 0; n++ {
	}
	return n
}

// Each kind of expensive read waits for its turn. Meanwhile the cheap reads of the same connection and the
// reads of another user are served.
func TestOnlyExpensiveReadsWait(t *testing.T) {
	w := startSmall(t, 64<<20)
	w.all.fill(t, "/many", 2*cheapSteps, 1)
	w.all.fill(t, "/large", 3, 128<<10)
	w.all.fill(t, "/few", 3, 1)
	now := w.all.node.store.View().Applied()
	expensive := []*ask{
		a(walk).path("/many/*"), a(walk).path("/many/*x"), a(proto.Request_LIST).path("/many"),
		a(walk).path("/many/*").rev(now), a(getdir).path("/many"),
		a(walk).path("/many/*x").page("", "", "", proto.Page_COUNT),
		a(proto.Request_LOG).path("/few"), a(proto.Request_LOG).path("/few").value(`{"gone":{}}`),
		a(proto.Request_REV).path("/few").past(), a(proto.Request_EXPOSURE).path("/few").value("[]"),
	}
	cheap := []*ask{
		a(get).path("/large/0"), a(stat).path("/many"), a(getdir).path("/"), a(getdir).path("/many").offset(700),
		a(walk).path("/large/*"), a(walk).path("/few/*"), a(proto.Request_LIST).path("/few"), a(walk).path("/many/*").limit(5),
		a(walk).path("/many/*").place(0), a(walk).path("/many/*").page("", "", "", proto.Page_COUNT),
		a(walk).path("/many/*").page("10", "11", "", proto.Page_FILES, proto.Page_COUNT),
	}

	admin := w.dialAdmin()
	for _, q := range expensive {
		unblock := w.blockReads()
		w.user.send(q.tag(1))
		w.all.awaitWaitingReads(t, 1)
		for _, quick := range cheap {
			w.user.send(quick.tag(2))
			w.user.recvUntilDone()
		}
		admin.send(q)
		want := admin.recvUntilDone()
		unblock()
		assert.Equal(t, want, w.user.recvUntilDone(), &q.m)
	}
	poll.Until(t, "all turns have ended", func() bool { return w.usedByUser() < streamBytes })
}

// The common searches are classified without passing a file, so that the node does not search twice.
func TestCommonSearchesAreNotTried(t *testing.T) {
	h := start(t, nil)
	h.fill(t, "/many", 2*cheapSteps, 1)
	h.fill(t, "/few/files", 100, 1)
	var dirs [][]byte
	for i := range 2 * cheapSteps {
		dirs = append(dirs, set(t, fmt.Sprint("/dirs/", i, "/x"), ""))
	}
	h.node.write(t, dirs...)

	for _, c := range []struct {
		glob             string
		limit            int
		isCheap, isTried bool
	}{
		{"/few/files/*", 0, true, false}, {"/few/**", 0, true, false},
		{"/many/*", 0, false, false}, {"/many/**", 1000, false, false}, {"/many/*", 100, true, false},
		{"/dirs/*", 0, false, true}, {"/dirs/**", 5, true, true}, {"/many/*x", 5, false, true},
	} {
		g, err := store.CompileGlob(c.glob)
		assert.Equal(t, nil, err)
		isTried := false
		s := store.Search{Glob: g, Pass: func() { isTried = true }}
		assert.Equal(t, c.isCheap, isCheapSearch(h.node.store.View(), s, c.limit), c)
		assert.Equal(t, c.isTried, isTried, c)
	}
}

// Waiting reads take none of the workers that the connection's cheap reads need. They end when they are
// cancelled or their client leaves, but a half-closed client gets its answer.
func TestWaitingReadsEndWithTheirClient(t *testing.T) {
	w := startSmall(t, 64<<20)
	w.all.fill(t, "/many", 2*cheapSteps, 1)
	unblock := w.blockReads()
	for tag := range int32(maxWorkers) {
		w.user.send(a(walk).path("/many/*").tag(tag))
	}
	w.all.awaitWaitingReads(t, maxWorkers)
	w.user.send(a(walk).path("/many/1").tag(100))
	assert.Equal(t, 2, w.user.recvUntilDone())
	for tag := range int32(maxWorkers) {
		w.user.send(a(cancel).tag(100).otherTag(tag))
		w.user.expect("tag 100 flags 3")
	}
	w.all.awaitWaitingReads(t, 0)

	leaves := w.dialUser()
	leaves.send(a(proto.Request_LOG).path("/many"))
	w.all.awaitWaitingReads(t, 1)
	leaves.conn.Close()
	w.all.awaitWaitingReads(t, 0)

	w.user.send(a(walk).path("/many/*"))
	w.user.closeWrite()
	w.all.awaitWaitingReads(t, 1)
	unblock()
	assert.Equal(t, 2*cheapSteps+1, w.user.recvUntilDone())
}

// A waiting read keeps no old values, and shows the state at its turn.
func TestWaitingReadKeepsNoView(t *testing.T) {
	w := startSmall(t, 64<<20)
	w.all.fill(t, "/many", 2*cheapSteps, 1)
	unblock := w.blockReads()
	w.user.send(a(walk).path("/many/*"))
	w.all.awaitWaitingReads(t, 1)
	for c := range w.all.conns() {
		assert.T(t, !c.memory.Keeps())
	}
	w.all.fill(t, "/many", 1, 2000)
	unblock()
	assert.Equal(t, 2000, len(w.user.recvOK().Value))
}

// Thousands of small pages of the log fit into a connection's output, and each has a goroutine until it is read.
func TestUnreadPageIsChargedForItsGoroutine(t *testing.T) {
	h := start(t, nil)
	near, far := net.Pipe()
	defer far.Close()
	c := newConn(h.srv, near)
	h.srv.limits.Ledger.Assign(&c.memory, api.OwnerOf("u", hostAddr(near.RemoteAddr())))
	i := c.requests.acquire(1, true, proto.Request_LOG)
	assert.Equal(t, nil, c.takeTurn(t.Context(), i, past.LogPeakBytes))

	go c.finishBuilt(i, &reply{flags: valid | done, value: []byte("{}")})
	poll.Until(t, "the page waits for the client", func() bool { return c.pc.Pending() > 0 })
	assert.T(t, c.memory.Reading() >= api.WatchBytes, c.memory.Reading())
	c.close()
	poll.Until(t, "the turn has ended", func() bool { return c.memory.Reading() == 0 })
}

// Many requests for large pages of the log, whose client reads nothing at first, stay within the memory. Another
// user is served meanwhile. Only a client that has stalled is disconnected.
//
// Promise: reads-take-turns
func TestBurstOfLogsFitsTheMemory(t *testing.T) {
	runOnce(t)
	const memory, conns = 64 << 20, 30
	w := &twins{t: t, all: newTestServer(t)}
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	w.all.listen(t, func(cfg *Config) { cfg.Secrets, nodeOf(cfg).Most.Memory = secrets, memory })
	w.setRules("read /**")
	h := w.all
	h.fill(t, "/a", 3000, 1000)
	log := a(proto.Request_LOG).path("/a").value(`{"detail":1000}`)

	before, clients := heapAndStacks(), make([]*client, conns)
	for i := range clients {
		clients[i] = w.dialUser()
		assert.Equal(t, nil, clients[i].conn.(*net.TCPConn).SetReadBuffer(64<<10))
		clients[i].send(log, log) // A socket's buffers can take one page.
	}
	r := reaper{srv: h.srv}
	poll.Until(t, "reads wait for stalled clients", func() bool {
		r.limitMemory()
		return len(r.samples) > 0 && h.srv.limits.Ledger.WaitingReads() > 0
	})
	admin := w.dialAdmin()
	admin.send(log)
	assert.T(t, len(admin.recvOK().Value) > past.LogBytes/2)
	grown := heapAndStacks() - before
	assert.T(t, grown < memory/2, grown)
	assert.Equal(t, int64(0), h.srv.cfg.Counts.Ended.Unread.Load())

	poll.Until(t, "a stalled client is disconnected", func() bool {
		for c, sample := range r.samples {
			sample.movedAt = sample.movedAt.Add(-api.StallTime)
			r.samples[c] = sample
		}
		r.limitMemory()
		return h.srv.cfg.Counts.Ended.Unread.Load() > 0
	})
}

// However many requests need the journal, none is refused. Most wait in their user's queue, where they delay no
// other user.
func TestReadersOfTheJournalTakeTurns(t *testing.T) {
	const reads = 100
	j := silentJournal{newPast(t, time.Now()), make(chan struct{})}
	h := start(t, func(cfg *Config) { cfg.Store, cfg.Past = j.Store, past.New(j.Store, j) })
	c := dial(t, h)
	for tag := range int32(reads) {
		c.send(a(proto.Request_LOG).tag(tag).path("/b"))
	}
	poll.Until(t, "reads wait", func() bool { return j.Asked.Load() > 0 && h.srv.limits.Ledger.WaitingReads() > 0 })
	c.send(a(get).path("/b"))
	c.expect(`flags 3 rev 3 value "old"`)

	close(j.answers)
	for range reads {
		page := string(c.recvOK().Value)
		assert.T(t, strings.Contains(page, `"/b"`), page)
	}
}

// A fleet that fits by its connections and watches is admitted, although each program loads its settings first.
func TestFleetFitsDespiteItsFirstAnswers(t *testing.T) {
	const memory, watches, files = 8 << 20, 6, 200
	w := startSmall(t, memory)
	w.all.fill(t, "/config", files, 220)
	for range memory * 8 / 10 / (api.ConnBytes + watches*api.WatchBytes) {
		c := w.dialUser()
		for tag := range int32(watches) {
			c.send(a(watch).tag(tag).path("/other/**"))
		}
		c.send(a(walk).path("/config/**"))
		assert.Equal(t, files+1, c.recvUntilDone())
	}
}
