package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/bmizerany/assert"
)

// setAll sets the files with the numbers below n in transactions of 500.
func setAll(t *testing.T, s *Store, format string, n int) {
	for i := 0; i < n; {
		var steps []Step
		for ; i < n && len(steps) < 500; i++ {
			steps = append(steps, overwrite(fmt.Sprintf(format, i)))
		}
		commit(t, s, steps...)
	}
}

func deleteDir(t *testing.T, s *Store, dir string) int64 {
	return commit(t, s, Step{Kind: DelRange, Path: dir, Rev: Clobber})
}

// plantDecoys gives all changes of a revision that g does not match the path decoy. A reader that is
// after that path then counts the entries which it reads.
func plantDecoys(s *Store, rev int64, g Glob, decoy string) {
	h := &s.now.Load().hist
	for i := h.firstEntryFrom(rev); i < h.firstEntryFrom(rev+1); i++ {
		if entry := h.entry(i); !g.Match(entry.cur.record().path()) {
			entry.cur = newVersion(rev, makeRecord(kindDel, decoy, nil, nil))
		}
	}
}

// A watch reads only its own changes of a large deletion, whether it was open or begins later.
func TestWatchSkipsTheRestOfLongRevision(t *testing.T) {
	for _, c := range []struct {
		glob, decoy string
		matches     int
		wasOpen     bool
	}{
		{"/d/00007/f", "/d/00007/f", 1, true},
		{"/d/00007/f", "/d/00007/f", 1, false},
		{"/d/00007/*", "/d/00007/g", 1, true},
		{"/d/00007/*", "/d/00007/g", 1, false},
		{"/**007/f", "/d/007/f", 20, true},
		{"/d/00*/f", "/d/00/f", 1000, true},
	} {
		s, g := storeOfFormat(t, Config{}, 1), mustGlob(t, c.glob)
		setAll(t, s, "/d/%05d/f", 20_000+c.matches*20/1000*1000)
		open := func(from int64) *Watch {
			w, err := s.Watch(g, from)
			assert.Equal(t, nil, err)
			return w
		}
		s.Apply(nil, 2*neverGivenOut, nil)
		w := open(0)
		rev := deleteDir(t, s, "/d")
		if !c.wasOpen {
			w = open(rev)
		}
		plantDecoys(s, rev, g, c.decoy)
		assert.Equal(t, c.matches, len(drain(t, w, 10)), c)
	}
}

// The writer reports a bounded number of a long revision's changes to each glob.
func TestWriterStopsReportingLongRevision(t *testing.T) {
	g, long, reported := new(watchGroup), &longRevision{end: 10_000}, 0
	g.watches = []*Watch{{}}
	for i := range long.end {
		if long.noteMatch(g, change{idx: i}) {
			reported++
		}
	}
	assert.Equal(t, maxFound, reported)
	assert.Equal(t, [2]int64{maxFound, long.end}, [2]int64{g.watches[0].searchFrom, g.watches[0].searchTo})
}

// Watches that read while the writer reports long and short revisions get each match once, in order, and
// More on all but the last match of a revision.
func TestWatchesOfLongRevisions(t *testing.T) {
	s, rng := storeOfFormat(t, Config{}, 1), rand.New(rand.NewPCG(1, 2))
	globs := []string{"/**", "/d/0007", "/d/00*", "/d/0*", "/d/*7", "/d/*07", "/d/4*", "/d/0499"}
	got, first := make([][]Event, len(globs)), s.View().Applied()+1
	var readers sync.WaitGroup
	written := make(chan struct{})
	for i, glob := range globs {
		w, err := s.Watch(mustGlob(t, glob), 0)
		assert.Equal(t, nil, err)
		readers.Go(func() {
			for {
				select {
				case <-w.Ready():
					got[i], _ = w.Next(got[i], 1+50*i)
				case <-written:
					got[i] = append(got[i], drain(t, w, 100)...)
					return
				}
			}
		})
	}
	for range 12 {
		setAll(t, s, "/d/%04d", 1+rng.IntN(6000))
		commit(t, s, overwrite("/d/0007"))
		deleteDir(t, s, "/d")
	}
	close(written)
	readers.Wait()

	for i, glob := range globs {
		g := mustGlob(t, glob)
		want := slices.DeleteFunc(s.Events(first, MaxRev, nil), func(ev Event) bool { return !g.Match(ev.Path) })
		for k := range want {
			want[k].More = k+1 < len(want) && want[k+1].Seqn == want[k].Seqn
		}
		assert.T(t, len(want) > 0 && slices.EqualFunc(want, got[i], func(a, b Event) bool {
			return a.Seqn == b.Seqn && a.Path == b.Path && a.More == b.More
		}), glob, len(want), len(got[i]))
	}
}
