package store

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// replayed returns a store that continues s with the changes that v has beyond it.
func replayed(t *testing.T, s *Store, cfg Config, v View) *Store {
	t.Helper()
	changes, gaps, err := v.Changes(s.View().Applied())
	assert.Equal(t, nil, err)
	r, err := s.Replay(cfg)
	assert.Equal(t, nil, err)
	for e := range changes {
		assert.Equal(t, nil, r.Add(&e))
	}
	next, err := r.Store(v.Applied(), v.Rev(), gaps...)
	assert.Equal(t, nil, err)
	checkTree(t, next)
	return next
}

// watched returns all events that a new watch has.
func watched(s *Store, glob string, from int64) ([]Event, error) {
	w, err := s.Watch(MustCompileGlob(glob), from)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	w.IncludePrevious()
	return w.Next(nil, 1<<20)
}

// checkSameHistory compares the sizes, watches and last changes of two stores.
func checkSameHistory(t *testing.T, want, got *Store) {
	t.Helper()
	assert.Equal(t, want.Sizes(), got.Sizes())
	assert.Equal(t, want.FirstKept(), got.FirstKept())
	assert.Equal(t, want.View().Format(), got.View().Format())
	assert.Equal(t, want.View().Rev(), got.View().Rev())
	for _, glob := range modelGlobs {
		wantEvents, wantErr := watched(want, glob, want.FirstKept()+1)
		events, err := watched(got, glob, want.FirstKept()+1)
		assert.Equal(t, wantErr, err)
		assert.Equal(t, wantEvents, events)
	}
	for f := range snapshot(t, want.View()) {
		dir := parentDir(f.Path)
		assert.Equal(t, want.View().LastChange(dir), got.View().LastChange(dir), dir)
	}
}

// TestReplay replays the changes of random mutations, in several parts. The result must equal a
// store that has applied them, and continue like it. The stores before must not change.
func TestReplay(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(8) {
		cfg := Config{History: 20 + 30*int(seed)}
		if seed%4 == 3 {
			cfg.HistoryBytes = 9000
		}
		p := newPair(t, seed, Config{})
		if seed%2 == 1 {
			p.names = p.names[:7] // so that ranges have files
			p.raiseFormat()
		}
		s, _ := New(cfg)
		applying, _ := New(cfg)
		var held []View
		for range 5 {
			for range 8 {
				p.batch()
			}
			for _, e := range p.log {
				if e.Seqn > applying.View().Applied() {
					applying.Apply([]Entry{e}, e.Seqn, nil)
				}
			}
			applying.Apply(nil, p.s.View().Applied(), nil)

			other := replayed(t, s, cfg, p.s.View()) // shares with s and with the next one
			s = replayed(t, s, cfg, p.s.View())
			at := other.View().Applied() + 1
			other.Apply([]Entry{{at, set("/a/other")}}, at, nil)
			checkSameHistory(t, applying, s)
			held = append(held, s.View())
		}

		p.s = s
		for _, v := range held {
			p.compare(v)
		}
		for at := s.FirstKept(); at <= s.View().Applied(); at += 3 {
			v, err := s.At(at)
			assert.Equal(t, nil, err)
			p.compare(v)
		}
		for range 10 {
			p.batch()
			p.compareEvents()
			p.compare(s.View())
			checkTree(t, s)
		}
	}
}

func TestReplayRefusesChangesThatCannotFollow(t *testing.T) {
	s, err := Restore(Config{}, 6, 5, slices.Values([]File{{Path: "/a/b", Rev: 5, Created: 4, Writes: 2}}))
	assert.Equal(t, nil, err)
	files := collectFiles(t, s.View())
	for name, events := range map[string][]Event{
		"an applied revision":         {{Seqn: 6, Path: "/c"}},
		"a revision twice":            {{Seqn: 7, Path: "/c"}, {Seqn: 7, Path: "/d"}},
		"a revision without its end":  {{Seqn: 7, Path: "/c", More: true}, {Seqn: 8, Path: "/d"}},
		"no end of the last revision": {{Seqn: 7, Path: "/c", More: true}},
		"a revision above the store":  {{Seqn: 11, Path: "/c"}},
		"a file above a file":         {{Seqn: 7, Path: "/a"}},
		"a file below a file":         {{Seqn: 7, Path: "/a/b/c"}},
		"a missing file":              {{Seqn: 7, Path: "/a/b", Del: true}, {Seqn: 8, Path: "/a/b", Del: true}},
		"a deleted directory":         {{Seqn: 7, Path: "/a", Del: true}},
		"a wrong path":                {{Seqn: 7, Path: "c"}},
		"the root":                    {{Seqn: 7, Path: "/"}},
		"a large value":               {{Seqn: 7, Path: "/c", Value: make([]byte, MaxValueOfFormat0+1)}},
		"large fields":                {{Seqn: 7, Path: "/c", Fields: make([]byte, MaxFields+1)}},
		"a missed write":              {{Seqn: 8, Path: "/a/b", Created: 4, Writes: 4}},
		"a missed deletion":           {{Seqn: 8, Path: "/a/b", Created: 8, Writes: 1}},
		"a missed creation":           {{Seqn: 8, Path: "/c", Created: 7, Writes: 2}},
	} {
		r, err := s.Replay(Config{})
		assert.Equal(t, nil, err)
		for _, e := range events {
			_ = r.Add(&e) // Store returns the error, too
		}
		_, err = r.Store(10, 10)
		assert.T(t, errors.Is(err, ErrBadSnapshot), name, err)
		assert.Equal(t, files, collectFiles(t, s.View()), name)
		checkTree(t, s)
	}

	for _, gaps := range [][]Gap{{{After: 8, Before: 8}}, {{After: 8, Before: 11}}, {{6, 9, false}, {8, 10, false}}} {
		r, _ := s.Replay(Config{})
		_, err = r.Store(10, 10, gaps...)
		assert.T(t, errors.Is(err, ErrBadSnapshot), gaps, err)
	}
	_, _, err = s.View().Changes(4)
	assert.T(t, errors.Is(err, ErrTooLate), err)
}

// oldCluster returns a store with changes at the revisions 1 to 5.
func oldCluster(t *testing.T) *Store {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	for i, path := range []string{"/ctl/id", "/ctl/node/a/addr", "/ctl/name", "/x", "/x"} {
		s.Apply([]Entry{{int64(i + 1), set(path)}}, int64(i+1), nil)
	}
	return s
}

// succeeded returns the store of a recovered cluster that has /ctl/name of s, and further files.
func succeeded(t *testing.T, s *Store, cfg Config, from, rev int64, files ...File) *Store {
	t.Helper()
	name, _ := s.View().File("/ctl/name")
	r, err := s.Replay(cfg)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, r.Succeed(from, rev, append(files, name)))
	next, err := r.Store(rev, rev)
	assert.Equal(t, nil, err)
	checkTree(t, next)
	return next
}

// changesText describes the history: a deletion has "-" before its path.
func changesText(s *Store) (text string) {
	for _, e := range s.Events(0, MaxRev, nil) {
		text += fmt.Sprint(" ", e.Seqn, map[bool]string{true: "-"}[e.Del], e.Path)
	}
	return text
}

// readable returns the revisions that At can read.
func readable(t *testing.T, s *Store) (revs []int64) {
	for rev := range s.View().Applied() + 1 {
		v, err := s.At(rev)
		if err != nil {
			assert.T(t, errors.Is(err, ErrTooLate), err)
			continue
		}
		revs = append(revs, rev)
		_, err = s.At(v.Rev())
		assert.Equal(t, nil, err)
	}
	return revs
}

const oldChanges = " 1/ctl/id 2/ctl/node/a/addr 3/ctl/name 4/x 5/x"

func TestSuccessorKeepsTheHistoryAroundAGap(t *testing.T) {
	old := oldCluster(t)
	s := succeeded(t, old, Config{}, 5, 10)
	s.Apply([]Entry{{11, set("/ctl/id")}}, 11, nil)
	assert.Equal(t, oldChanges+" 10-/ctl/id 10-/ctl/node/a/addr 11/ctl/id", changesText(s))
	assert.Equal(t, []int64{1, 2, 3, 4, 5, 10, 11}, readable(t, s))
	events, err := watched(s, "/**", 7)
	assert.T(t, err == nil && len(events) == 3, events, err)
	_, _, err = s.View().Changes(7)
	assert.T(t, errors.Is(err, ErrTooLate), err)

	follower := replayed(t, old, Config{}, s.View())
	checkSameHistory(t, s, follower)
	assert.Equal(t, readable(t, s), readable(t, follower))
	assert.Equal(t, oldChanges, changesText(old))
}

func TestSummaryEndsOnlyWatchesOfStatusFiles(t *testing.T) {
	old := oldCluster(t)
	files := []File{{Path: "/ctl/node/a/addr/dir", Rev: 12}, {Path: "/ctl/id", Rev: 11, Created: 10, Writes: 2}}
	s := succeeded(t, old, Config{}, 5, 14, files...)
	s.Apply([]Entry{{16, set("/x")}}, 16, nil)
	for _, s := range []*Store{s, replayed(t, old, Config{}, s.View())} {
		assert.Equal(t, oldChanges+" 11-/ctl/node/a/addr 11/ctl/id 12/ctl/node/a/addr/dir 16/x", changesText(s))
		assert.Equal(t, []int64{1, 2, 3, 4, 5, 14, 15, 16}, readable(t, s))
		events, err := watched(s, "/x", 4)
		assert.T(t, err == nil && len(events) == 3, events, err)
		for _, glob := range []string{"/*/config", "/ctl/user/*", "/ctl/link/**"} {
			_, err = watched(s, glob, 1)
			assert.Equal(t, nil, err, glob)
		}
		for _, glob := range []string{"/**", "/ctl/id", "/*/id"} {
			_, err = watched(s, glob, 14)
			assert.T(t, errors.Is(err, ErrTooLate), glob, err)
			_, err = watched(s, glob, 15)
			assert.Equal(t, nil, err)
		}
	}

	short := replayed(t, old, Config{History: 2}, s.View()) // the floor would be in the gap
	assert.Equal(t, " 16/x", changesText(short))
	assert.Equal(t, int64(14), short.FirstKept())
	assert.Equal(t, []int64{14, 15, 16}, readable(t, short))
}

func TestSuccessorDropsAnInterruptedRecovery(t *testing.T) {
	first := succeeded(t, oldCluster(t), Config{}, 5, 8, File{Path: "/ctl/id", Rev: 7})
	first.Apply([]Entry{{9, set("/x")}}, 9, nil)
	interrupted := succeeded(t, first, Config{}, 9, 13, File{Path: "/ctl/node/b/addr", Rev: 12})
	s := succeeded(t, interrupted, Config{}, 9, 20)
	assert.Equal(t, oldChanges+" 7-/ctl/node/a/addr 7/ctl/id 9/x 20-/ctl/id", changesText(s))
	assert.Equal(t, []int64{1, 2, 3, 4, 5, 8, 9, 20}, readable(t, s))
}

func TestSuccessorWithoutAPathFromTheHistory(t *testing.T) {
	for name, c := range map[string]struct{ from, idRev int64 }{
		"a client's change was dropped": {4, 9},
		"a file differs from the past":  {5, 2},
	} {
		s := succeeded(t, oldCluster(t), Config{}, c.from, 10, File{Path: "/ctl/id", Rev: c.idRev})
		assert.Equal(t, "", changesText(s), name)
		assert.Equal(t, []int64{10}, readable(t, s), name)
		assert.Equal(t, []string{"/ctl/id", "/ctl/name", "/x"}, walkAll(s), name)
		_, rev := s.View().Get("/ctl/id")
		assert.Equal(t, c.idRev, rev, name)
	}
}

func TestSucceedRefusesWrongArguments(t *testing.T) {
	for name, c := range map[string]struct {
		from, rev int64
		files     []File
	}{
		"no revision between":  {10, 10, nil},
		"an applied revision":  {4, 5, nil},
		"a file outside /ctl":  {5, 10, []File{{Path: "/y", Rev: 9}}},
		"a later file":         {5, 10, []File{{Path: "/ctl/id", Rev: 11}}},
		"a file twice":         {5, 10, []File{{Path: "/ctl/id", Rev: 8}, {Path: "/ctl/id", Rev: 9}}},
		"a file below another": {5, 10, []File{{Path: "/ctl/id", Rev: 8}, {Path: "/ctl/id/a", Rev: 9}}},
	} {
		r, _ := oldCluster(t).Replay(Config{})
		assert.T(t, errors.Is(r.Succeed(c.from, c.rev, c.files), ErrBadSnapshot), name)
	}
}
