package visible

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// watched is a store with the user u, who watches it.
type watched struct {
	t      *testing.T
	st     *store.Store
	users  rights.Users
	secret rights.Secret
	ruled  string // has the rules: u, or a group of u
	who    *rights.Login

	changes *Changes
	pending []store.Event   // those that Next has returned
	parts   [][]store.Event // those that were sent on each connection
	at      position        // after the last of them
	begun   int64           // the first revision of the watch, which all its connections continue
	ended   int             // how many watches have ended with their rules

	meanwhile func()      // is called while a change waits; nil: nothing happens then
	awaited   store.Event // the latest one that waited
}

// position is the next revision for a watch, and how many of its changes the client has.
type position struct {
	rev  int64
	part int
}

const plainSecret = "a secret of twenty characters"

func newWatched(t *testing.T, glob, ruled string) *watched {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	w := &watched{t: t, st: st, ruled: ruled, at: position{rev: 1}}
	w.secret, err = rights.NewSecret("1", plainSecret)
	assert.Equal(t, nil, err)
	w.commit(store.Step{Kind: store.Set, Path: ctl.Format, Rev: store.Clobber, Value: fmt.Append(nil, store.Format)})
	if ruled != "u" {
		w.commit(store.Step{
			Kind:  store.Set,
			Path:  rights.FilePath("u"),
			Value: []byte(w.secret.String() + "\n" + ruled),
		})
	}

	w.setRules("read /**")
	var ok bool
	w.who, ok = w.users.Login("u", []byte(plainSecret))
	assert.T(t, ok)
	w.begin(glob)
	return w
}

func (w *watched) commit(steps ...store.Step) {
	m, err := store.EncodeTxn(steps)
	assert.Equal(w.t, nil, err)
	w.users.Change(rights.ChangedBy(m), func() store.View {
		rev := w.st.View().Applied() + 1
		assert.Equal(w.t, []error{nil}, w.st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
		return w.st.View()
	})
}

func (w *watched) setRules(rules string) {
	if w.ruled == "u" {
		rules = w.secret.String() + "\n" + rules
	}
	w.commit(store.Step{Kind: store.Set, Path: rights.FilePath(w.ruled), Rev: store.Clobber, Value: []byte(rules)})
}

// begin checks the changes of the previous watch, and begins another one from now on, if the user may.
func (w *watched) begin(glob string) {
	w.check(glob, w.at.rev-1)
	if !w.who.User().MaySearch(compile(w.t, glob)) {
		w.setRules("read /**")
	}
	w.begun = w.st.View().Applied() + 1
	w.at, w.parts = position{rev: w.begun}, nil
	w.connect(glob)
}

// check compares the changes that the watch has sent with the log. It has to have all up to revision last.
func (w *watched) check(glob string, last int64) {
	if w.begun == 0 {
		return
	}
	if err := rightstest.CheckWatch(w.st, w.ruled, glob, w.begun, last, w.parts...); err != nil {
		w.t.Fatalf("glob %s: %v", glob, err)
	}
}

// hasEnded reports whether err ends the watch, and then begins another one.
func (w *watched) hasEnded(err error) bool {
	if err == nil {
		return false
	}
	assert.T(w.t, err == rights.ErrChanged || err == rights.ErrDenied, err)
	w.ended++
	w.begin(w.changes.glob.String())
	return true
}

// connect continues the watch after the changes that the client has, as package web does.
func (w *watched) connect(glob string) {
	g := compile(w.t, glob).AndBelow()
	watch, err := w.st.Watch(g, w.at.rev)
	assert.Equal(w.t, nil, err)
	w.t.Cleanup(watch.Close)
	w.changes, w.pending, w.parts = NewChanges(watch, g, w.who), nil, append(w.parts, nil)
	w.changes.SkipReceived(w.at.rev, w.at.part)
	w.hasEnded(w.changes.EndWithRights(w.st, w.at.rev))
}

// prepare calls Send for the pending changes.
func (w *watched) prepare() {
	var err error
	w.pending, err = w.changes.Send(w.pending, func(first *store.Event) error {
		w.awaited = *first
		if w.meanwhile != nil {
			w.meanwhile()
		}
		return nil
	})
	w.hasEnded(err)
}

// send sends the next change, if there is one.
func (w *watched) send(r *rand.Rand) bool {
	w.prepare()
	for tries := 0; len(w.pending) == 0; tries++ {
		if tries == 100 {
			return false
		}
		events, err := w.changes.Next(nil, 1+r.IntN(5))
		if w.hasEnded(err) {
			return false
		}
		if len(events) > 0 {
			w.pending = events
			w.prepare()
		}
	}

	part, ev := &w.parts[len(w.parts)-1], w.pending[0]
	if w.awaited.Seqn != ev.Seqn || w.awaited.Path != ev.Path {
		w.t.Fatalf("it has waited for %v, and sends %v", w.awaited, ev)
	}
	*part, w.pending = append(*part, ev), w.pending[1:]
	w.at = position{rev: ev.Seqn + 1}
	if ev.More {
		w.at = position{ev.Seqn, w.changes.Part()}
	}
	return true
}

// TestWatchWhileRulesChange changes the rules, and breaks connections, between any two changes that
// a watch sends. A watch has each change that its user may read, or it ends.
func TestWatchWhileRulesChange(t *testing.T) {
	sent, ended := 0, 0
	modeltest.Run(t, 200, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 7))
		glob := []string{"/**", "/d1/**", "/*/f1", "/d1", "/d2/f1"}[r.IntN(5)]
		w := newWatched(t, glob, []string{"u", "@g"}[seed%2])
		w.meanwhile = func() {
			if r.IntN(20) == 0 {
				w.setRules(rightstest.RandomRules(r))
			}
		}

		for range 150 {
			switch r.IntN(10) {
			case 0, 1, 2:
				w.commit(rightstest.RandomSteps(r)...)
			case 3:
				if r.IntN(3) == 0 {
					w.setRules(rightstest.RandomRules(r))
				}
			case 4:
				w.connect(glob)
			default:
				if w.send(r) {
					sent++
				}
			}
		}

		w.meanwhile = nil
		for w.send(r) {
		}
		w.check(glob, w.st.View().Applied())
		ended += w.ended
	})
	assert.T(t, sent > 2000 && ended > 200, sent, ended)
}

// A user's creation has hidden nothing, so a new user can watch the past. A user that was removed and added
// again may have missed a change.
func TestWatchFromBeforeItsUser(t *testing.T) {
	w := newWatched(t, "/a", "u")
	endsFrom := func(rev int64) error {
		watch, err := w.st.Watch(compile(t, "/a"), rev)
		assert.Equal(t, nil, err)
		defer watch.Close()
		return NewChanges(watch, compile(t, "/a"), w.who).EndWithRights(w.st, rev)
	}
	assert.Equal(t, nil, endsFrom(1))

	w.commit(store.Step{Kind: store.Del, Path: rights.FilePath("u"), Rev: store.Clobber})
	w.setRules("read /**")
	w.who, _ = w.users.Login("u", []byte(plainSecret))
	assert.Equal(t, rights.ErrChanged, endsFrom(w.begun))
}

// A watch returns a very large revision in parts. Some changes of it are hidden, among them the
// last ones.
func TestWatchOfLargeRevision(t *testing.T) {
	testenv.SkipIfRace(t)
	seeds := uint64(12)
	if testing.Short() {
		seeds = 4
	}
	modeltest.Run(t, seeds, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 8))
		w := newWatched(t, "/d/**", "u")
		const files = 9000
		for i := 0; i < files; i += 100 {
			var steps []store.Step
			for k := range 100 {
				steps = append(steps, store.Step{
					Kind: store.Set,
					Path: fmt.Sprintf("/d/%04d", i+k),
					Rev:  store.Missing,
				})
			}
			w.commit(steps...)
		}

		rules := []string{"read /d/**", "read /d/**\nnone /d/5*", "read /d/*7", "read /d/0*", "read /d/8*\nread /d/*9"}
		own := rules[r.IntN(len(rules))]
		w.setRules(own)
		w.begin("/d/**")
		w.commit(store.Step{Kind: store.DelRange, Path: "/d", Rev: store.Clobber})
		for w.send(r) {
			switch r.IntN(2000) {
			case 0:
				w.setRules(own + "\nwrite /other/" + fmt.Sprint(r.Int()))
			case 1:
				w.connect("/d/**")
			}
		}
		assert.Equal(t, 0, w.ended)
		w.check("/d/**", w.st.View().Applied())
	})
}
