package sessions

import (
	"container/heap"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// A file can have a TTL instead of a session: its link says how long it lives after it was last written.
// Each member checks such a file several times per TTL, and counts from the check that found a new
// revision. So a plain write renews the file, at no extra cost. served_time.go adds the time from before
// a restart.

// checksPerLife is how often a member checks a file per TTL. Polling therefore delays the deletion by up
// to TTL/checksPerLife, plus the wait for the expirer's next check.
const checksPerLife = 16

// checkInterval is the time between two checks while there are files with a TTL.
// A TTL counts only time with quorum, so the checks must be frequent enough to notice a pause.
const checkInterval = 100 * time.Millisecond

// limitedFile is a file with a TTL. All times are by the clock of an expirer.
type limitedFile struct {
	path     string
	lifetime int64
	rev      int64 // the higher of the file's and its link's revision, at the latest check
	silence        // counts from the check that first saw rev
	next     int64 // the time of the next check
	index    int   // position in fileTable.queue
}

// unknownRev marks a file that has not been checked yet. No real revision has this value.
const unknownRev = -100

// isOver reports whether the file was not written for its TTL plus two extra delays (standby and grace),
// and sets the time of its next check. rev is the file's current revision, and age is a lower bound on
// the age of that revision.
func (f *limitedFile) isOver(now, rev, age, standby, grace int64) bool {
	if rev != f.rev {
		f.rev, f.silence = rev, silence{seen: now}
	}
	left := standby + min(f.timeLeft(now, f.lifetime, grace), f.lifetime+grace-age)
	f.next = now + f.lifetime/checksPerLife
	if left > 0 {
		f.next = now + min(f.lifetime/checksPerLife, left)
	}
	return left <= 0
}

// fileTable holds all files with a TTL, by path and in a queue ordered by their next check.
type fileTable struct {
	files map[string]*limitedFile
	queue expiryQueue
}

func newFileTable() *fileTable { return &fileTable{files: make(map[string]*limitedFile)} }

// add adds a file, or notes that its TTL was written again. The next check is due at once.
func (t *fileTable) add(path string, lifetime, now int64) {
	f := t.files[path]
	if f == nil {
		f = &limitedFile{path: path, next: now}
		t.files[path] = f
		heap.Push(&t.queue, f)
	}
	f.lifetime, f.rev, f.next = lifetime, unknownRev, now
	heap.Fix(&t.queue, f.index)
}

func (t *fileTable) remove(path string) {
	if f := t.files[path]; f != nil {
		delete(t.files, path)
		heap.Remove(&t.queue, f.index)
	}
}

// nextDue returns a file whose check is due, or nil. The caller has to call isOver and then reschedule.
func (t *fileTable) nextDue(now int64) *limitedFile {
	if len(t.queue) == 0 || t.queue[0].next > now {
		return nil
	}
	return t.queue[0]
}

func (t *fileTable) reschedule(f *limitedFile) { heap.Fix(&t.queue, f.index) }

func (t *fileTable) restoreLeases(seen sample, ttls bool) {
	for _, f := range t.queue {
		if store.IsSession(f.path) {
			f.noteOutage(seen.now, f.lifetime)
		} else if ttls {
			// Restart the TTL at most once per write, since nothing promises that a TTL starts over.
			f.noteOutage(seen.now, 0)
		}
	}
}

// expiryQueue is a heap.Interface. The file whose next check is due first is the first element.
type expiryQueue []*limitedFile

func (q expiryQueue) Len() int           { return len(q) }
func (q expiryQueue) Less(i, j int) bool { return q[i].next < q[j].next }
func (q expiryQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

// Push appends a *limitedFile.
func (q *expiryQueue) Push(x any) {
	f := x.(*limitedFile)
	f.index = len(*q)
	*q = append(*q, f)
}

// Pop removes the last element.
func (q *expiryQueue) Pop() any {
	last := len(*q) - 1
	f := (*q)[last]
	(*q)[last] = nil // for the garbage collector
	*q = (*q)[:last]
	return f
}

// limitedFiles is the set of all files with a TTL.
type limitedFiles struct {
	*Keeper
	*fileTable
	served *servedTime
	grace  *grace // applies only to the files of sessions with their own lease
}

// ExpireFiles deletes files whose TTL has expired, until ctx ends.
func (k *Keeper) ExpireFiles(ctx context.Context) {
	g := new(grace)
	e := &expirer{
		Keeper: k,
		all:    limitedFiles{k, newFileTable(), new(servedTime), g},
		grace:  g,
		name:   "files with a TTL",
		glob:   ctl.Links + "/**",
	}
	e.run(ctx)
}

func (s limitedFiles) isEmpty() bool { return len(s.files) == 0 }

func (s limitedFiles) pace() (pause, most time.Duration) { return checkInterval, 5 * checkInterval }

// readAll reads all links. This member counts the age of each file from 0 again.
func (s limitedFiles) readAll(seen sample, links store.Glob) {
	*s.fileTable = *newFileTable()
	seen.v.Walk(links, func(link string, text []byte, _ int64) bool {
		s.noteLink(link, string(text), seen.now)
		return true
	})
}

// noteLink adds a file to the table if its link holds a TTL, and removes it otherwise. text is the
// link's content, or "" if the link was deleted.
func (s limitedFiles) noteLink(link, text string, now int64) {
	path := strings.TrimPrefix(link, ctl.Links)
	if lifetime, ok := ctl.ParseLifetime(text); ok {
		s.add(path, int64(lifetime), now)
		s.served.noteLifetime(s.files[path])
	} else {
		s.remove(path)
	}
}

func (s limitedFiles) applyEvents(events []store.Event, now int64) {
	for _, ev := range events {
		s.noteLink(ev.Path, string(ev.Value), now)
	}
}

// expireBatch looks at up to maxEnding files, and deletes those whose TTL has expired. A file that was
// written meanwhile stays, because it has another revision. It reports whether there may be more.
func (s limitedFiles) expireBatch(ctx context.Context, at membership.Turn, seen sample) (more bool, err error) {
	v, now := seen.v, seen.now
	standby := at.Delay(int64(api.Lease(v)))
	_, plannedRev := v.Stat(ctl.Planned)
	s.served.count(seen)
	var due []deletion
	checks := 0
	for f := s.nextDue(now); f != nil && checks < maxEnding; f = s.nextDue(now) {
		checks++
		_, rev := v.Get(f.path)
		_, linkRev := v.Get(ctl.Links + f.path)
		written := max(rev, linkRev)
		var extra, longer int64
		if store.IsSession(f.path) {
			if f.rev != written && f.rev != unknownRev {
				s.grace.noteRenewal(now, f.seen, f.lifetime)
			}
			extra = s.grace.extraTime(now, f.lifetime)
			if plannedRev > 0 {
				longer = max(int64(ctl.OutageLease)-f.lifetime, 0)
			}
		}
		over := f.isOver(now, written, int64(s.served.ageOf(f, written)), standby+longer, extra)
		s.reschedule(f)
		if over {
			due = append(due, deleteLinked(v, f.path, rev, linkRev))
		}
	}

	results, err := s.deleteAll(ctx, due)
	for _, result := range results {
		if result != nil && !errors.Is(result, store.ErrRevMismatch) {
			err = errors.Join(err, result)
		}
	}
	if checks < maxEnding {
		s.writeCheckpoint(ctx, at, v)
	}
	return checks == maxEnding, err
}
