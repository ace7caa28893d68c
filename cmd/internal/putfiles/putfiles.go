// Package putfiles writes many files into a cluster at the same time, one request for each. It retries
// where that is safe, so that the outcome for each file is known whenever possible.
package putfiles

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// File is a file to write.
type File struct {
	Path  string
	Value []byte
	Known int64 // the file's revision in the cluster as far as the caller knows, or 0 if it is missing

	Session  string        // the session that is to own the file, or ""
	Lifetime time.Duration // the TTL, or 0 for none
	Expires  bool          // the existing file has a TTL or a session, as far as the caller knows
}

// EndsLifetime reports whether the write has to remove the existing file's TTL or session, which would
// otherwise stay.
func (f *File) EndsLifetime() bool { return f.Expires && f.Lifetime == 0 && f.Session == "" }

// AppendSteps appends the steps that write the file with its session or TTL. The steps fail if the file
// has changed after revision known.
func (f *File) AppendSteps(steps []store.Step, known int64) []store.Step {
	steps = append(steps, store.Step{Kind: store.Set, Path: f.Path, Rev: known, Value: f.Value})
	link := store.Step{Kind: store.Set, Rev: store.Clobber}
	switch {
	case f.Session != "":
		link.Value = []byte(f.Session)
	case f.Lifetime > 0:
		link.Value = ctl.FormatLifetime(f.Lifetime)
	case f.EndsLifetime():
		link.Kind = store.Del
	default:
		return steps
	}
	link.Path = ctl.Links + f.Path
	return append(steps, link)
}

// Outcome is what happened to a file, as doozer prints it.
type Outcome string

// The outcomes.
const (
	NotTried Outcome = ""
	Written  Outcome = "written"
	Already  Outcome = "already"  // the file exists with the same value
	Conflict Outcome = "conflict" // the file has another value or would not last, and overwriting is off
	Skipped  Outcome = "skipped"  // the file is no longer wanted, as when its session has ended
	Failed   Outcome = "not written"
	Unknown  Outcome = "unknown"
)

// Result is the outcome for one file.
type Result struct {
	Outcome Outcome
	Rev     int64 // the file's new revision, if it was written
	Err     error // the cause, for Conflict, Failed and Unknown
}

const (
	attempts    = 8 // the most attempts to write one file
	pause       = 100 * time.Millisecond
	outstanding = 64              // the most writes in flight
	grace       = 5 * time.Second // the time for writes in flight to finish after an interruption

	// A file counts as one more outstanding write for each placeBytes of its value, so about 4 MiB are in
	// flight. More would only wait at the node, and compete with the traffic between members.
	placeBytes = 64 << 10
)

// Writer writes files through a client.
type Writer struct {
	Client *client.Client
	Force  bool // overwrite files with other values

	// Mark, unless it is zero, labels all writes as one command for undo. Begun is the revision before
	// the first write.
	Mark  undo.Mark
	Begun int64

	// MarksEnd holds back one write until all others are done, to record that the command is complete.
	// Only then can a rerun tell whether it continues an interrupted run.
	MarksEnd bool
}

// PutAll writes files until ctx ends or done returns false, and completes the writes that have begun by
// then. It calls done with each result, one after the other. The remaining files get no result.
func (w Writer) PutAll(ctx context.Context, files []File, done func(i int, r Result) bool) {
	last := -1
	if w.MarksEnd {
		last = len(files) - 1
	}
	// A session's file cannot be the final write, because it is skipped if the session ends.
	for last >= 0 && files[last].Session != "" {
		last--
	}
	order := make([]int, 0, len(files))
	for i := range files {
		if i != last {
			order = append(order, i)
		}
	}
	if w.ForPart(true, false).putEach(ctx, files, order, done) && last >= 0 {
		w.ForPart(len(order) == 0, true).putEach(ctx, files, []int{last}, done)
	}
}

// ForPart returns a copy of w that records, for undo, whether its writes are the command's first and
// last.
func (w Writer) ForPart(isFirst, isLast bool) Writer {
	w.Mark = w.Mark.ForPart(w.Begun, isFirst, isLast)
	return w
}

// putEach writes the files at the given indexes, as PutAll does. It returns false if ctx or done has
// stopped it.
func (w Writer) putEach(ctx context.Context, files []File, indexes []int, done func(i int, r Result) bool) bool {
	calls, release := proc.OutliveSignal(ctx, grace)
	defer release()
	feed, stop := context.WithCancel(ctx)
	defer stop()

	var mu sync.Mutex // serializes the calls of done
	var writers sync.WaitGroup
	writing := make(chan struct{}, outstanding) // a semaphore for the writes in flight
	placesOf := func(i int) int { return min(1+len(files[i].Value)/placeBytes, outstanding) }
	next := make(chan int)
	for range min(len(indexes), outstanding) { // workers are reused, because each new goroutine has to grow its stack
		writers.Go(func() {
			for i := range next {
				r := w.put(calls, &files[i])
				mu.Lock()
				if !done(i, r) {
					stop()
				}
				mu.Unlock()
				for range placesOf(i) {
					<-writing
				}
			}
		})
	}

	for _, i := range indexes {
		for range placesOf(i) {
			writing <- struct{}{}
		}
		if feed.Err() != nil {
			break
		}
		next <- i
	}
	close(next)
	writers.Wait()
	return feed.Err() == nil
}

// put writes one file. Each write is a compare-and-set with the revision that the file had before.
// So if the outcome of a write is unknown, reading the file again shows it.
func (w Writer) put(ctx context.Context, f *File) Result {
	known, last := f.Known, Result{Outcome: Failed}
	for range attempts {
		rev, err := w.write(ctx, f, known)
		switch {
		case err == nil:
			return Result{Outcome: Written, Rev: rev}
		case errors.Is(err, client.ErrNoEnt) && f.Session != "":
			return Result{Outcome: Skipped}
		case errors.Is(err, client.ErrOutcomeUnknown):
			last = Result{Outcome: Unknown, Err: err}
		case errors.Is(err, client.ErrReadonly): // the node may be overloaded
			last.Err = err
			wait.Sleep(ctx, pause)
			continue
		case errors.Is(err, client.ErrRevMismatch):
			last.Err = err
		default:
			return Result{Outcome: last.Outcome, Err: err}
		}

		value, rev, err := w.Client.Get(ctx, f.Path)
		var lifetime time.Duration
		if err == nil {
			lifetime, f.Expires, err = w.readLink(ctx, f.Path)
		}
		switch {
		case err != nil:
			return last // the write's error is more useful than the read's
		case w.Force && (f.Session == "" && f.Lifetime != lifetime || f.EndsLifetime()):
		case rev > known && f.EndsLifetime() && last.Outcome != Unknown:
			return Result{Outcome: Conflict, Err: client.ErrRevMismatch}
		case rev > known && bytes.Equal(value, f.Value) && last.Outcome == Unknown:
			return Result{Outcome: Written, Rev: rev}
		case rev > known && bytes.Equal(value, f.Value):
			return Result{Outcome: Already}
		case rev > known && !w.Force && last.Outcome != Unknown:
			return Result{Outcome: Conflict, Err: client.ErrRevMismatch}
		case rev > known && !w.Force:
			last.Err = client.ErrRevMismatch
			return last
		}
		known = rev
	}
	return last
}

// readLink returns the TTL of a file in the cluster, or 0. expires reports whether the file has a TTL or a
// session.
func (w Writer) readLink(ctx context.Context, path string) (lifetime time.Duration, expires bool, _ error) {
	link, rev, err := w.Client.Get(ctx, ctl.Links+path)
	for _, noLink := range []error{client.ErrBadPath, client.ErrIsDir, client.ErrNotDir, client.ErrPermission} {
		if errors.Is(err, noLink) {
			return 0, false, nil
		}
	}
	if lifetime, ok := ctl.ParseLifetime(string(link)); ok {
		return lifetime, true, err
	}
	return 0, rev > 0, err
}

func (w Writer) write(ctx context.Context, f *File, known int64) (rev int64, err error) {
	switch {
	case w.Mark.Kind != 0, f.EndsLifetime():
		return w.writeMarked(ctx, f, known)
	case f.Session != "":
		return w.Client.SetEphemeral(ctx, f.Path, known, f.Value, f.Session)
	case f.Lifetime > 0:
		return w.Client.SetFor(ctx, f.Path, known, f.Value, f.Lifetime)
	}
	return w.Client.Set(ctx, f.Path, known, f.Value)
}

// writeMarked writes a file in a transaction, because only a transaction can carry an undo.Mark. Its
// errors read like those of a single write.
func (w Writer) writeMarked(ctx context.Context, f *File, known int64) (int64, error) {
	t := new(client.Txn)
	if f.Session != "" {
		t.Check(ctl.Sessions+"/"+f.Session, client.Clobber)
	}
	rev, err := Commit(ctx, w.Client, t, w.Mark, f.AppendSteps(make([]store.Step, 0, 2), known))
	if err == nil {
		return rev, nil
	}
	if step, ok := client.FailedStep(err); ok && step == 0 && f.Session != "" && errors.Is(err, client.ErrRevMismatch) {
		return 0, client.ErrNoEnt
	}

	if refused, ok := errors.AsType[*client.Error](err); ok && !errors.Is(err, client.ErrOutcomeUnknown) {
		_, detail := proto.CutStep(refused.Detail)
		err = &client.Error{Code: refused.Code, Reason: refused.Reason, Detail: detail}
	}
	return 0, fmt.Errorf("set %s: %w", f.Path, err)
}
