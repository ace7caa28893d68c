package rightstest

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// CheckWatch compares the changes that a watch has sent to a user with the log of the store, which
// has the changes of the user's rules, too. The watch must have caught up. parts are the changes
// that each of its connections has received.
//
// The user must have received each change that the rules have allowed from then on, and none that
// they have never allowed since. No change may come twice, and More has to be right for each one
// that another one follows on its connection.
func CheckWatch(st *store.Store, user, glob string, parts ...[]store.Event) error {
	log := st.Events(1, st.View().Applied(), nil)
	w := watchModel{glob: glob, log: log, rules: rulesIn(log, rights.FilePath(user)), sent: make(map[string]bool)}
	last := store.Event{}
	for _, events := range parts {
		for i, ev := range events {
			switch {
			case i > 0 && last.More && ev.Seqn != last.Seqn:
				return fmt.Errorf("after the first changes of revision %d came %s of revision %d",
					last.Seqn, ev.Path, ev.Seqn)
			case last.Seqn > ev.Seqn || last.Seqn == ev.Seqn && !last.More:
				return fmt.Errorf("after revision %d came %s of revision %d", last.Seqn, ev.Path, ev.Seqn)
			case w.sent[keyOf(&ev)]:
				return fmt.Errorf("%s of revision %d came twice", ev.Path, ev.Seqn)
			}
			w.sent[keyOf(&ev)] = true
			last = ev
		}
	}
	return w.check()
}

func keyOf(ev *store.Event) string { return fmt.Sprint(ev.Seqn, ev.Path) }

// datedRules are the rules of a user from a revision on.
type datedRules struct {
	rev int64
	compiledRules
}

func rulesIn(log []store.Event, path string) (all []datedRules) {
	for _, ev := range log {
		if ev.Path == path {
			all = append(all, datedRules{ev.Seqn, Rules(ev.Value).compile()})
		}
	}
	return all
}

// watchModel has what a watch should have sent, and what it has sent.
type watchModel struct {
	glob  string
	log   []store.Event
	rules []datedRules
	sent  map[string]bool
}

func (w *watchModel) check() error {
	match, changes := expression(w.glob), make(map[string]bool)
	for _, ev := range w.log {
		changes[keyOf(&ev)] = true
		if !match.MatchString(ev.Path) {
			continue
		}
		first := 0 // the rules at that revision
		for first+1 < len(w.rules) && w.rules[first+1].rev <= ev.Seqn {
			first++
		}
		hidden := func(r datedRules) bool { return !r.mayRead(ev.Path) }
		shown := func(r datedRules) bool { return r.mayRead(ev.Path) }
		switch sent, since := w.sent[keyOf(&ev)], w.rules[first:]; {
		case sent && !slices.ContainsFunc(since, shown):
			return fmt.Errorf("%s of revision %d was sent, and was hidden", ev.Path, ev.Seqn)
		case !sent && !slices.ContainsFunc(since, hidden):
			return fmt.Errorf("%s of revision %d was not sent", ev.Path, ev.Seqn)
		}
	}

	for key := range w.sent {
		if !changes[key] {
			return fmt.Errorf("no such change: %s", key)
		}
	}
	return nil
}
