package past

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// LogPart is a journal's answer to a LogQuery. It has whole revisions.
type LogPart struct {
	Changes []proto.LogEntry `json:"changes"` // the newest first
	Gaps    []LogGap         `json:"gaps"`
	After   int64            `json:"after"`  // the search has covered the revisions above After
	Begins  time.Time        `json:"begins"` // the time of the oldest change that was read
	More    bool             `json:"more"`   // the journal has older revisions
	// IsFull is true if the search stopped because it had found its maximum number of changes.
	IsFull bool `json:"full"`

	Reasons map[int64]string `json:"reasons,omitempty"` // the users' reasons for Changes, by revision
}

// SetReason notes the reason of a revision, unless it is empty.
func (p *LogPart) SetReason(rev int64, reason string) { setReason(&p.Reasons, rev, reason) }

func setReason(reasons *map[int64]string, rev int64, reason string) {
	if reason == "" {
		return
	}
	if *reasons == nil {
		*reasons = make(map[int64]string)
	}
	(*reasons)[rev] = reason
}

// LogGap is a range of revisions that a journal lacks.
type LogGap struct {
	After int64 `json:"after"`
	UpTo  int64 `json:"up_to"`
}

// LogBytes is the sum of EntryBytes at which a page of Reader.Log is full, so that the page fits into a
// frame. It also limits the result of Reader.GoneInstances.
const LogBytes = 3 << 20

// LogPeakBytes estimates the memory of Reader.Log or Reader.GoneInstances together with the JSON of the result. The
// entries and their encoding each take up to LogBytes, and as much again while their buffers grow.
const LogPeakBytes = 4 * LogBytes

// LogPause is how long a search with LogFilter.Pauses runs. It then returns a page at the end of the
// current journal segment.
const LogPause = time.Second

// maxMissing limits how many gaps in the journal a page reports.
const maxMissing = 100

// EntryBytes returns an upper bound for the size of an entry in JSON, where a byte can take six.
func EntryBytes(e proto.LogEntry) int {
	n := 128 + 6*(len(e.Path)+len(e.By))
	if e.Detail != nil {
		n += 48 + (len(e.Detail.Value)+len(e.Detail.Fields))*4/3
	}
	return n
}

// Log returns the newest changes that a query selects, of the files that a user may read now.
// Changes that a recovery has dropped are left out. Errors: those of store.CompileGlob,
// rights.ErrDenied.
func (r *Reader) Log(ctx context.Context, q LogQuery, who *rights.User) (*proto.LogPage, error) {
	return r.fillPage(ctx, &logSearch{LogQuery: q, who: who, pause: LogPause})
}

// LogStep limits the work and the result of one call of Reader.StepLog.
type LogStep struct {
	Changes int                    // Changes is the page's size. The page exceeds it only to complete its last revision.
	Splits  bool                   // Splits makes the page end at its size even within a revision.
	Time    time.Duration          // Time is how long the search runs before it pauses at the end of a journal segment.
	Keeps   func(path string) bool // Keeps selects the paths whose changes the page includes.
}

// StepLog returns a page of changes like Log, but limits its work by step, for a caller that has to
// answer soon. The page can be empty although older changes match. The revisions below next remain to be
// searched, which includes the page's last revision if step.Splits has cut it. next is 0 if the search is
// complete.
func (r *Reader) StepLog(
	ctx context.Context, q LogQuery, who *rights.User, step LogStep,
) (page *proto.LogPage, next int64, err error) {
	q.Pauses = true
	s := &logSearch{LogQuery: q, who: who, step: &step, pause: step.Time}
	page, err = r.fillPage(ctx, s)
	if err != nil || !page.More {
		return page, 0, err
	}
	if s.isCut {
		return page, page.Changes[len(page.Changes)-1].Rev + 1, nil
	}
	if n := len(page.Changes); n > 0 && (n >= step.Changes || s.isInSegment) {
		return page, page.Changes[n-1].Rev, nil
	}
	return page, s.after + 1, nil
}

// HasJournal reports whether the node has a journal to read.
func (r *Reader) HasJournal() bool { return r.journal != nil }

func (r *Reader) fillPage(ctx context.Context, s *logSearch) (*proto.LogPage, error) {
	g, err := store.CompileGlob(s.Path)
	if err != nil {
		return nil, err
	}
	if !s.who.MaySearch(g) {
		return nil, rights.ErrDenied
	}

	v, began := r.store.View(), time.Now()
	s.view, s.after = v, min(cmp.Or(s.To, store.MaxRev), v.Applied())
	err = s.searchHistory(ctx)
	first, begins := firstRev(v), HistoryBegins(v)

	// Read the journal only while the page is empty, so that changes already found do not wait for the
	// disk. A page ends only at a visible change or at the end of a segment, because any other end would
	// reveal where hidden changes are.
	more := r.journal != nil
	for err == nil && more && s.wantsOlder() && len(s.page.Changes) == 0 {
		var part *LogPart
		part, err = s.searchJournal(ctx, r)
		more = err == nil && part.More
		if err == nil && part.After < first {
			first, begins = part.After, part.Begins
		}
		if s.Pauses && !s.isInSegment && time.Since(began) >= s.pause {
			break
		}
	}

	switch {
	case errors.Is(err, store.ErrTooLate):
		s.page.Missing = append(s.page.Missing, err.Error())
	case err != nil:
		return nil, err
	case s.page.More || !s.wantsOlder():
	case more && s.Pauses && !s.isInSegment:
		s.page.More, s.page.Next, s.page.Begins = true, s.after+1, begins
	case more:
		s.page.More = true
	default:
		s.page.First, s.page.Begins = first+1, begins
	}
	return &s.page, nil
}

// logSearch is the state of a search that fills one page of changes.
type logSearch struct {
	LogQuery
	who   *rights.User
	view  store.View
	after int64 // the revisions above this one were searched
	page  proto.LogPage
	bytes int

	explained int64 // the latest revision whose reason was looked up

	step *LogStep // the limits of Reader.StepLog; nil for Reader.Log
	// pause is the time after which a search with LogFilter.Pauses returns its page at the end of a
	// journal segment.
	pause       time.Duration
	isInSegment bool // the last read of the journal stopped inside a segment
	isCut       bool // the page has only a part of its last revision
}

// hasRoom reports whether the page takes another change of a revision.
func (s *logSearch) hasRoom(rev int64) bool {
	if s.step == nil {
		return s.bytes < LogBytes
	}
	n := len(s.page.Changes)
	return n < max(s.step.Changes, 1) || !s.step.Splits && s.page.Changes[n-1].Rev == rev
}

func (s *logSearch) wantsOlder() bool { return s.after >= max(s.From, 1) }

// addEntry adds a change, unless it is hidden, an earlier page had it, or this page is full. reasonAt
// returns the reason of a revision.
func (s *logSearch) addEntry(e proto.LogEntry, reasonAt func(rev int64) string) {
	switch {
	case !s.who.Lists(e.Path), s.step != nil && !s.step.Keeps(e.Path):
	case e.Rev == s.To && s.Skip > 0:
		s.Skip--
	case !s.hasRoom(e.Rev):
		s.page.More = true
		s.isCut = s.isCut || s.page.Changes[len(s.page.Changes)-1].Rev == e.Rev
	default:
		s.page.Changes, s.bytes = append(s.page.Changes, e), s.bytes+EntryBytes(e)
		if e.Rev != s.explained && origin.TakesReason(e.Path) {
			s.explained = e.Rev
			s.addReason(e.Rev, reasonAt(e.Rev))
		}
	}
}

func (s *logSearch) addReason(rev int64, reason string) {
	if reason != "" {
		setReason(&s.page.Reasons, rev, reason)
		s.bytes += 32 + 6*len(reason) // A byte can take six in JSON.
	}
}

func (s *logSearch) reasonInHistory(rev int64) string { return origin.ReasonAt(s.view, rev) }

func (s *logSearch) searchHistory(ctx context.Context) error {
	selects, err := s.Selector()
	if err != nil {
		return err
	}
	var pace *rights.Pace
	if !s.who.ListsAll("/") {
		pace = s.who.Pace()
	}

	// A revision with many changes is read in parts of rising size, since each part begins by skipping the
	// earlier ones.
	search := store.LogSearch{Glob: s.prefixGlob(), Limit: scanBatch, Look: scanBatch, Splits: true}
	for first := firstRev(s.view); s.after > first && s.wantsOlder() && !s.page.More && ctx.Err() == nil; {
		if pace != nil && !pace.Begin(ctx) {
			break
		}
		began := time.Now()
		var log store.Log
		isWhole := false
		if search.Before == 0 { // the first part
			log.Events, isWhole = s.view.FewChanges(search.Glob, s.after+1)
		}
		if search.Before = s.after + 1; !isWhole {
			log = s.view.SearchLog(search)
		}
		for i := 0; i < len(log.Events) && !s.page.More; i++ {
			if e, ok := selects(log.Events[i], time.Time{}); ok {
				s.addEntry(e, s.reasonInHistory)
			}
		}
		s.after, search.Skip, search.Limit = max(log.Next-1, first), log.Skip, max(scanBatch, log.Skip)
		if pace != nil {
			pace.Owe(max(len(log.Events), scanBatch), min(time.Since(began), rights.SearchPartTime))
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
			s.addEntry(e, func(rev int64) string { return part.Reasons[rev] })
		}
	}
	for _, gap := range part.Gaps {
		if lost.LastKept(gap.UpTo) <= gap.After {
			continue
		}
		s.page.Lacks = max(s.page.Lacks, gap.UpTo)
		if len(s.page.Missing) < maxMissing {
			s.page.Missing = append(s.page.Missing,
				fmt.Sprintf("the journal of the node lacks the changes after revision %d, up to %d", gap.After, gap.UpTo))
		}
	}
	s.after, s.isInSegment = min(s.after, part.After), part.IsFull
	return part, nil
}
