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

	meanwhile func()      // is called while a change waits; nil: nothing happens then
	awaited   store.Event // the latest one that waited
}

// position is the next revision for a watch, and how many of its changes the client has by which
// rules.
type position struct {
	rev   int64
	part  int
	rules int64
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
	w.connect(glob)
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

// connect continues the watch after the changes that the client has, as package web does.
func (w *watched) connect(glob string) {
	at := w.at
	watch, err := w.st.Watch(compile(w.t, glob), at.rev)
	assert.Equal(w.t, nil, err)
	w.t.Cleanup(watch.Close)
	w.changes, w.pending = NewChanges(watch, compile(w.t, glob), w.who), nil
	if at.part > 0 {
		v, err := w.st.At(max(at.rules, at.rev))
		assert.Equal(w.t, nil, err)
		w.changes.SkipReceived(at.rev, at.part, rights.UserIn(v, "u"))
	}
	w.parts = append(w.parts, nil)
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
	assert.Equal(w.t, nil, err)
}

// send sends the next change, if there is one.
func (w *watched) send(r *rand.Rand) bool {
	w.prepare()
	for tries := 0; len(w.pending) == 0; tries++ {
		if tries == 100 {
			return false
		}
		events, err := w.changes.Next(nil, 1+r.IntN(5))
		if err != nil {
			assert.Equal(w.t, rights.ErrDenied, err)
			w.connect(w.changes.glob.String())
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
		w.at.rev = ev.Seqn
		w.at.part, w.at.rules = w.changes.Part()
	}
	return true
}

// TestWatchWhileRulesChange changes the rules, and breaks connections, between any two changes that
// a watch sends.
func TestWatchWhileRulesChange(t *testing.T) {
	sent := 0
	modeltest.Run(t, 200, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 7))
		glob := []string{"/**", "/d1/**", "/*/f1"}[r.IntN(3)]
		w := newWatched(t, glob, []string{"u", "@g"}[seed%2])
		w.meanwhile = func() {
			if r.IntN(5) == 0 {
				w.setRules(rightstest.RandomRules(r))
			}
		}

		for range 150 {
			switch r.IntN(10) {
			case 0, 1, 2:
				w.commit(rightstest.RandomSteps(r)...)
			case 3:
				w.setRules(rightstest.RandomRules(r))
			case 4:
				w.connect(glob)
			default:
				w.send(r)
			}
		}

		w.meanwhile = nil
		w.setRules("read /**")
		for w.send(r) {
		}

		for _, part := range w.parts {
			sent += len(part)
		}
		if err := rightstest.CheckWatch(w.st, w.ruled, glob, w.parts...); err != nil {
			t.Fatalf("seed %d, glob %s: %v", seed, glob, err)
		}
	})
	assert.T(t, sent > 3000, sent)
}

// The rules show more from the moment between the selection of a change and its turn. The next
// connection continues after it, and the client does not receive it again.
func TestWatchContinuesAfterWiderRules(t *testing.T) {
	w := newWatched(t, "/*", "u")
	w.setRules("read /b\nread /c")
	w.commit(store.Step{Kind: store.Set, Path: "/a"}, store.Step{Kind: store.Set, Path: "/b"},
		store.Step{Kind: store.Set, Path: "/c"})
	w.meanwhile = func() {
		w.meanwhile = nil
		w.setRules("read /**")
	}

	r := rand.New(rand.NewPCG(1, 1))
	assert.T(t, w.send(r))
	w.connect("/*")
	assert.T(t, w.send(r))
	assert.Equal(t, "/b", w.parts[0][0].Path)
	assert.Equal(t, "/c", w.parts[1][0].Path)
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

		w.commit(store.Step{Kind: store.DelRange, Path: "/d", Rev: store.Clobber})
		rules := []string{"read /d/**", "read /d/**\nnone /d/5*", "read /d/*7", "read /d/0*", "read /d/8*\nread /d/*9"}
		w.setRules(rules[r.IntN(len(rules))])
		for w.send(r) {
			switch r.IntN(2000) {
			case 0:
				w.setRules(rules[r.IntN(len(rules))])
			case 1:
				w.connect("/d/**")
			}
		}
		if err := rightstest.CheckWatch(w.st, "u", "/d/**", w.parts...); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	})
}
