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
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxScan is how many changes are examined for one answer, whether they match or not: some 10 ms of
// work.
const maxScan = 50_000

// maxBatchOfLog is how many changes of one revision are converted together. A move has fewer, also with its links.
const maxBatchOfLog = 4 * store.MaxSteps

// changed is a part of the log, as JSON.
type changed = logPart[[]file]

// logPart is a part of the log whose changes are in a list of the type L.
type logPart[L any] struct {
	Rev     int64 `json:"rev"`            // the revision that this node had applied
	Changes L     `json:"changes"`        // newest first
	Next    int64 `json:"next,omitempty"` // changes below this revision were not examined; 0 if none is left
	Skip    int   `json:"skip,omitempty"` // how many changes of revision Next-1 the client has received
	Floor   int64 `json:"floor"`          // the lowest revision whose changes are kept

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
		if err := rq.awaitTurn(past.ReadBytes + search.candidates()*changeBytes); err != nil {
			return err
		}
		step := past.LogStep{Changes: search.candidates(), Splits: splits, Time: past.LogPause, Keeps: keeps}
		return rq.serveJournal(wanted, before, step, search)
	}

	part := store.LogSearch{
		Glob: glob.AndBelow(), But: except, Before: before, Skip: skip, // the path may have been a directory earlier
		Limit: search.candidates(), Look: maxScan, Splits: splits,
	}
	trim := api.TrimLog
	if ofClients {
		part.Keeps, trim = ctl.IsClientsFile, trimClientsLog
	}
	v, log, err := rq.searchHistory(q, glob, part, max(limit*changeBytes+part.Limit*eventBytes, workBytes))
	if err != nil {
		return err
	}
	now := rq.cfg.Store.View()
	log = trim(now, part.Glob, except, log)
	if log.Skip > 0 && log.Next <= log.First { // the rest of the revision is trimmed too
		log.Next, log.Skip = 0, 0
	}
	log.Events, log.Next = selectByText(search, log.Events, log.Next, func(ev store.Event) store.Event { return ev }, v.ReasonOf)

	answer := logPart[lazyList[file]]{Rev: v.Applied(), Next: log.Next, Skip: log.Skip, Floor: log.First}
	hasLeft := false
	answer.Changes = describeChanges(v, now, log.Events, func() bool { hasLeft = rq.hasLeft(); return hasLeft })
	if log.Next == 0 && hasChangesBefore(now, log.First) {
		answer.Older = "nodes"
		if rq.cfg.Past.HasJournal() {
			answer.Older = "journal"
		}
	}
	encoded := encodePieces(answer)
	if hasLeft {
		return errSearchEnded
	}
	return rq.send(encoded)
}

// searchHistory waits for a turn, and returns a part of the history with the view that it comes from. s.Before is 0
// for the newest changes. bytes is the memory for s.Limit changes. If the part has to include the rest of a large
// revision, searchHistory starts again with a turn for that memory too.
func (rq *request) searchHistory(q *query, g store.Glob, s store.LogSearch, bytes int) (visible.View, store.Log, error) {
	for rest := 0; ; {
		present, cut := g, s
		v, err := rq.viewOfGlob(q, &present, func(visible.View) int { return bytes + rest*eventBytes })
		if err != nil {
			return v, store.Log{}, err
		}
		cut.Before, cut.Splits = cmp.Or(s.Before, v.Applied()+1), true
		log := v.SearchLog(cut)
		if s.Splits || log.Skip == 0 {
			return v, log, nil
		}

		size := 0
		for range rq.cfg.Store.View().ChangesAt(log.Next - 1) {
			size++
		}
		if size <= max(rest, s.Limit) {
			cut.Before, cut.Skip, cut.Limit, cut.Splits = log.Next, log.Skip, 1, false
			older := v.SearchLog(cut)
			older.Events = slices.Concat(log.Events, older.Events)
			return v, older, nil
		}
		rest = size
	}
}

// describeChanges returns the changes of an answer, in batches. A batch has one revision, or a part of one that is
// too large for a move. The list ends early once ended returns true.
func describeChanges(v visible.View, now store.View, events []store.Event, ended func() bool) lazyList[file] {
	return func(yield func(*file) bool) {
		var batch []file
		for rest, sinceCheck := events, 0; len(rest) > 0; rest = rest[len(batch):] {
			if sinceCheck += len(batch); sinceCheck >= maxChanges {
				if sinceCheck = 0; ended() {
					return
				}
			}
			for batch = batch[:0]; len(batch) < min(len(rest), maxBatchOfLog) && rest[len(batch)].Seqn == rest[0].Seqn; {
				ev := rest[len(batch)]
				f := newChange(ev)
				f.addTime(now)
				f.addCommand(ev)
				f.OfSession = isChangeOfSession(now, ev)
				batch = append(batch, f)
			}
			addReasons(batch, func(i int) string { return v.ReasonOf(rest[i]) })
			addMoves(batch, rest)
			for i := range batch {
				if !yield(&batch[i]) {
					return
				}
			}
		}
	}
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

// move has the source and the target of "doozer mv", or of its undo.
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
		if verb := changes[first].Verb; verb == undo.Move.String() || verb == undo.Undo.String() {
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
