package past

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// LogPart is a journal's answer to a LogQuery. It has whole revisions.
type LogPart struct {
	Changes []proto.LogEntry `json:"changes"` // the newest first
	Gaps    []LogGap         `json:"gaps"`
	After   int64            `json:"after"`  // the search has ended above this revision
	Begins  time.Time        `json:"begins"` // the time of the oldest change that was read
	More    bool             `json:"more"`   // the journal has older revisions
}

// LogGap is a range of revisions that a journal lacks.
type LogGap struct {
	After int64 `json:"after"`
	UpTo  int64 `json:"up_to"`
}

// LogBytes limits the sum of EntryBytes in a page, so that it fits into a frame.
const LogBytes = 3 << 20

// maxMissing limits the gaps that a page names.
const maxMissing = 100

// EntryBytes returns an upper bound for the size of an entry in JSON, where a byte can take six.
func EntryBytes(e proto.LogEntry) int { return 128 + 6*(len(e.Path)+len(e.By)) }

// Log returns the newest changes that a query selects, of the files that a user may read now.
// Changes that a recovery has dropped are left out. Errors: those of store.CompileGlob,
// rights.ErrDenied, ErrBusy.
func (r *Reader) Log(ctx context.Context, q LogQuery, who *rights.User) (*proto.LogPage, error) {
	g, err := store.CompileGlob(q.Path)
	if err != nil {
		return nil, err
	}
	if !who.MaySearch(g) {
		return nil, rights.ErrDenied
	}

	v := r.store.View()
	s := &logSearch{LogQuery: q, who: who, view: v, after: min(cmp.Or(q.To, store.MaxRev), v.Applied())}
	err = s.searchHistory(ctx)
	first, begins := firstRev(v), HistoryBegins(v)

	// The changes that are at hand do not wait for the disk. A page never ends without a visible
	// change, because its end would show where hidden ones are.
	more := r.journal != nil
	for err == nil && more && s.wantsOlder() && len(s.page.Changes) == 0 {
		var part *LogPart
		part, err = s.searchJournal(ctx, r)
		more = err == nil && part.More
		if err == nil && part.After < first {
			first, begins = part.After, part.Begins
		}
	}

	switch {
	case errors.Is(err, store.ErrTooLate):
		s.page.Missing = append(s.page.Missing, err.Error())
	case err != nil:
		return nil, err
	case s.page.More || !s.wantsOlder():
	case more:
		s.page.More = true
	default:
		s.page.First, s.page.Begins = first+1, begins
	}
	return &s.page, nil
}

// logSearch fills a page.
type logSearch struct {
	LogQuery
	who   *rights.User
	view  store.View
	after int64 // the revisions above this one were searched
	page  proto.LogPage
	bytes int
}

func (s *logSearch) wantsOlder() bool { return s.after >= max(s.From, 1) }

// addEntry adds a change, unless it is hidden, an earlier page had it, or this one is full.
func (s *logSearch) addEntry(e proto.LogEntry) {
	switch {
	case !s.who.Lists(e.Path):
	case e.Rev == s.To && s.Skip > 0:
		s.Skip--
	case s.bytes >= LogBytes:
		s.page.More = true
	default:
		s.page.Changes, s.bytes = append(s.page.Changes, e), s.bytes+EntryBytes(e)
	}
}

func (s *logSearch) searchHistory(ctx context.Context) error {
	selects, err := s.Selector()
	if err != nil {
		return err
	}
	var pace *rights.Pace
	if !s.who.ListsAll("/") {
		pace = s.who.Pace()
	}

	for first := firstRev(s.view); s.after > first && s.wantsOlder() && !s.page.More && ctx.Err() == nil; {
		if pace != nil && !pace.Begin(ctx) {
			break
		}
		began := time.Now()
		log := s.view.Log(allFiles, store.Glob{}, s.after+1, scanBatch, scanBatch)
		for _, ev := range log.Events {
			e, ok := selects(ev, time.Time{})
			if ok {
				s.addEntry(e)
			}
		}
		s.after = max(log.Next-1, first)
		if pace != nil {
			pace.Owe(len(log.Events), min(time.Since(began), rights.SearchPartTime))
		}
	}
	return ctx.Err()
}

// searchJournal searches the next part of the journal.
func (s *logSearch) searchJournal(ctx context.Context, r *Reader) (part *LogPart, err error) {
	q := s.LogQuery
	q.To = s.after
	err = r.askJournal(ctx, fmt.Sprint("revision ", q.To), func(ctx context.Context) (err error) {
		part, err = r.journal.Log(ctx, q)
		return err
	})
	if err != nil {
		return nil, err
	}

	lost := lineage.LostIn(s.view)
	for _, e := range part.Changes {
		if !lost.Has(e.Rev) {
			s.addEntry(e)
		}
	}
	for _, gap := range part.Gaps {
		if lost.LastKept(gap.UpTo) > gap.After && len(s.page.Missing) < maxMissing {
			s.page.Missing = append(s.page.Missing,
				fmt.Sprintf("the journal of the node lacks the changes after revision %d, up to %d", gap.After, gap.UpTo))
		}
	}
	s.after = min(s.after, part.After)
	return part, nil
}
