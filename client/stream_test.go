package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"sort"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// serve plays a node with a history and a list of files until the client
// goes: it answers all at once whatever is asked of it, and every burst after
// which it looks for a CANCEL is as long as burst says. asked gets each
// request for a stream.
func (p *fakeNode) serve(history []Event, files []File, burst func() int, asked chan<- *proto.Request) {
	defer close(asked)
	requests := make(chan *proto.Request)
	go func() {
		defer close(requests)
		for q := p.recv(); q != nil; q = p.recv() {
			requests <- q
		}
	}()

	var watch *proto.Request
	var changes []Event       // the rest for that watch; answers are made late, since most are cancelled
	var out []*proto.Response // the rest for a walk
	var latestTag int32       // of a watch or walk; the CANCEL of an earlier one can arrive after its request
	for {
		var q *proto.Request
		select {
		case q = <-requests:
			if q == nil {
				return
			}
		default:
			if n := min(len(changes), burst()); n > 0 {
				p.send(watchAnswers(watch, changes[:n])...)
				changes = changes[n:]
				continue
			}
			if len(out) > 0 {
				n := min(len(out), burst())
				p.send(out[:n]...)
				out = out[n:]
				continue
			}
			if q = <-requests; q == nil {
				return
			}
		}

		switch q.GetVerb() {
		case proto.Request_CANCEL:
			if q.GetOtherTag() == latestTag {
				changes, out = nil, nil
			}
			p.send(answerTo(q, 3))
		case proto.Request_WATCH:
			asked <- q
			first := sort.Search(len(history), func(i int) bool { return history[i].Rev >= q.GetRev() })
			watch, changes, latestTag = q, history[first:], q.GetTag()
		case proto.Request_WALK:
			asked <- q
			out, latestTag = walkAnswers(q, files), q.GetTag()
		case proto.Request_REV:
			r := answerTo(q, 3)
			r.Rev = ptr[int64](99)
			p.send(r)
		}
	}
}

func watchAnswers(q *proto.Request, changes []Event) (out []*proto.Response) {
	for _, ev := range changes {
		flags := int32(5)
		if ev.More {
			flags |= 16
		}
		out = append(out, eventFor(q, flags, ev.Path, string(ev.Value), ev.Rev))
	}
	return out
}

func walkAnswers(q *proto.Request, files []File) (out []*proto.Response) {
	for _, f := range files[q.GetOffset():] {
		out = append(out, eventFor(q, 5, f.Path, string(f.Value), f.Rev))
	}
	return append(out, answerTo(q, 2))
}

// randomHistory makes n changes at revisions from 1 on, often many at one.
func randomHistory(rnd *rand.Rand, n int) (history []Event) {
	rev := int64(1)
	for len(history) < n {
		size := 1
		if rnd.IntN(2) == 0 {
			size = 1 + rnd.IntN(700)
		}
		for i := range size {
			history = append(history, Event{
				Path: fmt.Sprintf("/%d/%d", rev, i), Value: []byte("v"), Rev: rev, More: i < size-1,
			})
		}
		rev += 1 + rnd.Int64N(3)
	}
	return history
}

// A reader that is slower than the node sees every change once and in order,
// transactions in one piece, though its queue overflows time and again; whether
// it takes changes one by one, or all that are there, or now so and now so.
//
// Promise: resumable-watches
func TestWatchLosesNothing(t *testing.T) {
	for name, takes := range map[string]func(w *Watch, buf []Event) ([]Event, error){
		"one by one": nextOne,
		"batches":    (*Watch).NextBatch,
		"either": func(w *Watch, buf []Event) ([]Event, error) {
			if len(buf)%2 == 0 {
				return nextOne(w, buf)
			}
			return w.NextBatch(buf)
		},
	} {
		t.Run(name, func(t *testing.T) { losesNothing(t, takes) })
	}
}

// nextOne is Next in the form of NextBatch.
func nextOne(w *Watch, buf []Event) ([]Event, error) {
	ev, err := w.Next()
	if err != nil {
		return buf, err
	}
	return append(buf, ev), nil
}

func losesNothing(t *testing.T, take func(w *Watch, buf []Event) ([]Event, error)) {
	rnd := rand.New(rand.NewPCG(1, 2))
	history := randomHistory(rnd, 20*maxQueue)
	c, p := pipeClient(t)
	asked := make(chan *proto.Request, len(history))
	go p.serve(history, nil, func() int { return 1 + rnd.IntN(300) }, asked)
	ctx := shortContext(t)
	w, err := c.Watch(ctx, "/**", 1)
	assert.Equal(t, nil, err)
	var got []Event

	for overflow := 0; len(got) < len(history); {
		if len(got) >= overflow {
			for !isStreamFull(w.stream) && ctx.Err() == nil {
				time.Sleep(time.Millisecond) // let it overflow, also where one processor is free at most
			}
			overflow += 3 * maxQueue
		}
		before := len(got)
		got, err = take(w, got)
		assert.Equal(t, nil, err)
		assert.T(t, len(got) > before && len(got)-before <= maxQueue, len(got)-before)
	}

	for i, exp := range history {
		if ev := got[i]; ev.Path != exp.Path || ev.Rev != exp.Rev || ev.More != exp.More {
			t.Fatalf("change %d: got %v, want %v", i, ev, exp)
		}
	}

	w.Close()
	left, err := take(w, got)
	assert.T(t, errors.Is(err, ErrClosed), err)
	assert.Equal(t, len(got), len(left))
	c.Close()
	requests := 0
	for q := range asked {
		assert.Equal(t, "/**", q.GetPath())
		requests++
	}
	assert.T(t, requests > 5, requests)
}

// A reader that would keep up, but for want of a processor, costs no new request
// whenever its queue is full.
func TestReaderWithoutProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	history := randomHistory(rand.New(rand.NewPCG(1, 2)), 100*maxQueue)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()

	ours, err := net.Dial("tcp", l.Addr().String()) // a pipe lets others run with each read
	assert.Equal(t, nil, err)
	theirs, err := l.Accept()
	assert.Equal(t, nil, err)
	defer theirs.Close()

	c, p := pinnedClientOn(ours), &fakeNode{t: t, nc: theirs}
	asked := make(chan *proto.Request, len(history))
	go p.serve(history, nil, func() int { return 4 * maxQueue }, asked)
	w, err := c.Watch(shortContext(t), "/**", 1)
	assert.Equal(t, nil, err)
	for range history {
		if _, err := w.Next(); err != nil {
			t.Fatal(err)
		}
	}

	_, err = c.Rev(shortContext(t)) // all else is answered then
	assert.Equal(t, nil, err)
	c.Close()
	requests := 0
	for range asked {
		requests++
	}
	assert.T(t, requests < 25, requests) // it was some 100
}

// isStreamFull reports whether no request is open.
func isStreamFull(s *conn.Stream) bool {
	state := s.Inspect()
	if state.Answers > maxQueue || state.ValueBytes > maxQueueBytes+proto.MaxValue {
		panic("the queue has no bound")
	}
	return !state.IsOpen
}

func TestWalkLosesNothing(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var files []File
	for i := range 500 {
		files = append(files, File{
			Path:  fmt.Sprintf("/%04d", i),
			Value: []byte(strings.Repeat("x", 20_000)),
			Rev:   int64(i),
		})
	}

	c, p := pipeClient(t)
	asked := make(chan *proto.Request, len(files))
	go p.serve(nil, files, func() int { return 1 + rnd.IntN(100) }, asked)
	i := 0
	for f, err := range c.Walk(shortContext(t), "/*", Local()) {
		assert.Equal(t, nil, err)
		assert.Equal(t, files[i].Path, f.Path)
		assert.Equal(t, files[i].Rev, f.Rev)
		assert.Equal(t, len(files[i].Value), len(f.Value))
		i++
	}

	assert.Equal(t, len(files), i)
	c.Close()
	for q := range asked {
		assert.Equal(t, int64(99), q.GetRev())
		assert.T(t, q.GetLocal())
		assert.T(t, q.Limit != nil && *q.Limit == 0) // else it would be answered with one entry
	}
}

func TestGetdir(t *testing.T) {
	c, p := pipeClient(t)
	go func() {
		q := p.expect(proto.Request_GETDIR)
		a, b := answerTo(q, 1), answerTo(q, 1)
		a.Path, b.Path = ptr("a"), ptr("b")
		p.send(a, b, answerTo(q, 2))
		p.send(refusalOf(p.expect(proto.Request_GETDIR), proto.Response_NOENT, ""))
	}()

	var names []string
	for name, err := range c.Getdir(shortContext(t), "/d", At(3)) {
		assert.Equal(t, nil, err)
		names = append(names, name)
	}

	assert.Equal(t, []string{"a", "b"}, names)
	var errs []error
	for _, err := range c.Getdir(shortContext(t), "/e", At(3)) {
		errs = append(errs, err)
	}
	assert.Equal(t, 1, len(errs))
	assert.T(t, errors.Is(errs[0], ErrNoEnt), errs)
}

func TestWatchEndsWithContext(t *testing.T) {
	c, p := pipeClient(t)
	ctx, cancel := context.WithCancel(shortContext(t))
	failed := make(chan error, 1)
	w, err := c.Watch(ctx, "/a*", 5)
	assert.Equal(t, nil, err)
	q := p.expect(proto.Request_WATCH)
	assert.Equal(t, int64(5), q.GetRev())
	p.send(eventFor(q, 9, "/a", "", 6))
	ev, err := w.Next()
	assert.Equal(t, nil, err)
	assert.Equal(t, Event{Path: "/a", Value: []byte{}, Rev: 6, Del: true}, ev)
	go func() {
		_, err := w.Next()
		failed <- err
	}()
	cancel()
	assert.T(t, errors.Is(<-failed, context.Canceled))
	assert.Equal(t, q.GetTag(), p.expect(proto.Request_CANCEL).GetOtherTag())
}

// The start of a watch from now is one request, whose first answer is no event.
func TestWatchFromNow(t *testing.T) {
	c, p := pipeClient(t)
	go func() {
		q := p.expect(proto.Request_FOLLOW)
		p.send(eventFor(q, 1, "", "", 41), eventFor(q, 5, "/a", "", 42), refusalOf(q, proto.Response_TOO_LATE, ""))
	}()

	w, err := c.Watch(shortContext(t), "/a*", 0)
	assert.Equal(t, nil, err)
	ev, err := w.Next()
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(42), ev.Rev)
	_, err = w.Next()
	assert.T(t, errors.Is(err, ErrTooLate), err)
	_, err = w.Next()
	assert.T(t, errors.Is(err, ErrTooLate), err)
}

// WatchPrevious returns the progress of a quiet watch as an event without a path.
func TestWatchPreviousReturnsProgress(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := dialClient(t, Config{}, startNode(t, steadyConfig()).Started.Addr)
		w, err := c.WatchPrevious(t.Context(), "/a*", 0)
		assert.Equal(t, nil, err)
		defer w.Close()
		for rev, ev := setFile(t, c, "/b", "x"), (Event{}); ev.Rev < rev; {
			ev, err = w.Next()
			assert.Equal(t, []any{Event{Rev: ev.Rev}, nil}, []any{ev, err})
		}
	})
}

// A loop over a watch can break off, and another one continues.
func TestWatchAll(t *testing.T) {
	node := startNode(t, steadyConfig())
	c := node.pinnedClient(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	w, err := c.Watch(ctx, "/f", 0)
	assert.Equal(t, nil, err)
	defer w.Close()
	for range 3 {
		_, err := c.Set(shortContext(t), "/f", Clobber, nil)
		assert.Equal(t, nil, err)
	}

	var revs []int64
	for ev, err := range w.All() {
		assert.Equal(t, nil, err)
		if revs = append(revs, ev.Rev); len(revs) == 2 {
			break
		}
	}

	last := error(nil)
	for ev, err := range w.All() {
		if last = err; err == nil {
			revs = append(revs, ev.Rev)
			cancel()
		}
	}
	assert.Equal(t, 3, len(revs))
	assert.T(t, revs[0] < revs[1] && revs[1] < revs[2], revs)
	assert.T(t, errors.Is(last, context.Canceled), last)
}

// A slow reader does not make the node repeat a large revision.
func TestWatchTakesWholeRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		history := make([]Event, 10*maxQueue)
		for i := range history {
			history[i] = Event{Path: fmt.Sprint("/", i), Rev: 1, More: i < len(history)-1}
		}
		c, p := pipeClient(t)
		defer c.Close()
		asked := make(chan *proto.Request, len(history))
		go p.serve(history, nil, func() int { return 100 }, asked)
		w, err := c.Watch(t.Context(), "/**", 1)
		assert.Equal(t, nil, err)
		for _, want := range history {
			synctest.Wait()
			ev, err := w.Next()
			assert.Equal(t, nil, err)
			assert.Equal(t, want.Path, ev.Path)
		}
		assert.Equal(t, 1, len(asked))
		assert.Equal(t, 0, w.stream.Inspect().Memory)
	})
}
