package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
)

func TestEncodeLimits(t *testing.T) {
	_, err := EncodeSet("/a", make([]byte, MaxValue+1), Clobber)
	assert.T(t, errors.Is(err, ErrValueTooLarge), err)
	name := strings.Repeat("x", MaxPath-1)
	_, err = EncodeSet("/x"+name, nil, Clobber)
	assert.T(t, errors.Is(err, ErrBadPath), err)
	_, err = EncodeDel("a", Clobber)
	assert.T(t, errors.Is(err, ErrBadPath), err)

	value := bytes.Repeat([]byte("v"), MaxValueOfFormat0)
	m, err := EncodeSet("/"+name, value, Clobber)
	assert.Equal(t, nil, err)
	s, _ := New(Config{})
	assert.Equal(t, []error{nil}, s.Apply([]Entry{{1, m}}, 1, nil))
	got, rev := s.View().Get("/" + name)
	assert.T(t, rev == 1 && bytes.Equal(value, got))
}

// Apply also rejects mutations that no encoder would create.
func TestMutationTooLarge(t *testing.T) {
	s, _ := New(Config{})
	big := append([]byte{formOne, 1}, makeRecord(kindSet, "/a", nil, make([]byte, MaxValueOfFormat0+1))...)
	long := append([]byte{formOne, 1}, makeRecord(kindSet, "/"+strings.Repeat("x", MaxPath), nil, nil)...)
	results := s.Apply([]Entry{{1, big}, {2, long}, {3, nil}}, 3, nil)
	assert.Equal(t, []error{ErrValueTooLarge, ErrBadPath, ErrBadMutation}, results)
}

func TestDeepPath(t *testing.T) {
	s, _ := New(Config{})
	_, err := EncodeSet(strings.Repeat("/d", MaxNames+1), nil, 0)
	assert.T(t, errors.Is(err, ErrBadPath), err)
	path := strings.Repeat("/"+strings.Repeat("d", MaxPath/MaxNames-1), MaxNames)
	s.Apply([]Entry{{1, set(path)}}, 1, nil)
	_, rev := s.View().Get(path)
	assert.Equal(t, int64(1), rev)
	checkTree(t, s)
	m, _ := EncodeDel(path, Clobber)
	s.Apply([]Entry{{2, m}}, 2, nil)
	n, rev := s.View().Stat("/")
	assert.T(t, n == 0 && rev == Dir, n, rev)
	assert.Equal(t, 2, len(s.Events(1, 2, nil)))
}

// TestFailures checks the result of each kind of failure, and the change that it leaves in
// /ctl/err.
func TestFailures(t *testing.T) {
	type step struct {
		path string
		rev  int64
		del  bool
		want error
	}

	s, _ := New(Config{})
	for i, c := range []step{
		{"/", Clobber, false, ErrIsDir},
		{"/", Clobber, true, ErrIsDir},
		{"/a/b", 0, false, nil},
		{"/a/b", 0, false, ErrRevMismatch},
		{"/a/b", 2, false, ErrRevMismatch},
		{"/a/b", 3, false, nil},
		{"/a/b", 1 << 60, false, nil},
		{"/a/b", -2, false, ErrRevMismatch},
		{"/a", Clobber, false, ErrIsDir},
		{"/a", 0, true, ErrIsDir},
		{"/a/b/c", 0, false, ErrNotDir},
		{"/a/b/c/d", -7, false, ErrNotDir},
		{"/a/b/c", 0, true, nil},
		{"/none", 0, true, nil},
		{"/none", -7, true, ErrRevMismatch},
		{"/a/b", 0, true, ErrRevMismatch},
		{"/a/b", 7, true, nil},
	} {
		seqn := int64(i + 1)
		m, _ := EncodeSet(c.path, []byte("x"), c.rev)
		if c.del {
			m, _ = EncodeDel(c.path, c.rev)
		}

		_, before := s.View().Get("/ctl/err")
		got := s.Apply([]Entry{{seqn, m}}, seqn, nil)[0]
		if got != c.want {
			t.Fatalf("%v: %v", c, got)
		}

		text, rev := s.View().Get("/ctl/err")
		if c.want == nil {
			assert.Equal(t, before, rev)
			continue
		}
		assert.T(t, rev == seqn && string(text) == c.want.Error(), string(text))
		e := s.Events(seqn, seqn, nil)
		assert.T(t, len(e) == 1 && e[0].Path == "/ctl/err" && e[0].Rev == seqn, e)
	}
	_, rev := s.View().Get("/a")
	assert.Equal(t, Missing, rev)
}

// A client may create a file that makes /ctl/err impossible. Failures are still returned.
func TestNoPlaceForErrors(t *testing.T) {
	for _, path := range []string{"/ctl", "/ctl/err/x"} {
		s, _ := New(Config{})
		got := s.Apply([]Entry{{1, set(path)}, {2, []byte("?")}}, 2, nil)
		assert.Equal(t, []error{nil, ErrBadMutation}, got)
		assert.Equal(t, 1, len(s.Events(1, 2, nil)))
		assert.Equal(t, int64(2), s.View().Rev())
		checkTree(t, s)
	}
}

func TestNops(t *testing.T) {
	s, _ := New(Config{History: 2})
	s.Apply([]Entry{{5, set("/a")}}, 10, nil)
	s.Apply(nil, 20_000, nil)
	v := s.View()
	assert.T(t, v.Applied() == 20_000 && v.Rev() == 5, v.Applied(), v.Rev())
	s.Apply([]Entry{{20_001, EncodeNop()}}, 20_005, nil)
	assert.Equal(t, int64(20_001), s.View().Rev())
	assert.Equal(t, int64(1), s.FirstKept())
	old, err := s.At(4)
	assert.Equal(t, nil, err)
	_, rev := old.Get("/a")
	assert.Equal(t, Missing, rev)
}

// The replaced values stay within the limit in bytes, for values of any size.
func TestHistoryBytes(t *testing.T) {
	const bound = 10 << 20
	s, _ := New(Config{HistoryBytes: bound})
	var sets [3][]byte
	for i := range sets {
		sets[i], _ = EncodeSet(fmt.Sprint("/", i), make([]byte, MaxValue/2), Clobber)
	}
	for at := int64(1); at <= 200; at++ {
		s.Apply([]Entry{{at, sets[at%3]}}, at, nil)
	}
	h := &s.now.Load().hist
	assert.T(t, h.bytes <= bound && h.bytes > bound*9/10, h.bytes)
	assert.Equal(t, int64(200-h.events), s.FirstKept())
	held := len(h.chunks) * chunkSize
	assert.T(t, held < h.events+2*chunkSize, held, h.events)
}

// TestLongChain reads a file with many versions at all its revisions. The jumps must keep the way
// short.
func TestLongChain(t *testing.T) {
	const writes = 20_000
	s, _ := New(Config{History: writes / 2})
	for at := int64(1); at <= writes; at++ {
		s.Apply([]Entry{{at, set("/a")}}, at, nil)
	}

	newest := s.View().versionOf("/a")
	h := &s.now.Load().hist
	for at := s.FirstKept(); at <= writes; at += 7 {
		steps := 0
		v := newest
		for ; v.seqn > at; steps++ {
			if j := h.jumpTarget(v); j.seqn > at && j != v {
				v = j
			} else {
				v = h.entry(v.idx).old
			}
		}
		assert.T(t, v.seqn == at && h.asOf(newest, at) == v, at)
		assert.T(t, steps < 60, steps)
	}
}

// TestPages reads listings of an old revision in pieces. The steps per piece must not grow with the
// position.
func TestPages(t *testing.T) {
	const files = 3000
	s, paths, _ := filled(t, Config{}, files)
	s.Apply([]Entry{{files + 1, set("/bench/zz")}}, files+1, nil)
	v, err := s.At(files)
	assert.Equal(t, nil, err)
	g := mustGlob(t, "/bench/*")
	for i, path := range paths {
		name, err := v.Entry("/bench", i)
		assert.T(t, err == nil && "/bench/"+name == path, name, err)
		got, _, rev, ok := v.WalkAt(g, i)
		assert.T(t, ok && got == path && rev == int64(i+1), got)
	}

	for _, l := range []listing{v.dirListing("/bench", nil), v.matchListing(Search{Glob: g})} {
		for _, n := range []int{files - 1, files / 2, 5} {
			steps := 0
			scan := l.scan
			counted := listing{key: l.key, scan: func(from string, yield func(string) bool) {
				scan(from, func(path string) bool { steps++; return yield(path) })
			}}
			path, ok := s.pages.findNth(counted, n)
			assert.T(t, ok && path == paths[n] && steps <= pageEvery, path, steps)
		}
		assert.Equal(t, files, s.pages.countPaths(l))
	}
	assert.T(t, len(s.pages.recent) <= maxPages)
}

// TestCountsAtOnce counts more listings at a time than the cache remembers.
func TestCountsAtOnce(t *testing.T) {
	const files = 3 // few, so that the goroutines spend their time in the cache
	s, _, _ := filled(t, Config{}, files)
	v, wrong, all := s.View(), atomic.Int64{}, sync.WaitGroup{}
	for i := range 3 * maxPages {
		l := v.matchListing(Search{Glob: mustGlob(t, "/bench/*"), To: strings.Repeat("~", i+1)})
		all.Go(func() {
			for range rounds(2000) {
				if s.pages.countPaths(l) != files {
					wrong.Add(1)
				}
			}
		})
	}
	all.Wait()
	assert.Equal(t, int64(0), wrong.Load())
}

// TestSearchIsGivenUp gives up after each number of paths, and then searches again. Nothing that
// was found before is remembered wrongly.
func TestSearchIsGivenUp(t *testing.T) {
	const files = 100
	s, _, _ := filled(t, Config{}, files)
	v := s.View()
	for after := range files {
		seen := 0
		f := &Filter{
			Key:   after,
			Shows: func(string) bool { seen++; return true },
			Ended: func() bool { return seen > after },
		}
		v.CountFiltered("/bench", f)
		assert.Equal(t, after+1, seen)
		seen = 0
		v.Count(Search{Glob: mustGlob(t, "/bench/*"), Filter: f})
		assert.Equal(t, after+1, seen)
		f.Ended = nil
		assert.Equal(t, files, v.CountFiltered("/bench", f))
		assert.Equal(t, files, v.Count(Search{Glob: mustGlob(t, "/bench/*"), Filter: f}))
	}
}

func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := New(Config{})
		ctx, cancel := context.WithCancel(t.Context())
		woken := make(chan int64, 10)
		for _, rev := range []int64{3, 1, 2, 9} {
			go func() {
				if err := s.Await(ctx, rev); err != nil {
					rev = -rev
				}
				woken <- rev
			}()
		}

		synctest.Wait()
		assert.Equal(t, 0, len(woken))
		s.Apply(nil, 1, nil)
		assert.Equal(t, int64(1), <-woken)
		s.Apply(nil, 5, nil)
		assert.Equal(t, int64(5), <-woken+<-woken)
		cancel()
		assert.Equal(t, int64(-9), <-woken)
		synctest.Wait()
		assert.T(t, len(s.waiters.heap) == 0 && s.waiters.lowest.Load() == 0)
		assert.Equal(t, nil, s.Await(ctx, 5))
	})
}

func TestConfig(t *testing.T) {
	for _, cfg := range []Config{{History: -1}, {HistoryBytes: -1}, {MaxBytes: -1}, {History: 1<<30 + 1}} {
		_, err := New(cfg)
		assert.T(t, errors.Is(err, ErrBadConfig), err)
	}
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	assert.Equal(t, Config{History: 360_000, HistoryBytes: 256 << 20, MaxBytes: NoBound}, s.cfg)
	_, err = s.At(0)
	assert.T(t, errors.Is(err, ErrTooLate), err)
	_, err = s.At(1)
	assert.T(t, errors.Is(err, ErrFuture), err)
	assert.Equal(t, int64(0), s.View().Applied())
}

func TestSizes(t *testing.T) {
	s, err := New(Config{MaxBytes: 1000, History: 3, HistoryBytes: 1 << 20})
	assert.Equal(t, nil, err)
	for i, path := range []string{"/a/b", "/a/c", "/a/b", "/d", "/d"} {
		m, err := EncodeSet(path, []byte("x"), Clobber)
		assert.Equal(t, nil, err)
		s.Apply([]Entry{{Seqn: int64(i + 1), Mutation: m}}, int64(i+1), nil)
	}

	g, err := CompileGlob("/**")
	assert.Equal(t, nil, err)
	w, err := s.Watch(g, 0)
	assert.Equal(t, nil, err)
	got := s.Sizes()
	assert.T(t, got.HistoryBytes > 0 && got.HistoryBytes < 1000, got.HistoryBytes)
	got.HistoryBytes = 0
	assert.Equal(t,
		Sizes{Files: 3, Watches: 1, Bytes: 615, MaxBytes: 1000, Changes: 3, MaxChanges: 3, MaxHistoryBytes: 1 << 20},
		got)
	w.Close()
	assert.Equal(t, 0, s.Sizes().Watches)
}
