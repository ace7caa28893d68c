package store

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// follower is a watch and the events that it has returned.
type follower struct {
	w    *Watch
	glob string
	from int64
	got  []Event
	err  error
}

func mustGlob(t *testing.T, pattern string) Glob {
	g, err := CompileGlob(pattern)
	assert.Equal(t, nil, err)
	return g
}

func (f *follower) read(limit int) {
	if f.err == nil {
		f.got, f.err = f.w.Next(f.got, limit)
	}
}

// TestWatchModel runs many watches that begin at any kept or future revision, and are read at
// random speeds. Each must return all matching changes of the reference, once and in order, up to
// the point where it may be too late.
//
// Promise: ordered-watches
func TestWatchModel(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(6) {
		p := newPair(t, 100+seed, Config{History: 40 + 400*int(seed)})
		var all []*follower
		for range 300 {
			p.batch()
			if p.r.IntN(3) == 0 {
				all = append(all, p.follow())
			}
			for _, f := range all {
				if p.r.IntN(10) == 0 {
					f.read(p.r.IntN(30))
				}
			}
		}

		late := 0
		for _, f := range all {
			f.finish(p)
			if f.err != nil {
				late++
			}
			f.w.Close()
		}
		assert.T(t, late < len(all), late)
		assert.T(t, p.s.watchers.index.empty())
		assert.Equal(t, int64(0), p.s.watchers.count.Load())
	}
}

func (p *modelTest) follow() *follower {
	first, applied := p.s.FirstKept()+1, p.s.View().Applied()
	from := first + p.r.Int64N(applied-first+10)
	if p.r.IntN(3) == 0 {
		from = 0
	}
	glob := modelGlobs[p.r.IntN(len(modelGlobs))]
	w, err := p.s.Watch(mustGlob(p.t, glob), from)
	assert.Equal(p.t, nil, err)
	if from == 0 {
		from = applied + 1
	}
	return &follower{w: w, glob: glob, from: from}
}

func (f *follower) finish(p *modelTest) {
	for {
		n := len(f.got)
		if f.read(7); f.err != nil || n == len(f.got) {
			break
		}
	}

	want := p.ref.since(f.glob, f.from, p.s.View().Applied())
	if f.err != nil {
		assert.Equal(p.t, ErrTooLate, f.err)
		if len(f.w.taken) > 0 {
			assert.T(p.t, want[len(f.got)].Seqn <= p.s.FirstKept(), f.glob)
		} else { // the entries that it still had to search may have had a match
			assert.T(p.t, f.w.searchFrom < p.s.now.Load().hist.first, f.glob)
		}
		want = want[:min(len(f.got), len(want))]
	}
	if !slices.EqualFunc(want, f.got, sameEvent) {
		p.t.Fatalf("watch of %s from %d: got %v; want %v", f.glob, f.from, f.got, want)
	}
}

func ready(w *Watch) bool {
	select {
	case <-w.Ready():
		return true
	default:
		return false
	}
}

func TestWatchReady(t *testing.T) {
	s, _ := New(Config{})
	w, err := s.Watch(mustGlob(t, "/a"), 0)
	assert.Equal(t, nil, err)
	assert.T(t, !ready(w))
	s.Apply([]Entry{{1, set("/b")}}, 1, nil)
	assert.T(t, !ready(w), "another file's change")
	s.Apply([]Entry{{2, set("/a")}, {3, set("/a")}}, 3, nil)
	assert.T(t, ready(w))
	got, err := w.Next(nil, 1)
	assert.T(t, len(got) == 1 && err == nil && got[0].Seqn == 2)
	assert.T(t, ready(w), "more is there")
	got, err = w.Next(nil, 5)
	assert.T(t, len(got) == 1 && err == nil && got[0].Seqn == 3)
	assert.T(t, !ready(w))
	old, err := s.Watch(mustGlob(t, "/a"), 1)
	assert.T(t, ready(old) && err == nil, "begins with the past")
	w.Close()
	w.Close()
	assert.T(t, ready(w))
	_, err = w.Next(nil, 5)
	assert.Equal(t, ErrClosed, err)
	assert.Equal(t, int64(1), s.watchers.count.Load())
}

// TestWatchOverflow makes more matching changes than a watch collects.
func TestWatchOverflow(t *testing.T) {
	s, _ := New(Config{History: 3 * maxFound})
	w, _ := s.Watch(mustGlob(t, "/a"), 0)
	at := int64(0)
	more := func(n int) {
		for range n {
			at++
			s.Apply([]Entry{{at, set("/a")}}, at, nil)
		}
	}

	more(10)
	got, _ := w.Next(nil, 5)
	more(2 * maxFound)
	got, _ = w.Next(got, 100)
	more(maxFound / 2)
	got, err := w.Next(got, 1<<20)
	assert.T(t, int64(len(got)) == at && err == nil, len(got), err)

	for i, e := range got {
		assert.Equal(t, int64(i+1), e.Seqn)
	}
	more(4 * maxFound)
	got, err = w.Next(nil, 10)
	assert.T(t, len(got) == 0 && err == ErrTooLate, err)
	_, err = w.Next(nil, 10)
	assert.Equal(t, ErrTooLate, err)
	assert.T(t, len(w.found) <= maxFound)
}

// A watch for changes that never happen does not become too late.
//
// Promise: complete-watches
func TestWatchTooLate(t *testing.T) {
	s, _ := New(Config{History: 5})
	patient, _ := s.Watch(mustGlob(t, "/b"), 0)
	for at := int64(1); at <= 50; at++ {
		s.Apply([]Entry{{at, set("/a")}}, at, nil)
	}

	s.Apply([]Entry{{51, set("/b")}}, 51, nil)
	got, err := patient.Next(nil, 10)
	assert.T(t, len(got) == 1 && err == nil, got, err)
	assert.Equal(t, int64(46), s.FirstKept())
	_, err = s.Watch(mustGlob(t, "/a"), 46)
	assert.T(t, errors.Is(err, ErrTooLate), err)
	_, err = s.Watch(mustGlob(t, "/a"), 47)
	assert.Equal(t, nil, err)
	_, err = s.Watch(mustGlob(t, "/a"), -1)
	assert.T(t, errors.Is(err, ErrTooLate), err)
}

// TestWatchIndex checks that a change reaches the matching watches without comparing the others.
func TestWatchIndex(t *testing.T) {
	s, _ := New(Config{})
	var watches []*Watch
	for i := range 100 {
		for _, form := range []string{"/x/f%d", "/x%d/**", "/*/f%d", "/**/f%d", "/x?/f%d/*"} {
			w, err := s.Watch(mustGlob(t, fmt.Sprintf(form, i)), 0)
			assert.Equal(t, nil, err)
			watches = append(watches, w)
		}
	}

	s.Apply([]Entry{{1, set("/x/f7")}, {2, set("/x7/a/b")}, {3, set("/x1/f7/c")}}, 3, nil)
	var heard []string
	for _, w := range watches {
		if ready(w) {
			heard = append(heard, w.glob.String())
		}
		w.Close()
	}
	want := []string{"/x1/**", "/x/f7", "/x7/**", "/*/f7", "/**/f7", "/x?/f7/*"}
	assert.Equal(t, want, heard)
	assert.T(t, s.watchers.index.empty())
}

func (x *watchIndex) empty() bool {
	for i := range x.lanes {
		if l := &x.lanes[i]; !l.isEmpty() || len(l.root.kids) > 0 {
			return false
		}
	}
	return len(x.groups) == 0
}

// A quiet watch returns none of the changes that it was notified of. The test checks this from a
// third goroutine while a writer writes and a reader reads, in bursts that force the watch to
// search the history.
func TestQuietWatchIsDone(t *testing.T) {
	const each = 300
	batches := int64(rounds(700))
	s, err := New(Config{History: 1 << 30})
	assert.Equal(t, nil, err)
	w, err := s.Watch(mustGlob(t, "/q/*"), 1)
	assert.Equal(t, nil, err)
	var done atomic.Int64 // nothing more comes up to there
	var running sync.WaitGroup
	stop := make(chan struct{})
	quiet := 0
	running.Go(func() {
		for last := false; !last; {
			select {
			case <-stop:
				last = true
			default:
			}
			if rev := s.Offered(); w.Quiet() {
				done.Store(max(rev, done.Load()))
				quiet++
			}
			runtime.Gosched()
		}
	})

	running.Go(func() {
		var buf []Event
		for seen := int64(0); seen < batches*each; {
			known := done.Load()
			buf, err = w.Next(buf[:0], 100)
			if err != nil {
				t.Error(err)
				return
			}
			for _, ev := range buf {
				if ev.Seqn <= known {
					t.Errorf("a change of %d, and the watch was done with %d", ev.Seqn, known)
				}
				seen = ev.Seqn
			}
			if len(buf) == 0 {
				<-w.Ready()
			}
		}
		_, _ = w.Next(nil, 1)
	})

	var matching, others [each][]byte
	for i := range each {
		matching[i], others[i] = set(fmt.Sprint("/q/", i)), set(fmt.Sprint("/other/", i))
	}
	entries := make([]Entry, each)
	for b := range batches {
		for i := range int64(each) {
			entries[i] = Entry{b*each + i + 1, others[i]}
			if b%7 == 0 && i > 5 || i == each-1 {
				entries[i].Mutation = matching[i]
			}
		}
		s.Apply(entries, (b+1)*each, nil)
	}

	until := s.View().Applied()
	for done.Load() < until {
		assert.T(t, !t.Failed())
		time.Sleep(time.Millisecond)
	}
	close(stop)
	running.Wait()
	assert.T(t, quiet > 0)
}

// TestWatchOfOneFile follows one file of many, from several old revisions, also with a glob that
// could match others. The file changes often at first, and rarely later.
func TestWatchOfOneFile(t *testing.T) {
	s, _ := New(Config{})
	w := applier{s: s, batch: 64}
	var want []int64
	for i := range 20_000 {
		path := "/a/other"
		if i < 2_000 || i%500 == 0 {
			path = "/a/one"
			want = append(want, w.at+1)
		}
		w.apply(set(path))
	}

	w.flush()
	for i, from := range []int64{
		neverGivenOut + 1,
		neverGivenOut + 1_000,
		1,
		neverGivenOut + 1,
		neverGivenOut + 1_000,
		1,
	} {
		watch, err := s.Watch(mustGlob(t, []string{"/a/one", "/a/on*"}[i/3]), from)
		assert.Equal(t, nil, err)
		var got []Event
		for n := -1; n < len(got); {
			n = len(got)
			got, err = watch.Next(got, 100)
			assert.Equal(t, nil, err)
		}
		i, _ := slices.BinarySearch(want, from)
		assert.Equal(t, len(want)-i, len(got))
		for j, e := range got {
			assert.Equal(t, want[i+j], e.Seqn)
		}
		watch.Close()
	}
}

// A watch that is far behind tries the index of paths once. Each attempt costs a part of the whole
// distance, and here it also allocates, which shows it.
func TestWatchFarBehindTriesIndexOnce(t *testing.T) {
	s, _ := New(Config{})
	a := applier{s: s, batch: 64}
	for i := range 20 * fewChanges {
		a.apply(set(fmt.Sprint("/dir/", i)))
	}
	a.flush()

	w, err := s.Watch(mustGlob(t, "/**"), 1)
	assert.Equal(t, nil, err)
	buf := make([]Event, 0, 8)
	allocs := testing.AllocsPerRun(100, func() { buf, err = w.Next(buf[:0], cap(buf)) })
	assert.Equal(t, nil, err)
	assert.Equal(t, "/dir/807", buf[7].Path)
	assert.Equal(t, 0.0, allocs)
}

// A reader of a few past revisions does not pay for the history that follows them.
func TestWatchUntilStopsSearchingAfterItsEnd(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	first := s.View().Applied() + 1
	for i := range 100 {
		changeLink(t, s, fmt.Sprint("/e/", i), "s")
	}
	w, err := s.WatchUntil(MustCompileGlob(ctl.Links+"/e/*"), first, first+1)
	assert.Equal(t, nil, err)
	defer w.Close()
	events, err := w.Next(nil, 1)
	assert.Equal(t, []any{1, nil, false}, []any{len(events), err, w.Quiet()})
	events, err = w.Next(events, 100)
	assert.Equal(t, []any{3, nil}, []any{len(events), err})
	assert.Equal(t, first+2, events[2].Seqn)

	// If a user's rules hide the last change, only Quiet tells the stream that it is complete.
	assert.T(t, w.Quiet(), "the watch still has work after its end")
}
