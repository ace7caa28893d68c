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
	q := rq.parseQuery("glob", "except", "before", "skip", "local", "limit", "clients", "journal")
	glob, except, before, limit := q.glob(), q.except(), q.number("before"), q.limit(maxChanges)
	ofClients, skip, splits := q.flag("clients"), int(q.number("skip")), q.values.Has("skip")
	if skip > 0 && before == 0 {
		q.fail("the parameter skip needs the parameter before, unless it is 0")
	}
	if q.flag("journal") {
		if kindIn(rq.visible(rq.cfg.Store.View()), glob) == store.Dir {
			glob = globBelow(glob)
		}
		wanted := past.LogQuery{Path: glob.String(), LogFilter: proto.LogFilter{Clients: ofClients, Skip: skip}}
		keeps := func(path string) bool { return glob.Match(path) && !except.Match(path) }
		local := q.flag("local")
		if q.err != nil {
			return q.err
		}
		if err := rq.syncUnless(local); err != nil {
			return err
		}
		step := past.LogStep{Changes: limit, Splits: splits, Time: past.LogPause, Keeps: keeps}
		return rq.serveJournal(wanted, before, step)
	}
	v, err := rq.viewOfGlob(q, &glob)
	if err != nil {
		return err
	}

	search := store.LogSearch{
		Glob: glob, But: except, Before: cmp.Or(before, v.Applied()+1), Skip: skip,
		Limit: limit, Look: maxScan, Splits: splits,
	}
	now, trim := rq.cfg.Store.View(), api.TrimLog
	if ofClients {
		search.Keeps, trim = ctl.IsClientsFile, trimClientsLog
	}
	log := trim(now, glob, except, v.SearchLog(search))
	if log.Skip > 0 && log.Next <= log.First { // the rest of the revision is trimmed too
		log.Next, log.Skip = 0, 0
	}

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
func (rq *request) serveJournal(q past.LogQuery, before int64, step past.LogStep) error {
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

	answer.Next, answer.Floor, answer.Missing = next, max(page.First, 1), page.Missing
	if next == 0 {
		answer.Begins = page.Begins
	}
	if next == before {
		answer.Skip = q.Skip
	}
	if hasChangesBefore(now, page.First) {
		answer.Older = "nodes"
	}
	for _, e := range page.Changes {
		if e.Detail == nil {
			return otherError(http.StatusServiceUnavailable, "doozer-backup is older than the node: upgrade it")
		}
		ev := store.Event{
			Seqn: e.Rev, Rev: e.Rev, Path: e.Path, Del: e.Op == "del", Value: e.Detail.Value, Fields: e.Detail.Fields,
		}
		f := newChange(ev)
		f.Len = e.Len
		f.addCommand(ev)
		f.OfSession = isChangeOfSession(now, ev)
		if f.Time == nil && !e.Time.IsZero() {
			f.Time = &e.Time
		}
		if e.Rev == next-1 {
			answer.Skip++
		}
		answer.Changes = append(answer.Changes, f)
	}
	addReasons(answer.Changes, func(i int) string { return page.Reasons[page.Changes[i].Rev] })
	return rq.send(answer)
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
	f.JSON = origin.ToJSON(ev.Fields)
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
