package store

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// storeOfFormat returns a store at revision 1.
func storeOfFormat(t *testing.T, cfg Config, format int) *Store {
	s, err := New(cfg)
	assert.Equal(t, nil, err)
	commit(t, s, Step{Kind: Set, Path: ctl.Format, Value: []byte(strconv.Itoa(format)), Rev: Clobber})
	return s
}

// commit applies a transaction at the next revision, and returns that.
func commit(t *testing.T, s *Store, steps ...Step) int64 {
	m, err := EncodeTxn(steps)
	assert.Equal(t, nil, err)
	rev := s.View().Applied() + 1
	assert.Equal(t, nil, s.Apply([]Entry{{rev, m}}, rev, nil)[0])
	return rev
}

func overwrite(path string) Step { return Step{Kind: Set, Path: path, Rev: Clobber} }

// filesButFormat returns the files of a view, except for ctl.Format.
func filesButFormat(v View) (files []File) {
	v.FilesWithFields(func(f *File) bool {
		if f.Path != ctl.Format {
			files = append(files, *f)
		}
		return true
	})
	return files
}

// drawSessionMutation returns a random mutation. Most are renewals, or look like one.
func drawSessionMutation(t *testing.T, rng *rand.Rand, now int64) []byte {
	path := fmt.Sprint(ctl.Sessions, "/s", rng.IntN(1+rng.IntN(6)))
	renew := Step{Kind: Set, Path: path, Value: fmt.Append(nil, now*now), Rev: Clobber}
	recent := max(1, now-rng.Int64N(12))
	steps := []Step{{Kind: Check, Path: path, Rev: Clobber}, renew}
	switch rng.IntN(24) {
	case 0, 1, 2:
		steps = []Step{renew}
	case 3:
		renew.Rev = recent
		steps = []Step{renew}
	case 4:
		steps = []Step{{Kind: Del, Path: path, Rev: recent}}
	case 5, 6:
		steps = []Step{overwrite(fmt.Sprint("/a/", rng.IntN(3)))}
	case 7:
		steps = append(steps, overwrite("/a/0"))
	case 8:
		steps = []Step{{Kind: CompareRange, Path: "/", Of: Rev, Is: Less, Rev: recent}, renew}
	case 9:
		steps = []Step{{Kind: DelRange, Path: "/a", Rev: recent}, renew}
	case 10:
		steps = []Step{renew, overwrite(ctl.Links + path)}
	case 11:
		renew.Persistent = true
		steps = []Step{renew}
	}
	m, err := EncodeTxn(steps)
	if len(steps) == 1 && steps[0].Kind <= Del {
		m, err = EncodeStep(&steps[0])
	}
	assert.Equal(t, nil, err)
	return m
}

// twins are two stores that apply the same mutations. Only one leaves renewals out of its history.
type twins struct{ all, lean *Store }

func newTwins(t *testing.T, cfg Config) twins {
	return twins{storeOfFormat(t, Config{}, RenewalsFormat-1), storeOfFormat(t, cfg, RenewalsFormat)}
}

// applyBatch applies some random mutations to both stores, which must have the same results.
func (p twins) applyBatch(t *testing.T, rng *rand.Rand) {
	rev := p.all.View().Applied()
	var entries []Entry
	for range 1 + rng.IntN(5) {
		rev++
		entries = append(entries, Entry{rev, drawSessionMutation(t, rng, rev)})
	}
	assert.Equal(t, p.all.Apply(entries, rev, nil), p.lean.Apply(entries, rev, nil))
}

// isRenewal reports whether an event is that of a renewal: the lean store has no change there.
func (p twins) isRenewal(e Event) bool {
	return IsSession(e.Path) && e.Writes > 1 && len(p.lean.Events(e.Seqn, e.Seqn, nil)) == 0
}

var sessionGlobs = []string{"/**", ctl.Sessions + "/*", ctl.Sessions + "/s0", ctl.Sessions + "/s5", "/a/*"}

// drain returns all events of a watch, in small parts.
func drain(t *testing.T, w *Watch, limit int) (events []Event) {
	for n := -1; n < len(events); {
		var err error
		n = len(events)
		events, err = w.Next(events, limit)
		assert.Equal(t, nil, err)
	}
	assert.T(t, w.Quiet())
	return events
}

// While the list has all renewals, no read and no watch can tell that the history lacks them.
//
// Promise: latest-renewals-are-visible
func TestRecentRenewalsAreExact(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(6) {
		rng, p := rand.New(rand.NewPCG(seed, 0)), newTwins(t, Config{})
		var watches [][2]*Watch
		for range 150 {
			p.applyBatch(t, rng)
			g, from := MustCompileGlob(sessionGlobs[rng.IntN(len(sessionGlobs))]), 2+rng.Int64N(p.all.Offered()+5)
			var pair [2]*Watch
			for i, s := range []*Store{p.all, p.lean} {
				pair[i], _ = s.Watch(g, from)
				pair[i].IncludePrevious()
			}
			watches = append(watches, pair)
			pair = watches[rng.IntN(len(watches))]
			assert.Equal(t, drain(t, pair[0], 100), drain(t, pair[1], 1+rng.IntN(4)))
			assert.Equal(t, p.all.View().LastChange(ctl.Sessions), p.lean.View().LastChange(ctl.Sessions))
			assert.Equal(t, p.all.Sizes().Bytes, p.lean.Sizes().Bytes)
		}

		for _, pair := range watches {
			assert.Equal(t, drain(t, pair[0], 100), drain(t, pair[1], 1+rng.IntN(50)))
		}
		for rev := int64(1); rev <= p.all.Offered(); rev++ {
			want, _ := p.all.At(rev)
			got, _ := p.lean.At(rev)
			assert.Equal(t, filesButFormat(want), filesButFormat(got))
			assert.Equal(t, want.Rev(), got.Rev())
		}
		renewals := len(p.lean.now.Load().hist.renewals.entries)
		assert.T(t, renewals > 50)
		assert.Equal(t, p.lean.Sizes().Changes+renewals, p.all.Sizes().Changes, "an earlier format keeps them all")
		checkTree(t, p.lean)
	}
}

// With a short list, the newest tree and each view that was taken of it stay exact. The past has
// the right sessions, and a watch lacks only renewals.
//
// Promise: past-reads-have-exact-sessions
//
// Promise: watches-skip-earlier-renewals
func TestOldRenewalsAreLeftOut(t *testing.T) {
	for seed, cfg := range []Config{{History: 1}, {History: 40}, {History: 400}, {HistoryBytes: 20_000}} {
		rng, p := rand.New(rand.NewPCG(uint64(seed), 1)), newTwins(t, cfg)
		var views []View
		for range 400 {
			p.applyBatch(t, rng)
			views = append(views, p.lean.View())
		}
		for _, v := range views {
			want, _ := p.all.At(v.Applied())
			assert.Equal(t, filesButFormat(want), filesButFormat(v))
		}

		first, list := p.lean.FirstKept(), p.lean.now.Load().hist.renewals
		assert.T(t, list.floor > 0 && len(list.entries) <= max(5, p.lean.cfg.History/renewalsShare), len(list.entries))
		for rev := first; rev <= p.all.Offered(); rev++ {
			want, _ := p.all.At(rev)
			got, _ := p.lean.At(rev)
			files := filesButFormat(got)
			for i, f := range files {
				if now, _ := want.File(f.Path); IsSession(f.Path) && rev < list.floor {
					then, _ := p.all.At(f.Rev)
					written, _ := then.File(f.Path)
					assert.T(t, f.equals(&written) && f.Rev <= rev && f.Created == now.Created, rev, f, now)
					files[i] = now
				}
			}
			assert.Equal(t, filesButFormat(want), files)
		}

		for _, glob := range sessionGlobs {
			want, _ := watched(p.all, glob, first+1)
			want = slices.DeleteFunc(want, func(e Event) bool { return e.Seqn <= list.floor && p.isRenewal(e) })
			got, err := watched(p.lean, glob, first+1)
			assert.Equal(t, nil, err)
			assert.Equal(t, fmt.Sprint(seqnsOf(want)), fmt.Sprint(seqnsOf(got)), glob)
		}
	}
}

func seqnsOf(events []Event) (seqns []int64) {
	for _, e := range events {
		seqns = append(seqns, e.Seqn)
	}
	return seqns
}

// A watch gets renewals and other changes in order while they are applied.
func TestRenewalsArriveInOrder(t *testing.T) {
	const last = 5000
	s := storeOfFormat(t, Config{}, RenewalsFormat)
	var readers sync.WaitGroup
	for limit := range 3 {
		w, _ := s.Watch(MustCompileGlob("/**"), 0)
		readers.Go(func() {
			for next := int64(2); next <= last; {
				<-w.Ready()
				events, err := w.Next(nil, 1+limit*limit)
				for _, e := range events {
					if e.Seqn != next || err != nil {
						t.Errorf("revision %d, %v; want %d", e.Seqn, err, next)
						return
					}
					next++
				}
			}
		})
	}
	mutations := [][]byte{set("/a"), set(ctl.Sessions + "/s"), set(ctl.Sessions + "/s")}
	for rev := int64(2); rev <= last; rev += 2 {
		s.Apply([]Entry{{rev, mutations[rev%3]}, {rev + 1, mutations[(rev+1)%3]}}, rev+1, nil)
	}
	readers.Wait()
}

func TestRenewalModes(t *testing.T) {
	s := storeOfFormat(t, Config{History: 2 * renewalsShare}, RenewalsFormat)
	var watches []*Watch
	for _, mode := range []RenewalMode{RecentRenewals, NoRenewals, AllRenewals} {
		w, _ := s.Watch(MustCompileGlob("/**"), 0)
		w.SetRenewalMode(mode)
		watches = append(watches, w)
	}
	for range 5 {
		commit(t, s, overwrite(ctl.Sessions+"/s"))
	}
	assert.Equal(t, []int64{2, 5, 6}, seqnsOf(drain(t, watches[0], 9)))
	assert.Equal(t, []int64{2}, seqnsOf(drain(t, watches[1], 9)))
	_, err := watches[2].Next(nil, 9)
	assert.T(t, errors.Is(err, ErrTooLate), err)

	late, _ := s.Watch(MustCompileGlob("/**"), 2)
	late.SetRenewalMode(NoRenewals)
	assert.Equal(t, []int64{2}, seqnsOf(drain(t, late, 9)))
}

// A watch of one session finds its renewals among many others, also across the end of the session.
func TestWatchOfOneSessionAmongMany(t *testing.T) {
	s, path := storeOfFormat(t, Config{}, RenewalsFormat), ctl.Sessions+"/s"
	var want []int64
	for _, step := range []Step{overwrite(path), overwrite(path), {Kind: Del, Path: path, Rev: Clobber},
		overwrite(path), overwrite(path), overwrite(path)} {
		want = append(want, commit(t, s, step))
		for range 2 * fewRenewals {
			commit(t, s, overwrite(ctl.Sessions+"/other"))
		}
	}
	for i, rev := range want {
		events, err := watched(s, path, rev+1)
		assert.Equal(t, nil, err)
		assert.Equal(t, fmt.Sprint(want[i+1:]), fmt.Sprint(seqnsOf(events)))
	}
}

// The latest change of the sessions counts renewals, also those that the list lacks.
func TestLastChangeOfSessions(t *testing.T) {
	for seed, cfg := range []Config{{History: 1}, {History: 40}, {History: 400}, {}} {
		rng, p := rand.New(rand.NewPCG(uint64(seed), 2)), newTwins(t, cfg)
		for range 400 {
			p.applyBatch(t, rng)
			for _, back := range []int64{0, rng.Int64N(4), rng.Int64N(100)} {
				rev := max(p.lean.Offered()-back, p.lean.FirstKept(), 1)
				v, err := p.lean.At(rev)
				assert.Equal(t, nil, err)
				exact, _ := p.all.At(rev)
				least, _ := v.lastChangeOfFiles(ctl.Sessions, math.MaxInt64) // lacks old deletions
				got := v.LastChange(ctl.Sessions)
				assert.T(t, least <= got && got <= exact.LastChange(ctl.Sessions), seed, rev, least, got)
			}
		}
	}
}

// doozer-etcd asks for the latest change with each read of a lease. That must not visit all leases.
func TestLastChangeOfManySessions(t *testing.T) {
	s := storeOfFormat(t, Config{}, RenewalsFormat)
	for i := range 2 * fewChanges {
		commit(t, s, overwrite(fmt.Sprint(ctl.Sessions, "/s", i)))
	}
	renewed := commit(t, s, overwrite(ctl.Sessions+"/s0"))
	assert.T(t, s.View().KnowsLastChange(ctl.Sessions))
	assert.Equal(t, renewed, s.View().LastChange(ctl.Sessions))

	r, err := s.Replay(Config{})
	assert.Equal(t, nil, err)
	s.View().Sessions(func(f *File) bool { return r.SetSession(f) == nil })
	replayed, err := r.Store(renewed, renewed)
	assert.Equal(t, nil, err)
	assert.T(t, replayed.View().KnowsLastChange(ctl.Sessions))
	assert.Equal(t, renewed, replayed.View().LastChange(ctl.Sessions))
}

func TestOldestSessionAfterRenewals(t *testing.T) {
	s := storeOfFormat(t, Config{}, RenewalsFormat)
	const sessions = 2 * fewFiles
	for i := range 2 * sessions {
		commit(t, s, overwrite(fmt.Sprint(ctl.Sessions, "/", i%sessions)))
		files := 0
		s.View().Oldest(ctl.Sessions, func(string, int64) bool { files++; return true })
		assert.Equal(t, min(i+1, sessions), files)
	}
}

// The changes and the sessions of a store give its tree, and the copy continues as the store does.
func TestReplayWithSessions(t *testing.T) {
	rng, p := rand.New(rand.NewPCG(1, 2)), newTwins(t, Config{})
	base := storeOfFormat(t, Config{}, RenewalsFormat)
	for range 40 {
		for range rng.IntN(9) {
			p.applyBatch(t, rng)
		}
		v := p.lean.View()
		before := filesButFormat(base.View())
		changes, _, err := v.Changes(base.View().Applied())
		assert.Equal(t, nil, err)
		r, _ := base.Replay(Config{})
		for e := range changes {
			assert.Equal(t, nil, r.Add(&e))
		}
		v.Sessions(func(f *File) bool { return r.SetSession(f) == nil })
		next, err := r.Store(v.Applied(), v.Rev())
		assert.Equal(t, nil, err)
		assert.Equal(t, filesButFormat(v), filesButFormat(next.View()))
		assert.Equal(t, before, filesButFormat(base.View()))

		twins{p.lean, next}.applyBatch(t, rand.New(rand.NewPCG(3, uint64(v.Rev()))))
		twins{p.all, storeAt(t, p.all.View())}.applyBatch(t, rand.New(rand.NewPCG(3, uint64(v.Rev()))))
		assert.Equal(t, filesButFormat(p.all.View()), filesButFormat(next.View()))
		assert.Equal(t, p.lean.Events(2, MaxRev, nil), next.Events(2, MaxRev, nil))
		checkTree(t, next)
		base = next
	}
}

// storeAt returns a store with the files of a view, and no history.
func storeAt(t *testing.T, v View) *Store {
	s, err := Restore(Config{}, v.Applied(), v.Rev(), snapshot(t, v))
	assert.Equal(t, nil, err)
	return s
}

func TestSetSessionRefusesOtherFiles(t *testing.T) {
	s := storeOfFormat(t, Config{}, RenewalsFormat)
	rev := commit(t, s, overwrite(ctl.Sessions+"/s"), overwrite("/a"))
	for _, f := range []File{
		{Path: "/a", Rev: rev}, {Path: ctl.Sessions + "/missing", Rev: rev},
		{Path: ctl.Sessions + "/s"}, {Path: ctl.Sessions + "/s", Rev: rev + 1},
	} {
		r, _ := s.Replay(Config{})
		_ = r.SetSession(&f) // its error is final
		_, err := r.Store(rev, rev)
		assert.T(t, errors.Is(err, ErrBadSnapshot), f, err)
	}
}

// A recovered cluster can have an earlier or a later renewal of a session. The history stays.
func TestSuccessorWithOtherRenewals(t *testing.T) {
	s := storeOfFormat(t, Config{}, RenewalsFormat)
	earlier, later := ctl.Sessions+"/earlier", ctl.Sessions+"/later"
	commit(t, s, overwrite(earlier), overwrite(later))
	commit(t, s, overwrite(earlier))
	commit(t, s, overwrite("/a"))
	format, _ := s.View().File(ctl.Format)
	files := []File{{Path: earlier, Rev: 2, Created: 2, Writes: 1}, {Path: later, Rev: 5, Created: 2, Writes: 2}}

	r, _ := s.Replay(Config{})
	assert.Equal(t, nil, r.Succeed(6, 100, append(files, format)))
	next, err := r.Store(100, 100)
	assert.Equal(t, nil, err)
	assert.Equal(t, changesText(s), changesText(next))
	for _, want := range files {
		got, _ := next.View().File(want.Path)
		assert.T(t, got.equals(&want), got)
	}
}

// With the default limits, an hour of 20 changes a second stays readable and watchable next to
// 10,000 sessions, and to the pulses and reports of seven nodes with journals.
//
// Promise: history-lasts-an-hour
func TestHistoryHoldsAnHourOfAFleet(t *testing.T) {
	testenv.SkipIfRace(t)
	if testing.Short() {
		t.Skip("it applies 18 million renewals")
	}
	const sessions, seconds, changes, reports = 10_000, 3600, 20, 14
	s := storeOfFormat(t, Config{}, Format)
	var renewals [][]byte
	for i := range sessions {
		renewals = append(renewals, set(fmt.Sprintf("%s/%016d", ctl.Sessions, i)))
	}

	var entries []Entry
	var written []int64
	rev := s.Offered()
	add := func(m []byte) { rev++; entries = append(entries, Entry{rev, m}) }
	for second := range seconds {
		for i := range changes {
			m, _ := EncodeSet(fmt.Sprint("/config/", i), fmt.Appendf(nil, "%01000d", second), Clobber)
			add(m)
			written = append(written, rev)
		}
		for i := range reports {
			add(set(ctl.NodeFile(strconv.Itoa(i), ctl.Applied)))
		}
		for _, m := range renewals[second%2*sessions/2:][:sessions/2] { // after a third of the lease of 6 s
			add(m)
		}
		s.Apply(entries, rev, nil)
		entries = entries[:0]
	}

	events, err := watched(s, "/config/**", written[0])
	assert.Equal(t, nil, err)
	assert.Equal(t, written, seqnsOf(events))
	for i, rev := range written {
		v, err := s.At(rev)
		assert.Equal(t, nil, err)
		value, _ := v.Get(fmt.Sprint("/config/", i%changes))
		assert.T(t, string(value) == fmt.Sprintf("%01000d", i/changes), rev)
	}
	t.Logf("%+v", s.Sizes())
}
