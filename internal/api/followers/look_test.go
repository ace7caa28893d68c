package followers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// purse is an Account with a limit.
type purse struct{ held, most int }

func (p *purse) ReserveReport(bytes int) bool {
	if p.held+bytes > p.most {
		return false
	}
	p.held += bytes
	return true
}

func (p *purse) Release(bytes int) { p.held -= bytes }

// world is a store with its registry.
type world struct {
	t  *testing.T
	st *store.Store
	Registry
}

func newWorld(t *testing.T) *world {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return &world{t: t, st: st}
}

func (w *world) set(path, value string) (rev int64) {
	mutation, err := store.EncodeTxn([]store.Step{{Kind: store.Set, Path: path, Value: []byte(value), Rev: store.Clobber}})
	assert.Equal(w.t, nil, err)
	rev = w.st.View().Applied() + 1
	w.st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil)
	return rev
}

func (w *world) look(rev int64, gone time.Duration, paths ...string) []*proto.Watcher {
	rows, err := w.Look(w.t.Context(), w.st, &proto.WatchersQuery{Paths: paths, Rev: rev, AskMs: 500, GoneMs: gone.Milliseconds()})
	assert.Equal(w.t, nil, err)
	return rows
}

// program is a mirror with its stream. It rejects the value "bad", and takes some time for each message.
type program struct {
	Entry
	inbox chan *store.Event // an event without a path is an ask
	delay func() time.Duration

	asks    int
	applied int64 // the latest change that the program has handled
	runs    int64
	rejects string
	number  int64
}

func (w *world) startProgram(glob string, delay func() time.Duration) *program {
	p := &program{inbox: make(chan *store.Event, 10_000), delay: delay, runs: w.st.View().Applied()}
	g, from := store.MustCompileGlob(glob), p.runs+1
	watch, err := w.st.Watch(g, from)
	assert.Equal(w.t, nil, err)
	w.Add(&p.Entry, Follower{Glob: g, Mirror: "m"}, &purse{most: 1000})
	p.Attach(watch, from)
	go p.stream(w.t.Context(), w.st, watch)
	go p.run(w.t.Context())
	return p
}

func (p *program) stream(ctx context.Context, st *store.Store, watch *store.Watch) {
	ask := func(rev int64) {
		if rev > 0 {
			p.inbox <- &store.Event{Seqn: rev}
		}
	}
	for ctx.Err() == nil {
		events, _ := watch.Next(nil, 3)
		for _, ev := range events {
			p.inbox <- &ev
			ask(p.AskAfter(&ev))
		}
		if len(events) == 0 {
			ask(p.AskIfIdle(st))
			select {
			case <-watch.Ready():
			case <-ctx.Done():
			}
		}
	}
}

func (p *program) run(ctx context.Context) {
	for {
		var ev *store.Event
		select {
		case ev = <-p.inbox:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(p.delay()):
		case <-ctx.Done():
			return
		}
		p.handle(ev)
	}
}

func (p *program) handle(ev *store.Event) {
	isNews := p.rejects != ""
	switch {
	case ev.Path == "":
		p.asks, isNews = p.asks+1, true
	case string(ev.Value) == "bad":
		p.applied, p.rejects, isNews = ev.Seqn, "bad value", true
	default:
		p.applied, p.runs, p.rejects = ev.Seqn, ev.Seqn, ""
	}
	if isNews {
		p.number++
		p.Report(&proto.MirrorReport{Number: p.number, Checked: ev.Seqn, Rev: p.runs, Rejection: p.rejects})
	}
}

func after(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func TestMirrorIsAskedOnlyForAChangeThatSomeoneLooksAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.set("/a/x", "")
		p := w.startProgram("/a/*", after(time.Millisecond))
		rev := w.set("/a/x", "1")
		time.Sleep(time.Hour)
		assert.Equal(t, 0, len(w.look(rev, 0, "/b")))
		assert.Equal(t, 0, p.asks)

		for range 3 {
			begun := time.Now()
			row := w.look(w.set("/other", ""), 0, "/a")[0]
			assert.Equal(t, []any{proto.Watcher_CURRENT, rev, 1}, []any{row.State, row.Rev, p.asks})
			assert.T(t, time.Since(begun) <= time.Millisecond, "the look ends with the answer")
		}
	})
}

// Whatever the delays, a state other than BEHIND agrees with the program, and each mirror gets one in the end.
func TestStatesAgreeWithThePrograms(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			w, random := newWorld(t), rand.New(rand.NewPCG(seed, 1))
			rev := w.set("/other", "")
			delays := rand.New(rand.NewPCG(seed, 2))
			p := w.startProgram("/a/*", func() time.Duration { return time.Duration(delays.IntN(400))*time.Millisecond + 1 })
			var latest int64
			var isBad bool
			for step := range 60 {
				for range random.IntN(3) {
					if random.IntN(3) == 0 {
						rev = w.set("/other", "")
					} else {
						isBad = random.IntN(3) == 0
						latest = w.set("/a/x", map[bool]string{true: "bad", false: "good"}[isBad])
						rev = latest
					}
				}
				row := w.look(rev, 0, "/a/x")[0]
				for step%10 == 9 && row.State == proto.Watcher_BEHIND {
					row = w.look(rev, 0, "/a/x")[0]
				}
				if synctest.Wait(); row.State != proto.Watcher_BEHIND {
					assert.Equal(t, []any{latest, isBad, p.runs, p.rejects},
						[]any{p.applied, row.State == proto.Watcher_REJECTED, row.Rev, row.Message}, seed, step)
				}
			}
		})
	}
}

func TestMirrorThatHasLeftIsListedAsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p := w.startProgram("/a/*", after(time.Hour))
		rev := w.set("/a/x", "1")
		assert.Equal(t, int64(500), w.look(rev, 0, "/a")[0].SinceMs)

		time.AfterFunc(100*time.Millisecond, p.Remove)
		assert.Equal(t, proto.Watcher_GONE, w.look(rev, time.Millisecond, "/a")[0].State)
		time.Sleep(time.Second)
		assert.Equal(t, int64(1000), w.look(rev, 2*time.Second, "/a")[0].SinceMs)
		assert.Equal(t, 0, len(w.look(rev, time.Second/2, "/a"))+len(w.look(rev, 0, "/a"))+w.Len())

		for range departureBytes / departureOverhead {
			var e Entry
			w.Add(&e, Follower{Mirror: "m"}, new(purse))
			e.Remove()
		}
		_, err := w.Look(t.Context(), w.st, &proto.WatchersQuery{Paths: []string{"/a"}, Rev: rev, GoneMs: 2000})
		assert.Equal(t, ErrForgotten, err)
	})
}

// After a restore, the revision of a program's saved copy can be higher than the cluster's.
func TestRevisionOfASavedCopyConfirmsNothing(t *testing.T) {
	for want, report := range map[proto.Watcher_State]*proto.MirrorReport{
		proto.Watcher_BEHIND:   {Number: 1, Rev: 900},
		proto.Watcher_REJECTED: {Number: 1, Checked: 1, Rev: 900, Rejection: "no"},
		proto.Watcher_CURRENT:  {Number: 1, Checked: 901, Rev: 900, Rejection: "a later revision is bad"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, e := newWorld(t), new(Entry)
			w.Add(e, Follower{Glob: store.MustCompileGlob("/a"), Mirror: "m"}, &purse{most: 100})
			e.Report(report)
			assert.Equal(t, want, w.look(w.set("/a", ""), 0, "/a")[0].State)
		})
	}
}

func TestLookMatchesNoGlobsAfterItsCallerHasLeft(t *testing.T) {
	w := newWorld(t)
	w.Add(new(Entry), Follower{Glob: store.MustCompileGlob("/a")}, nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	rows, err := w.Look(ctx, w.st, &proto.WatchersQuery{Paths: []string{"/a"}, Rev: w.set("/a", "")})
	assert.Equal(t, []any{0, context.Canceled}, []any{len(rows), err})
}

func TestWaitThatAChangeHasEndedIsListedOnce(t *testing.T) {
	w := newWorld(t)
	wait := func(program string) *Entry {
		e := new(Entry)
		w.Add(e, Follower{Program: program, Glob: store.MustCompileGlob("/a")}, nil)
		return e
	}
	wait("earlier").RemoveAt(w.set("/a", "1"))
	rev := w.set("/a", "2")
	for _, program := range []string{"ended", "ended", "waits again"} {
		wait(program).RemoveAt(rev)
	}
	wait("waits again")
	rows := w.look(rev, time.Hour, "/a")
	assert.Equal(t, []any{2, "waits again", "ended"}, []any{len(rows), rows[0].Program, rows[1].Program})
	assert.Equal(t, 1, len(w.look(rev, 0, "/a")))
}

func TestRejectionIsCountedAndCharged(t *testing.T) {
	w, account := newWorld(t), &purse{most: proto.MaxRejection}
	rev := w.set("/a", "")
	var first, second Entry
	for _, e := range []*Entry{&first, &second} {
		w.Add(e, Follower{Program: "a\xffb", Glob: store.MustCompileGlob("/a"), Mirror: "m"}, account)
		e.Report(&proto.MirrorReport{Number: 2, Checked: rev, Rejection: "x" + strings.Repeat("é", 5000)})
		e.Report(&proto.MirrorReport{Number: 1, Checked: rev}) // overtaken
	}
	rows := w.look(rev, 0, "/a")
	assert.Equal(t, []string{"a?b", "x" + strings.Repeat("é", 499), noRoom}, []string{rows[0].Program, rows[0].Message, rows[1].Message})
	assert.Equal(t, []any{[]proto.Rejection{{Glob: "/a", Mirrors: 2}}, 999}, []any{w.Rejections(), account.held})

	first.Remove()
	second.Report(&proto.MirrorReport{Number: 3, Checked: rev, Rev: rev})
	assert.Equal(t, []int{0, 0}, []int{len(w.Rejections()), account.held})
}

func TestRejectionsNameTheMostFrequentGlobs(t *testing.T) {
	var r Registry
	for i := range maxRejections + 5 {
		r.countRejecting(fmt.Sprint("/", i), i+1)
	}
	list := r.Rejections()
	assert.Equal(t, []proto.Rejection{{Glob: "/104", Mirrors: 105}, {Mirrors: 15}}, []proto.Rejection{list[0], list[maxRejections]})
}

func TestTargets(t *testing.T) {
	w := newWorld(t)
	w.set("/c/shop/app.json", "")
	for _, c := range []struct {
		path, glob    string
		oneFile, want bool
	}{
		{"/c/shop/app.json", "/c/**", false, true},
		{"/c/shop/app.json", "/c", false, true},
		{"/c/shop/app.json", "/c", true, false},
		{"/c/shop/app.json", "/c/*", false, false},
		{"/c/shop/app.json", "/c/**/db.json", false, false},
		{"/c/shop/app.json", "/c/sho", false, false},
		{"/c/shop", "/c/*/db.json", false, true},
		{"/c/shop", "/c/shop/missing", true, true},
		{"/c/shop", "/c/shop2/**", false, false},
		{"/c/deleted", "/c/*", false, true},
		{"/", "/x", false, true},
	} {
		got := NewTargets(w.st.View(), []string{c.path}).AreFollowedBy(store.MustCompileGlob(c.glob), c.oneFile)
		assert.Equal(t, c.want, got, c)
	}
}

func TestOnlyTheUserOfAStreamReportsForIt(t *testing.T) {
	w, e := newWorld(t), new(Entry)
	w.Add(e, Follower{Glob: store.MustCompileGlob("/a"), Mirror: "m"}, &purse{most: 10})
	token := w.AddStream("n1", "shop", []*Entry{nil, e})
	deliver := func(token, user string, watch int32) int {
		report := &proto.MirrorReport{Number: 1, Rejection: "no"}
		w.Deliver([]*proto.ForwardedReport{{Stream: token, User: user, Watch: watch, Report: report}})
		return CountRejecting(w.Rejections())
	}
	assert.Equal(t, "n1", NodeOf(token))
	assert.Equal(t, 0, deliver(token, "other", 1)+deliver("n1.x", "shop", 1)+deliver(token, "shop", 0)+deliver(token, "shop", 2))
	assert.Equal(t, 1, deliver(token, "shop", 1))
}
