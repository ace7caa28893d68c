package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// compareLog reads the log backwards, in pieces of random size, and compares it with the
// reference's.
func (p *modelTest) compareLog(v View, glob string) {
	g, err := CompileGlob(glob)
	assert.Equal(p.t, nil, err)
	before := v.Applied() + 1 - p.r.Int64N(3)
	first := v.st.hist.floor + 1
	want := p.ref.since(glob, first, before-1)
	slices.Reverse(want)
	var but Glob // half of the time nothing is left out
	if p.r.IntN(2) == 0 {
		but = compileGlob(modelGlobs[p.r.IntN(len(modelGlobs))])
		want = slices.DeleteFunc(want, func(e Event) bool { return but.Match(e.Path) })
	}

	var got []Event
	for {
		limit, look := 1+p.r.IntN(9), 1+p.r.IntN(30)
		l := v.Log(g, but, before, limit, look)
		assert.Equal(p.t, first, l.First)
		if n := len(l.Events); n > limit && l.Events[limit-1].Seqn != l.Events[n-1].Seqn {
			p.t.Fatalf("%d events, to a limit of %d: %v", n, limit, l.Events)
		}
		got = append(got, l.Events...)
		if l.Next == 0 {
			break
		}
		assert.T(p.t, l.Next < before, l.Next, before)
		before = l.Next
	}
	if !slices.EqualFunc(want, got, sameChange) {
		p.t.Fatalf("the log of %s but %s at %d: %v; want %v", glob, but, v.Applied(), got, want)
	}
}

// sameChange is sameEvent without More.
func sameChange(a, b Event) bool {
	a.More, b.More = false, false
	return sameEvent(a, b)
}

// TestLogModel compares the log with the reference's while the history is trimmed, also for views
// that are kept. It uses few names, so that single files get long histories.
func TestLogModel(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(8) {
		p := newPair(t, seed, Config{History: 1 + int(seed)*20})
		p.names = p.names[:3+seed]
		var held []View
		for i := range 60 {
			p.batch()
			if i%10 == 0 {
				held = append(held, p.s.View())
			}
			for _, v := range append(held, p.s.View()) {
				p.compareLog(v, modelGlobs[p.r.IntN(len(modelGlobs))])
				p.compareLog(v, p.path())
			}
		}
	}
}

// The history of one file is found without examining the changes of others.
func TestLogOfOneFile(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	seqn := int64(0)
	set := func(path string) {
		m, err := EncodeSet(path, nil, Clobber)
		assert.Equal(t, nil, err)
		seqn++
		s.Apply([]Entry{{seqn, m}}, seqn, nil)
	}

	for range 3 {
		set("/x")
		for i := range 100 {
			set(fmt.Sprint("/others/", i))
		}
	}

	l := s.View().Log(compileGlob("/x"), Glob{}, seqn+1, 10, 3)
	assert.Equal(t, 3, len(l.Events))
	assert.Equal(t, int64(0), l.Next)
	l = s.View().Log(compileGlob("/?"), Glob{}, seqn+1, 10, 101)
	assert.Equal(t, 1, len(l.Events))
	assert.Equal(t, int64(203), l.Next)
}

// BenchmarkLog searches a full history for missing files, and for the changes of one file. With
// -short the history has 4,096 changes.
func BenchmarkLog(b *testing.B) {
	s, paths, sets := filled(b, Config{}, 1_000)
	w, changes := &applier{s: s, batch: 256}, defaultHistory
	if testing.Short() {
		changes = 4096
	}

	for i := range changes {
		w.apply(sets[i%len(sets)])
	}
	w.flush()
	for name, glob := range map[string]string{"names": "/bench/*x", "all": "/**x", "one": paths[0]} {
		b.Run("glob="+name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				s.View().Log(compileGlob(glob), Glob{}, s.View().Applied()+1, 1_000, defaultHistory)
			}
		})
	}
}

// The fields of a revision with many changes are read once, and Revisions reads only its first changes.
func TestLongRevisionIsNotReadAgain(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	setAll(t, s, "/d/%05d", 2*maxWhole)
	rev := commit(t, s,
		Step{Kind: DelRange, Path: "/d", Rev: Clobber, Fields: []byte("\x08\x01")},
		Step{Kind: Set, Path: "/e", Rev: Clobber, Fields: []byte("\x08\x02")})
	v := s.View()
	assert.Equal(t, [][]byte{[]byte("\x08\x01"), []byte("\x08\x02")}, v.FieldsAt(rev))
	assert.Equal(t, 0.0, testing.AllocsPerRun(1, func() { v.FieldsAt(rev) }))

	var firsts []string
	for events := range v.Revisions(rev, 3) {
		assert.Equal(t, 3, len(events))
		if firsts = append(firsts, events[0].Path); len(firsts) == 2 {
			break
		}
	}
	assert.Equal(t, []string{"/d/00000", "/d/08000"}, firsts)
}

// FewChanges agrees with Log, and examines no change of other paths.
func TestFewChanges(t *testing.T) {
	s, rng := storeOfFormat(t, Config{History: 9000}, RenewalsFormat), rand.New(rand.NewPCG(1, 2))
	for range 40 {
		setAll(t, s, "/other/%d", 300)
		for range 4 {
			rev := s.View().Applied() + 1
			s.Apply([]Entry{{rev, drawSessionMutation(t, rng, rev)}}, rev, nil)
		}
	}
	v := s.View()
	for _, glob := range sessionGlobs[1:] {
		for _, before := range []int64{v.Applied() + 1, v.Applied() - 20} {
			g := mustGlob(t, glob+"*")
			got, ok := v.FewChanges(g, before)
			want := v.Log(g, Glob{}, before, 9000, 9000).Events
			assert.T(t, ok && slices.EqualFunc(want, got, sameChange), glob, want, got)
		}
	}
	_, ok := v.FewChanges(mustGlob(t, "/other/*"), MaxRev)
	assert.T(t, !ok)

	setAll(t, s, "/other/%d", 300)
	g := mustGlob(t, "/new/*")
	plantDecoys(s, s.View().Applied(), g, "/new/decoy")
	got, ok := s.View().FewChanges(g, MaxRev)
	assert.T(t, ok && len(got) == 0, got)
}
