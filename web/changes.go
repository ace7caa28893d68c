package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxScan is how many changes are examined for one answer, whether they match or not: some 10 ms of
// work.
const maxScan = 50_000

// changed is a part of the log, as JSON.
type changed struct {
	Rev     int64  `json:"rev"`            // the revision that this node had applied
	Changes []file `json:"changes"`        // newest first
	Next    int64  `json:"next,omitempty"` // changes below this revision were not examined; 0 if none is left
	Skip    int    `json:"skip,omitempty"` // how many changes of revision Next-1 the client has received
	Floor   int64  `json:"floor"`          // the lowest revision whose changes are kept

	// Older is set in the last part of the log, and says where changes before Floor may be found: in the
	// "journal", or at other "nodes". It is empty if the cluster had no earlier changes.
	Older string `json:"older,omitempty"`
	// Begins is the time of revision Floor. It is set in the last part of a log that was read from the
	// journal.
	Begins  time.Time `json:"begins,omitzero"`
	Missing []string  `json:"missing,omitempty"` // describes, for people, the changes that the node could not search
}

// serveChanges serves the log of changes, newest first. An answer has whole revisions, unless the URL
// parameter "skip" shows that the client can continue within one.
func (rq *request) serveChanges() error {
	q := rq.parseQuery("glob", "except", "before", "skip", "local", "limit", "clients", "journal", "text")
	glob, except, before, limit := q.glob(), q.except(), q.number("before"), q.limit(maxChanges)
	ofClients, skip, splits := q.flag("clients"), int(q.number("skip")), q.values.Has("skip")
	if skip > 0 && before == 0 {
		q.fail("the parameter skip needs the parameter before, unless it is 0")
	}
	search := newTextSearch(q, limit)
	if q.flag("journal") {
		glob = glob.AndBelow()
		wanted := past.LogQuery{Path: glob.String(), LogFilter: proto.LogFilter{Clients: ofClients, Skip: skip}}
		keeps := func(path string) bool { return glob.Match(path) && !except.Match(path) }
		local := q.flag("local")
		if q.err != nil {
			return q.err
		}
		if err := rq.syncUnless(local); err != nil {
			return err
		}
		step := past.LogStep{Changes: search.candidates(), Splits: splits, Time: past.LogPause, Keeps: keeps}
		return rq.serveJournal(wanted, before, step, search)
	}
	present := glob
	v, err := rq.viewOfGlob(q, &present)
	if err != nil {
		return err
	}

	glob = glob.AndBelow() // the path may have been a directory earlier
	part := store.LogSearch{
		Glob: glob, But: except, Before: cmp.Or(before, v.Applied()+1), Skip: skip,
		Limit: search.candidates(), Look: maxScan, Splits: splits,
	}
	now, trim := rq.cfg.Store.View(), api.TrimLog
	if ofClients {
		part.Keeps, trim = ctl.IsClientsFile, trimClientsLog
	}
	log := trim(now, glob, except, v.SearchLog(part))
	if log.Skip > 0 && log.Next <= log.First { // the rest of the revision is trimmed too
		log.Next, log.Skip = 0, 0
	}
	log.Events, log.Next = selectByText(search, log.Events, log.Next, func(ev store.Event) store.Event { return ev }, v.ReasonOf)

	answer := changed{Rev: v.Applied(), Next: log.Next, Skip: log.Skip, Floor: log.First}
	answer.Changes = make([]file, len(log.Events))
	for i, ev := range log.Events {
		if i > 0 && i%maxChanges == 0 && rq.hasLeft() {
			return errSearchEnded
		}
		answer.Changes[i] = newChange(ev)
		answer.Changes[i].addTime(now)
		answer.Changes[i].addCommand(ev)
		answer.Changes[i].OfSession = isChangeOfSession(now, ev)
	}
	addReasons(answer.Changes, func(i int) string { return v.ReasonOf(log.Events[i]) })
	addMoves(answer.Changes, log.Events)
	if log.Next == 0 && hasChangesBefore(now, log.First) {
		answer.Older = "nodes"
		if rq.cfg.Past.HasJournal() {
			answer.Older = "journal"
		}
	}
	return rq.send(answer)
}

func hasChangesBefore(now store.View, first int64) bool {
	_, named := now.Get(ctl.Name)
	_, restored := now.Get(ctl.Restored)
	return ctl.HasChangesBefore(first, named, restored)
}

// serveJournal serves the next part of the log that "doozer log" gets from this node.
func (rq *request) serveJournal(q past.LogQuery, before int64, step past.LogStep, search textSearch) error {
	now, user := rq.cfg.Store.View(), rq.who.User()
	answer := changed{Rev: now.Applied(), Changes: []file{}, Floor: 1}
	if before == 1 {
		return rq.send(answer)
	}

	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	q.To, q.Detail = max(before-1, 0), previewLen+utf8.UTFMax
	page, next, err := rq.cfg.Past.StepLog(ctx, q, user, step)
	if err == nil && len(page.Changes) > 0 {
		err = rq.durable.AwaitRev(rq.ctx, page.Changes[0].Rev, q.Path, time.Now())
	}
	if err == nil && rq.who.User() != user {
		err = otherError(http.StatusConflict, "your permissions have changed meanwhile: try again")
	}
	if err == nil {
		// Take the permit only after the journal was read, so that a slow disk delays no other list.
		err = rq.acquireList()
	}
	if err != nil {
		return err
	}

	if slices.ContainsFunc(page.Changes, func(e proto.LogEntry) bool { return e.Detail == nil }) {
		return otherError(http.StatusServiceUnavailable, "doozer-backup is older than the node: upgrade it")
	}
	page.Changes, next = selectByText(search, page.Changes, next, eventOf, func(ev store.Event) string { return page.Reasons[ev.Seqn] })

	answer.Next, answer.Missing = next, page.Missing
	if next == 0 {
		answer.Floor, answer.Begins = max(page.First, 1), page.Begins
		if hasChangesBefore(now, page.First) {
			answer.Older = "nodes"
		}
	}
	if next == before {
		answer.Skip = q.Skip
	}
	events := make([]store.Event, len(page.Changes))
	for i, e := range page.Changes {
		events[i] = eventOf(e)
		f := newChange(events[i])
		f.Len = e.Len
		f.addCommand(events[i])
		f.OfSession = isChangeOfSession(now, events[i])
		if f.Time == nil && !e.Time.IsZero() {
			f.Time = &e.Time
		}
		if e.Rev == next-1 {
			answer.Skip++
		}
		answer.Changes = append(answer.Changes, f)
	}
	addReasons(answer.Changes, func(i int) string { return page.Reasons[page.Changes[i].Rev] })
	addMoves(answer.Changes, events)
	return rq.send(answer)
}

// eventOf returns a change from the journal, which must have its Detail.
func eventOf(e proto.LogEntry) store.Event {
	return store.Event{
		Seqn: e.Rev, Rev: e.Rev, Path: e.Path, Del: e.Op == "del", Value: e.Detail.Value, Fields: e.Detail.Fields,
	}
}

// move has the source and the target of "doozer mv".
type move struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// addMoves records the paths of each move in the first change of its revisions. events has the same changes.
func addMoves(changes []file, events []store.Event) {
	for first := 0; first < len(changes); {
		end := first + 1
		for end < len(changes) && changes[end].Rev == changes[first].Rev {
			end++
		}
		if changes[first].Verb == undo.Move.String() {
			txn := make([]undo.Event, 0, end-first)
			for _, ev := range events[first:end] {
				txn = append(txn, undo.Event{Path: ev.Path, Rev: ev.Seqn, Fields: ev.Fields, Del: ev.Del})
			}
			if from, to, ok := undo.RootsOfMove(txn); ok {
				changes[first].Move = &move{from, to}
			}
		}
		first = end
	}
}

// addReasons gives changes their reasons. It calls reasonOf with one index for each revision.
func addReasons(changes []file, reasonOf func(i int) string) {
	rev, reason := int64(0), ""
	for i := range changes {
		if c := &changes[i]; origin.TakesReason(c.Path) {
			if c.Rev != rev {
				rev, reason = c.Rev, reasonOf(i)
			}
			c.Reason = reason
		}
	}
}

// command is an import or an undo that takes several revisions. Its changes have the same author
// and the same Begun.
type command struct {
	Kind  string `json:"kind"`  // import or undo
	Begun int64  `json:"begun"` // the revision before its first write
}

// addCommand records in f which command made a change. It knows the commands that leave an undo.Mark in
// their changes, and drain and undrain.
func (f *file) addCommand(ev store.Event) {
	m := undo.MarkIn(ev.Fields, ev.Seqn)
	if m.Kind == 0 {
		f.Verb = services.DrainVerbOf(ev.Path, ev.Del, ev.Fields)
		return
	}
	if f.Verb = m.Kind.String(); m.Begun == 0 {
		return
	}
	f.Command, f.CommandKey = &command{"import", m.Begun}, undo.Command{Mark: m, Author: f.By}.Key()
	if m.Kind == undo.Undo {
		f.Command.Kind = "undo"
	}
}

// isChangeOfSession reports whether a change has written or deleted a file of a session, which no undo
// reverts. For a change that is older than the history, it returns true only if the file's link to the
// session still exists unchanged.
func isChangeOfSession(now store.View, ev store.Event) bool {
	linkedBefore := ev.Seqn + 1
	// The file's entry in ctl.Links, which names its session, was deleted with it. So look one revision
	// earlier.
	if ev.Del {
		linkedBefore = ev.Seqn
	}
	v, isKept := now.Before(linkedBefore)
	if !isKept {
		v = now
	}
	link, rev := v.Get(ctl.Links + ev.Path)
	_, isTTL := ctl.ParseLifetime(string(link))
	return 0 < rev && rev < linkedBefore && !isTTL
}

func newChange(ev store.Event) file {
	f := file{Path: ev.Path, Rev: ev.Seqn, Del: true}
	if !ev.Del {
		f = newFile(ev.Path, ev.Value, ev.Rev)
	}
	f.JSON, f.Lock = origin.ToJSON(ev.Fields), ctl.LockByName(ev.Path)
	return f
}

// trimClientsLog removes from log, which has only the changes of clients, the changes before a recovery
// that a watch could not cross. After a recovery that has lost nothing, it removes only the earlier changes
// of the status files in /ctl.
func trimClientsLog(now store.View, g, except store.Glob, log store.Log) store.Log {
	firstOfStatus := api.TrimLog(now, g, except, store.Log{}).First
	log.Events = slices.DeleteFunc(log.Events, func(ev store.Event) bool {
		return ev.Seqn < firstOfStatus && ctl.IsStatusPath(ev.Path)
	})
	return api.TrimLog(now, g, store.MustCompileGlob(ctl.Dir+"/**"), log)
}
