package child

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// Answer reads a question, and writes the answer. It gives up when in ends, because the node is
// gone or wants no answer any more.
func Answer(ctx context.Context, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lines := bufio.NewReader(in)
	line, err := lines.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("this command is only for doozerd: cannot read its request: %w", err)
	}

	var q question
	if err := json.Unmarshal(line, &q); err != nil {
		return fmt.Errorf("cannot parse the request of doozerd, which may be of another release: %w", err)
	}

	go func() {
		_, _ = io.Copy(io.Discard, lines)
		cancel()
	}()

	if netenv.IsReal(ctx) { // In simulations, this code shares its process with the node.
		yieldToOthers()
	}
	r := &reading{question: q, disk: journal.DiskOf(ctx), progress: signProgress(ctx, out)}
	t, err := r.repeatWhilePruned()
	var lacks *past.JournalError
	a := answer{Rev: r.found, Last: r.last, Log: r.logged}
	switch {
	case errors.As(err, &lacks):
		a = answer{Begins: lacks.Begins, Lacks: lacks.Why}
	case errors.Is(err, journal.ErrTooLarge):
		a = answer{Large: true}
	case err != nil:
		return err
	}

	if err := json.NewEncoder(out).Encode(a); err != nil || t == nil {
		return err
	}
	return journal.WriteSnapshot(out, t.Head, t.Match(store.MustCompileGlob("/**")))
}

// signEvery is how often the child writes a space to its output, to show the node that the search
// continues.
const signEvery = time.Second

// signProgress returns a callback that writes a space to out at most every signEvery, which shows the
// node that the search continues. The callback fails once ctx has ended.
func signProgress(ctx context.Context, out io.Writer) journal.Progress {
	signed := time.Now()
	return func(int64) error {
		if time.Since(signed) < signEvery {
			return ctx.Err()
		}
		signed = time.Now()
		_, err := io.WriteString(out, " ")
		if buffer, ok := out.(*bufio.Writer); ok { // doozer-backup buffers its standard output.
			err = buffer.Flush()
		}
		return cmp.Or(ctx.Err(), err)
	}
}

// reading is the state of one search of the journal, which answers a node's question.
type reading struct {
	question
	disk     journal.Disk
	progress journal.Progress
	archive  *journal.Archive
	found    int64
	last     string // the path at which the returned part of the files ends
	logged   *past.LogPart
}

// repeatWhilePruned opens the journal, and reads the answer to the node's question. It starts again if
// the writer has pruned needed files meanwhile.
func (r *reading) repeatWhilePruned() (t *journal.Tree, err error) {
	for first := int64(-1); ; {
		if r.archive, err = r.disk.Read(r.Dir); errors.Is(err, journal.ErrNotJournal) {
			return nil, &past.JournalError{Why: "the journal is empty"}
		}
		if err != nil {
			return nil, err
		}
		if len(r.archive.Snapshots) == 0 {
			return nil, &past.JournalError{Why: "the journal has not begun"}
		}
		if t, err = r.read(); !errors.Is(err, journal.ErrMissing) {
			return t, err
		}
		if now := r.archive.Snapshots[0].Rev; now != first {
			first = now
			continue
		}
		return nil, &past.JournalError{Why: "the journal lacks changes of that time"}
	}
}

// read searches the journal for the answer to the node's question. It returns a tree if the question
// asks for files. Otherwise it stores the result in r.logged or r.found.
func (r *reading) read() (t *journal.Tree, err error) {
	if r.Log != nil {
		r.logged, err = r.searchLog()
		return nil, err
	}
	if r.Change {
		r.found, err = r.findLastChange()
		return nil, err
	}

	begins, err := r.archive.Snapshots[0].Head()
	if err != nil {
		return nil, err
	}
	early := &past.JournalError{Begins: time.Unix(0, begins.ChangeTime())}
	if !r.Time.IsZero() {
		r.found, err = r.findRev(begins.Rev, early)
		return nil, err
	}
	if r.Rev < begins.Rev {
		return nil, early
	}
	return r.selectFiles()
}

// selectFiles returns the files that the node has asked for. If they are only a part, it sets r.last to
// the path at which that part ends.
func (r *reading) selectFiles() (*journal.Tree, error) {
	if !r.Parts {
		return nil, &past.JournalError{Why: (&supported.TooOldError{Addr: "the node"}).Error()}
	}
	s, last, err := past.Wanted{Area: past.AreaOf(r.Area), After: r.AfterPath, Most: r.Most}.Selection()
	if err != nil {
		return nil, err
	}
	t, err := r.archive.SelectAt(r.Rev, s, r.progress)
	r.last = *last
	return t, err
}

// findRev returns the latest revision at the question's time. If that revision is below first, it fails
// with the error in the argument early. It also fails unless the journal or the node has the next
// change, since a missing change could have happened before that time.
func (r *reading) findRev(first int64, early error) (int64, error) {
	begun := *r.archive
	begun.Segments = slices.DeleteFunc(slices.Clone(begun.Segments), func(s journal.Segment) bool {
		return s.BeginsAfter(r.Time) // Skip later segments, which can hold gigabytes.
	})

	rev, err := begun.RevAt(r.Time, r.progress)
	if errors.Is(err, journal.ErrTooEarly) || err == nil && rev < first {
		return 0, early
	}
	if err != nil || rev >= r.Kept {
		return rev, err
	}

	for _, err := range r.archive.Records(rev+1, math.MaxInt64) {
		switch {
		case err == nil:
			return rev, nil
		case !errors.As(err, new(*journal.Damage)):
			return 0, &past.JournalError{Why: "the journal lacks changes of that time"}
		}
	}
	return 0, &past.JournalError{Why: "the journal ends before that time"}
}

// findLastChange returns the revision of the latest change that the question is about, or 0. It
// reads one segment after the other, the newest first: a day can have gigabytes.
func (r *reading) findLastChange() (found int64, err error) {
	area := past.AreaOf(r.Area)
	inArea := func(c *journal.Change) bool { return area.Contains(past.AreaOf(c.Path)) }
	upTo, isUntouched := r.Rev, r.findUntouched(r.Area, false)
	for _, s := range slices.Backward(r.archive.Segments) {
		after := max(s.After, r.After)
		if after >= upTo || isUntouched(after, upTo) {
			upTo = min(upTo, after)
			continue
		}

		for rec, err := range r.archive.BorrowRecords(after+1, upTo) {
			if err := r.progress(0); err != nil {
				return 0, err
			}
			switch {
			case err == nil && slices.ContainsFunc(rec.Changes, inArea):
				found = rec.Rev
			case err == nil, errors.As(err, new(*journal.Gap)), errors.As(err, new(*journal.Damage)):
			default:
				return 0, err
			}
		}
		if found > 0 {
			return found, nil
		}
		upTo = after
	}
	return 0, nil
}
