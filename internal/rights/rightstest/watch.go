package rightstest

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// CheckWatch compares the changes that a watch has sent to a user with the log of the store, which has
// the changes of the user's rules, too. The watch must have caught up. parts are the changes that each
// of its connections has received.
//
// The user must have received each change that the rules have allowed from then on, and none that they
// have never allowed since. No change may come twice, and the flag More has to be right for every change
// but the last on each connection.
func CheckWatch(st *store.Store, user, glob string, parts ...[]store.Event) error {
	sent := make(map[change]bool)
	last := store.Event{}
	for _, events := range parts {
		for i, ev := range events {
			switch {
			case i > 0 && last.More && ev.Seqn != last.Seqn:
				return fmt.Errorf("after the first changes of revision %d came %s of revision %d",
					last.Seqn, ev.Path, ev.Seqn)
			case last.Seqn > ev.Seqn || last.Seqn == ev.Seqn && !last.More:
				return fmt.Errorf("after revision %d came %s of revision %d", last.Seqn, ev.Path, ev.Seqn)
			case sent[change{ev.Seqn, ev.Path}]:
				return fmt.Errorf("%s of revision %d came twice", ev.Path, ev.Seqn)
			}
			sent[change{ev.Seqn, ev.Path}] = true
			last = ev
		}
	}
	return checkSent(st.Events(1, st.View().Applied(), nil), rights.FilePath(user), glob, sent)
}

// change identifies the change of a file.
type change struct {
	rev  int64
	path string
}

// checkSent compares the changes that a watch has sent with a log. The argument ruled is the path of the
// file with the user's rules. checkSent empties the map sent.
func checkSent(log []store.Event, ruled, glob string, sent map[change]bool) error {
	rules := slices.DeleteFunc(slices.Clone(log), func(ev store.Event) bool { return ev.Path != ruled })
	for _, ev := range log {
		wasSent := sent[change{ev.Seqn, ev.Path}]
		delete(sent, change{ev.Seqn, ev.Path})
		if !matches(glob, ev.Path) {
			continue
		}

		for len(rules) > 1 && rules[1].Seqn <= ev.Seqn {
			rules = rules[1:] // skip versions of the rules that no longer applied at ev's revision
		}
		agree := func(r store.Event) bool { return Rules(r.Value).MayRead(ev.Path) == wasSent }
		switch {
		case slices.ContainsFunc(rules, agree):
		case wasSent:
			return fmt.Errorf("%s of revision %d was sent, and was hidden", ev.Path, ev.Seqn)
		default:
			return fmt.Errorf("%s of revision %d was not sent", ev.Path, ev.Seqn)
		}
	}

	if len(sent) > 0 {
		return fmt.Errorf("no such changes: %v", sent)
	}
	return nil
}
