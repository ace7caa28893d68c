package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

func startMirror(t *testing.T, c *Client, glob string) *Mirror {
	t.Helper()
	m, err := c.Mirror(t.Context(), glob)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return m
}

func setFile(t *testing.T, c *Client, path, value string) int64 {
	t.Helper()
	rev, err := c.Set(shortContext(t), path, Clobber, []byte(value))
	assert.Equal(t, nil, err)
	return rev
}

func viewContents(v *View) map[string]string {
	files := make(map[string]string)
	for f := range v.All() {
		files[f.Path] = string(f.Value)
	}
	return files
}

// A mirror shows existing files, new ones and deletions.
func TestMirror(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startNode(t, steadyConfig())
		c := node.pinnedClient(t)
		setFile(t, c, "/m/a", "1")
		setFile(t, c, "/m/d/b", "2")
		setFile(t, c, "/other", "3")
		m := startMirror(t, c, "/m/**")
		first := m.View()
		assert.Equal(t, map[string]string{"/m/a": "1", "/m/d/b": "2"}, viewContents(first))

		rev := setFile(t, c, "/m/c", "4")
		v, err := m.Await(shortContext(t), rev)
		assert.Equal(t, nil, err)
		assert.Equal(t, rev, v.Rev())
		f, ok := m.Get("/m/c")
		assert.T(t, ok)
		f.Fields = nil // when, and who
		assert.Equal(t, File{Path: "/m/c", Value: []byte("4"), Rev: rev, Since: Since{Created: rev, Writes: 1}}, f)
		assert.Equal(t, nil, c.Del(shortContext(t), "/m/a", Clobber))
		v, err = m.Next(shortContext(t), rev)
		assert.Equal(t, nil, err)
		assert.Equal(t, map[string]string{"/m/d/b": "2", "/m/c": "4"}, viewContents(v))
		assert.Equal(t, 2, v.Len())
		assert.Equal(t, 2, first.Len())
		_, ok = v.Get("/m/a")
		assert.T(t, !ok)

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = m.Next(ctx, v.Rev())
		assert.T(t, errors.Is(err, context.Canceled), err)
		m.Close()
		assert.T(t, errors.Is(m.Err(), ErrClosed), m.Err())
		_, err = m.Next(shortContext(t), v.Rev())
		assert.T(t, errors.Is(err, ErrClosed), err)
		_, err = c.Mirror(shortContext(t), "bad")
		assert.T(t, errors.Is(err, ErrBadPath), err)
		c.Close()
		noneLeft(t)
	})
}

// A mirror outlives the context of its start, and ends with its client.
func TestMirrorEnds(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startNode(t, steadyConfig())
		c := dialClient(t, Config{}, node.Started.Addr)
		ctx, cancel := context.WithCancel(t.Context())
		a, err := c.Mirror(ctx, "/**")
		assert.Equal(t, nil, err)
		b := startMirror(t, c, "/**")
		cancel()
		_, err = a.Await(t.Context(), setFile(t, c, "/later", "x"))
		assert.Equal(t, nil, err)
		_, err = c.Mirror(ctx, "/**")
		assert.T(t, errors.Is(err, context.Canceled), err)
		c.Close()
		<-b.Done()
		assert.T(t, errors.Is(b.Err(), ErrClosed), b.Err())
		noneLeft(t)
	})
}

// followUntil applies the changes of a mirror to a map until the file of that name appears.
func followUntil(t *testing.T, m *Mirror, until string) map[string]string {
	files := make(map[string]string)
	for ch, err := range m.Changes(shortContext(t)) {
		if err != nil {
			t.Error(err)
			return nil
		}

		for _, ev := range ch.Events {
			if ev.Del {
				delete(files, ev.Path)
			} else {
				files[ev.Path] = string(ev.Value)
			}
		}

		if !maps.Equal(files, viewContents(ch.View)) {
			t.Errorf("at %d the changes make %v, the view has %v", ch.View.Rev(), files, viewContents(ch.View))
			return nil
		}
		if _, ok := files[until]; ok {
			return files
		}
	}
	return nil
}

// A reader of a mirror sees every final state, even if the nodes lose the history that its watch
// needs and its own node is killed.
func TestMirrorTooLate(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := steadyConfig()
		cfg.History = 64
		nodes := startCluster(t, 3, cfg)
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		m := startMirror(t, c, "/m/*")
		followed := make(chan map[string]string, 1)
		go func() { followed <- followUntil(t, m, "/m/end") }()

		its, others := nodeOf(t, c, nodes)
		scribe := others[0].pinnedClient(t)
		its.Kill(t)
		final := make(map[string]string)
		random := modeltest.Rand(t)
		for i := range 400 { // more than the history holds, before the client is back for sure
			path, value := fmt.Sprintf("/m/%d", random.IntN(20)), fmt.Sprint(i)
			if random.IntN(4) == 0 {
				assert.Equal(t, nil, scribe.Del(shortContext(t), path, Clobber))
				delete(final, path)
				continue
			}
			setFile(t, scribe, path, value)
			final[path] = value
		}
		setFile(t, scribe, "/m/end", "")
		final["/m/end"] = ""
		assert.Equal(t, final, <-followed)
	})
}

// After TOO_LATE the mirror reads all files again, and the differences appear as one change.
func TestMirrorReadsAnew(t *testing.T) {
	c, p := pipeClient(t)
	served, started := make(chan struct{}), make(chan *Mirror, 1)
	go func() {
		defer close(served)
		q := serveStart(p, 5, "/m/a", "/m/b")
		assert.Equal(t, int64(6), q.GetRev())
		p.send(eventFor(q, 5, "/m/c", "7", 7))
		p.send(refusalOf(q, proto.Response_TOO_LATE, ""))
		again := p.expect(proto.Request_REV)
		assert.T(t, errors.Is((<-started).Problem(), ErrTooLate))
		p.send(refusalOf(again, proto.Response_OTHER, "no quorum")) // for a while
		serveRev(p, 20)
		serveFiles(p, "/m/b", "/m/d")
		q = p.expect(proto.Request_WATCH)
		assert.Equal(t, int64(21), q.GetRev())
	}()

	m := startMirror(t, c, "/m/*")
	started <- m
	_, err := m.Await(shortContext(t), 20)
	assert.Equal(t, nil, err)
	first := &View{
		rev:   5,
		files: newFileList(&File{Path: "/m/a", Rev: 2}, &File{Path: "/m/b", Value: []byte("x"), Rev: 2}),
	}

	changes := m.View().ChangesSince(first)
	assert.Equal(t, []Event{
		{Path: "/m/a", Rev: 20, Del: true, More: true},
		{Path: "/m/d", Value: []byte("x"), Rev: 2},
	}, changes)
	<-served
}

// serveRev answers a request for the latest revision.
func serveRev(p *fakeNode, rev int64) {
	r := answerTo(p.expect(proto.Request_REV), 3)
	r.Rev = &rev
	p.send(r)
}

// serveFiles answers a walk.
func serveFiles(p *fakeNode, paths ...string) {
	q := p.expect(proto.Request_WALK)
	for _, path := range paths {
		p.send(eventFor(q, 5, path, "x", 2))
	}
	p.send(answerTo(q, 2))
}

// serveStart serves the two round trips of a new mirror, and returns its watch.
func serveStart(p *fakeNode, rev int64, paths ...string) (watch *proto.Request) {
	serveRev(p, rev)
	watch = p.expect(proto.Request_WATCH)
	serveFiles(p, paths...)
	return watch
}

// A mirror is not returned while its watch is refused. If the refusal says to read again, it does.
func TestMirrorNeedsItsWatch(t *testing.T) {
	c, p := pipeClient(t)
	go func() {
		for i, refusal := range []*Error{ErrRightsChanged, ErrFull} {
			serveRev(p, int64(5+i))
			watch, walk := p.expect(proto.Request_WATCH), p.expect(proto.Request_WALK)
			p.send(refusalOf(watch, refusal.Code, refusal.Detail), eventFor(walk, 5, "/m/a", "x", 2), answerTo(walk, 2))
		}
	}()
	_, err := c.Mirror(shortContext(t), "/m/*")
	assert.T(t, errors.Is(err, ErrFull), err)
}

// A node fails after it has sent a change and a part of the files. The mirror gets the rest of both from another.
func TestMirrorStartsAcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := threeNodes(t, func(a *fakeMember) { a.answer = answerOneAtATime })
		defer c.Close()
		first := c.conns.Current().Inspect().Addr
		go func() {
			synctest.Wait()
			w.do(first, func(a *fakeMember) { a.refuse = true })
			w.cut(first)
		}()
		m := startMirror(t, c, "/m/*")
		view, err := m.Next(shortContext(t), 6)
		assert.Equal(t, nil, err)
		assert.Equal(t, []string{"change6", "change7", "file0", "file1"}, view.namesIn("/m"))
	})
}

// answerOneAtATime plays a node at revision 5, with two files in /m. Each walk and watch gets only its next answer.
func answerOneAtATime(q *proto.Request) []*proto.Response {
	switch {
	case q.GetVerb() == proto.Request_REV:
		r := answerTo(q, 3)
		r.Rev = new(int64(5))
		return []*proto.Response{r}
	case q.GetPath() != "/m/*":
		return nil
	case q.GetVerb() == proto.Request_WATCH:
		return []*proto.Response{eventFor(q, 5, fmt.Sprint("/m/change", q.GetRev()), "x", q.GetRev())}
	case q.GetOffset() == 0:
		return []*proto.Response{eventFor(q, 5, "/m/file0", "x", 2)}
	}
	return []*proto.Response{eventFor(q, 5, fmt.Sprint("/m/file", q.GetOffset()), "x", 2), answerTo(q, 2)}
}

// A mirror whose listing is refused cancels its watch.
func TestMirrorCancelsWatchOfFailedStart(t *testing.T) {
	c, p := pipeClient(t)
	cancelled := make(chan bool, 1)
	go func() {
		defer close(cancelled)
		serveRev(p, 5)
		watch := p.expect(proto.Request_WATCH)
		p.send(refusalOf(p.expect(proto.Request_WALK), proto.Response_TOO_LATE, ""))
		serveRev(p, 9)
		cancelled <- p.expect(proto.Request_CANCEL).GetOtherTag() == watch.GetTag()
		watch = p.expect(proto.Request_WATCH)
		p.send(refusalOf(p.expect(proto.Request_WALK), ErrPermission.Code, ErrPermission.Detail))
		cancelled <- p.expect(proto.Request_CANCEL).GetOtherTag() == watch.GetTag() && watch.GetRev() == 10
	}()
	_, err := c.Mirror(shortContext(t), "/m/*")
	assert.T(t, errors.Is(err, ErrPermission), err)
	for range 2 {
		assert.T(t, <-cancelled)
	}
}

// A mirror reads large files with one request, and with one more if it was slower than the node.
func TestMirrorLoadsInFewRequests(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startNode(t, steadyConfig())
		admin := node.pinnedClient(t)
		for i := range 100 {
			setFile(t, admin, fmt.Sprintf("/m/%d", i), strings.Repeat("x", 30_000))
		}
		var writes atomic.Int64
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := virtual.Dialer(t)(ctx, network, addr)
			return countedWrites{nc, &writes}, err
		}
		c := dialClient(t, Config{Pinned: true, DialContext: dial}, node.Started.Addr)
		assert.Equal(t, 100, startMirror(t, c, "/m/*").View().Len())
		assert.T(t, writes.Load() <= 10, writes.Load())
	})
}

// countedWrites is a connection that counts its writes.
type countedWrites struct {
	net.Conn
	n *atomic.Int64
}

func (c countedWrites) Write(b []byte) (int, error) {
	c.n.Add(1)
	return c.Conn.Write(b)
}

// The changes of one revision become visible together.
func TestMirrorTransaction(t *testing.T) {
	c, p := pipeClient(t)
	go func() {
		q := serveStart(p, 5)
		p.send(eventFor(q, 5|16, "/m/a", "1", 7), eventFor(q, 5|16, "/m/b", "1", 7))
		p.send(eventFor(q, 5, "/m/c", "1", 7), eventFor(q, 5|16, "/m/a", "2", 8))
		p.send(eventFor(q, 9, "/m/b", "", 8))
		p.recv()
	}()

	m := startMirror(t, c, "/m/*")
	for v, err := range m.Views(shortContext(t)) {
		assert.Equal(t, nil, err)
		switch v.Rev() {
		case 5:
			assert.Equal(t, 0, v.Len())
		case 7:
			assert.Equal(t, map[string]string{"/m/a": "1", "/m/b": "1", "/m/c": "1"}, viewContents(v))
		case 8:
			assert.Equal(t, map[string]string{"/m/a": "2", "/m/c": "1"}, viewContents(v))
			return
		default:
			t.Fatalf("a view of revision %d", v.Rev())
		}
	}
}

// Views and their differences agree with a plain map.
func TestViewModel(t *testing.T) {
	names := []string{"/a", "/a-b", "/a/x", "/a.c", "/a/x/y", "/b", "/a/x-y", "/a0", "/a_"}
	rnd := rand.New(rand.NewPCG(1, 2))
	view, model := new(View), map[string]string{}
	for rev := int64(1); rev < 2000; {
		old, oldModel := view, maps.Clone(model)
		var batch []Event
		for range 1 + rnd.IntN(4) {
			ev := Event{
				Path:  names[rnd.IntN(len(names))],
				Rev:   rev,
				Del:   rnd.IntN(3) == 0,
				Value: []byte(fmt.Sprint(rev)),
			}
			if rev++; ev.Del {
				delete(model, ev.Path)
			} else {
				model[ev.Path] = string(ev.Value)
			}
			batch = append(batch, ev)
		}

		view = view.withChanges(batch)
		assert.Equal(t, model, viewContents(view))
		assert.Equal(t, oldModel, viewContents(old))
		for _, name := range names {
			f, ok := view.Get(name)
			value, exp := model[name]
			assert.Equal(t, exp, ok)
			assert.Equal(t, value, string(f.Value))
		}

		if changes := view.ChangesSince(old); len(changes) > 0 {
			assert.Equal(t, model, viewContents(old.withChanges(changes)))
		} else {
			assert.Equal(t, model, oldModel)
		}
	}
	sorted := slices.SortedFunc(slices.Values(names), comparePaths)
	assert.Equal(t, []string{"/a", "/a/x", "/a/x/y", "/a/x-y", "/a-b", "/a.c", "/a0", "/a_", "/b"}, sorted)
}

// valve is a network that can be shut, which ends all connections.
type valve struct {
	t     *testing.T
	mu    sync.Mutex
	shut  bool
	conns []net.Conn
}

func (v *valve) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.shut {
		return nil, errors.New("refused")
	}
	nc, err := virtual.Dialer(v.t)(ctx, network, addr)
	if err == nil {
		v.conns = append(v.conns, nc)
	}
	return nc, err
}

func (v *valve) turn(shut bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.shut = shut
	for _, nc := range v.conns {
		nc.Close()
	}
	v.conns = nil
}

// A mirror that was cut off for longer than the history lasts reads all files again as soon as a
// node answers. It asks no other node for older history. It does so each time.
func TestMirrorReadsAnewAtOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := steadyConfig()
		cfg.History = 64
		nodes := startCluster(t, 3, cfg)
		v := &valve{t: t}
		c := dialClient(t, Config{DialContext: v.dial}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		m := startMirror(t, c, "/m/*")
		other := dialClient(t, Config{}, nodes[0].Started.Addr)

		for i := range 4 {
			v.turn(true)
			var last int64
			for range 200 {
				var err error
				last, err = other.Set(shortContext(t), "/m/a", Clobber, fmt.Append(nil, i))
				assert.Equal(t, nil, err)
			}

			v.turn(false)
			_, _, err := c.Get(shortContext(t), "/m/a") // there is a node
			assert.Equal(t, nil, err)
			begun := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err = m.Await(ctx, last)
			cancel()
			assert.Equal(t, nil, err)
			took := time.Since(begun)
			t.Logf("outage %d: the mirror was up to date %v after its client", i+1, took)
			if took > 20*time.Second { // a client rests for up to half a minute between searches for another node
				t.Errorf("%v is too long", took)
			}
		}
	})
}

// So who waits for a lock has it soon after it is free and there is a node.
func TestLockIsPassedOnAfterOutages(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := steadyConfig()
		cfg.History = 64
		nodes := startCluster(t, 3, cfg)
		other := dialClient(t, Config{}, nodes[0].Started.Addr)
		setFile(t, other, ctl.Lease, "10m")
		held, err := newSession(t, other).Lock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
		v := &valve{t: t}
		c := dialClient(t, Config{DialContext: v.dial}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		s := newSession(t, c)
		m := startMirror(t, c, "/noise")
		got := make(chan error, 1)
		go func() {
			_, err := s.Lock(t.Context(), "/l")
			got <- err
		}()

		poll.Until(t, "it stands in line", func() bool { return nodes[0].countWaiting("/l") == 2 })
		outage := func() {
			v.turn(true)
			var last int64
			for range 200 {
				last = setFile(t, other, "/noise", "")
			}
			v.turn(false)
			_, err := m.Await(t.Context(), last)
			assert.Equal(t, nil, err)
		}

		for range 3 {
			outage()
		}
		v.turn(true)
		for range 200 {
			setFile(t, other, "/noise", "")
		}

		assert.Equal(t, nil, held.Unlock(shortContext(t)))
		v.turn(false)
		_, _, err = c.Get(shortContext(t), "/noise")
		assert.Equal(t, nil, err)
		begun := time.Now()
		select {
		case err := <-got:
			assert.Equal(t, nil, err)
		case <-time.After(time.Minute):
		}
		if took := time.Since(begun); took > 20*time.Second {
			t.Errorf("it was free for %v, and its client connected", took)
		}
	})
}

// A node that is cut off from the others still answers, and keeps its watches open.
func TestMirrorReportsNodeWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		cutOff := refuseVerb(proto.Request_REV, proto.Response_OTHER, proto.DetailNoQuorum)
		heal := func(a *fakeMember) { a.answer = nil }
		w.do("a:1", cutOff)
		c := w.client(w.config(), "a:1")
		defer c.Close()
		w.do("a:1", heal)
		m := startMirror(t, c, "/m/*")
		assert.Equal(t, nil, m.Problem())

		const check = (checkEvery + 1) * DefaultKeepalive
		w.do("a:1", cutOff)
		time.Sleep(check)
		assert.T(t, errors.Is(m.Problem(), ErrNoQuorum), m.Problem())
		w.cut("a:1")
		time.Sleep(2 * DefaultKeepalive) // a new connection has had no check yet
		assert.T(t, errors.Is(m.Problem(), ErrNoQuorum), m.Problem())

		w.do("a:1", heal)
		time.Sleep(check)
		assert.Equal(t, nil, m.Problem())
	})
}
