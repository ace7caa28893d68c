package rightstest

import (
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// CheckWatch compares the changes that a watch has sent to a user with the log of the store, which has
// the changes of the user's rules, too. parts are the changes that each of its connections has received. A
// glob without wildcards also stands for the paths below it.
//
// From revision first up to revision until, the user must have received exactly the changes that the rules
// allow, both at the start of the watch and at until. No change may come twice, and the flag More has to be
// right for every change but the last on each connection.
func CheckWatch(st *store.Store, user, glob string, first, until int64, parts ...[]store.Event) error {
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
	return checkSent(st.Events(1, st.View().Applied(), nil), rights.FilePath(user), glob, first, until, sent)
}

// change identifies the change of a file.
type change struct {
	rev  int64
	path string
}

// checkSent compares the changes that a watch has sent with a log. The argument ruled is the path of the
// file with the user's rules. checkSent empties the map sent.
func checkSent(log []store.Event, ruled, glob string, first, until int64, sent map[change]bool) error {
	var atStart, atEnd Rules
	for _, ev := range log {
		if ev.Path == ruled && ev.Seqn < first {
			atStart = Rules(ev.Value)
		}
		if ev.Path == ruled && ev.Seqn <= max(until, first-1) {
			atEnd = Rules(ev.Value)
		}
	}

	for _, ev := range log {
		isBelow := !strings.ContainsAny(glob, "*?") && strings.HasPrefix(ev.Path, glob+"/")
		if ev.Seqn < first || !matches(glob, ev.Path) && !isBelow {
			continue
		}
		wasSent := sent[change{ev.Seqn, ev.Path}]
		delete(sent, change{ev.Seqn, ev.Path})
		switch {
		case wasSent && !(atStart.MayRead(ev.Path) && atEnd.MayRead(ev.Path)):
			return fmt.Errorf("%s of revision %d was sent, and was hidden", ev.Path, ev.Seqn)
		case !wasSent && ev.Seqn <= until && (atStart.MayRead(ev.Path) || atEnd.MayRead(ev.Path)):
			return fmt.Errorf("%s of revision %d was not sent", ev.Path, ev.Seqn)
		}
	}

	if len(sent) > 0 {
		return fmt.Errorf("no such changes: %v", sent)
	}
	return nil
}
