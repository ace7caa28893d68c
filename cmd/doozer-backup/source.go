package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"os"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// source is what a verb reads: some files of a snapshot, or of a journal at a revision or time.
type source struct {
	dir      string
	rev      int64     // the flag -rev, or latestRev, or 0 if not given
	at       time.Time // the flag -at, or zero if not given
	snapshot string    // the path of a snapshot to read instead of a journal, or ""
	pattern  string    // the text from which glob was compiled
	glob     store.Glob

	isCurrent bool // a running backup has confirmed that it has all changes up to this command's start
}

// latestRev stands for "-rev latest".
const latestRev = -1

// setRev sets the flag -rev.
func (s *source) setRev(text string) error {
	if text == "latest" {
		s.rev = latestRev
		return nil
	}
	return cli.RevInto(&s.rev)(text)
}

// openArchive opens the journal.
func (s *source) openArchive() (*journal.Archive, error) {
	switch {
	case s.dir == "":
		return nil, usageError("which journal? (-d DIR)")
	case s.rev != 0 && !s.at.IsZero():
		return nil, usageError("-rev and -at cannot be combined")
	}

	info, err := textfile.Stat(s.dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %w", errNoFolder, cmp.Or(settings.CheckLocal(s.dir), err))
	case err != nil:
		return nil, err
	case !info.IsDir():
		return nil, usageError(s.dir + " is not a directory")
	}
	if !s.at.IsZero() {
		return s.readUpToTime()
	}
	return readUpTo(s.dir, s.rev)
}

// The journal of an idle node saves heartbeats only every status.IdleSyncEvery, so it can lack a revision
// that a client has seen.
const (
	revWait  = status.IdleSyncEvery + time.Second // the longest time between two writes of a working journal
	timeWait = 2 * revWait                        // the wait for a time also includes the wait for the next pulse
	revPause = 50 * time.Millisecond              // how often a journal is polled
)

// readUpTo opens the journal in dir. If the journal is being written and has not yet reached the
// revision rev, readUpTo waits for it, up to revWait.
func readUpTo(dir string, rev int64) (*journal.Archive, error) {
	for begun := time.Now(); ; time.Sleep(revPause) {
		a, err := journal.Read(dir)
		if err != nil || rev <= 0 || time.Since(begun) > revWait || !endsBeforeRev(a, rev) || !journal.InUse(dir) {
			return a, err
		}
	}
}

func endsBeforeRev(a *journal.Archive, rev int64) bool {
	latest, err := a.Latest()
	return err == nil && latest < rev
}

// readUpToTime opens the journal. If it is being written, readUpToTime waits up to timeWait for a proof that
// it has all changes up to s.at. One proof is a later change, usually a pulse. The other is a backup's status,
// which depends neither on pulses nor on the cluster's clock.
func (s *source) readUpToTime() (*journal.Archive, error) {
	for begun := time.Now(); ; time.Sleep(revPause) {
		// Read the status first, so that the archive has all that the status promises.
		isInUse := journal.InUse(s.dir)
		h, err := status.Read(fsenv.OS{}, s.dir)
		s.isCurrent = isInUse && err == nil && h.HasAllUpTo(begun)

		a, err := journal.Read(s.dir)
		if err != nil || !isInUse || time.Since(begun) > timeWait || !errors.Is(s.checkReached(a), journal.ErrMissing) {
			return a, err
		}
	}
}

// checkReached returns journal.ErrMissing if the journal ends before s.at. The cluster may have changed in
// between.
func (s *source) checkReached(a *journal.Archive) error {
	if s.isCurrent {
		return nil
	}
	last, err := a.LastTime()
	if err != nil || !last.Before(s.at) {
		return err
	}
	return fmt.Errorf("the state of %s is %w, which ends at %s: choose an earlier time, or use -rev latest "+
		"for its last state", showTime(s.at), journal.ErrMissing, showTime(last))
}

// errNoFolder is the error for a journal whose directory does not exist.
var errNoFolder = errors.New("no such journal")

// matcher selects files by their paths. nil selects all.
type matcher = func(path string) bool

// readTree returns the tree at the chosen revision or time, with only the files whose paths match.
func (e *env) readTree(ctx context.Context, a *journal.Archive, match matcher) (*journal.Tree, error) {
	rev, err := e.findRev(ctx, a)
	if err != nil {
		return nil, err
	}
	return e.treeAt(ctx, a, rev, match)
}

// treeAt returns the tree of a revision, with only the files whose paths match.
func (e *env) treeAt(ctx context.Context, a *journal.Archive, rev int64, match matcher) (*journal.Tree, error) {
	bar := e.startProgress("reading", a.BytesTo(rev))
	defer bar.done()
	return a.SelectAt(rev, journal.Selection{Match: match}, bar.journalProgress(ctx))
}

// findRev returns the revision that -rev or -at selects, or else the latest revision. It refuses a time
// in a gap or after the journal's end, and warns if the journal may lack its end.
func (e *env) findRev(ctx context.Context, a *journal.Archive) (int64, error) {
	switch {
	case e.rev > 0:
		return e.rev, nil
	case e.at.IsZero():
		if err := a.CheckEnd(); errors.Is(err, journal.ErrLost) {
			e.warn("there may be later revisions: %v", err)
		}
		return a.Latest()
	}
	bar := e.startProgress("looking for the time", a.Bytes())
	defer bar.done()
	rev, err := a.RevAt(e.at, bar.journalProgress(ctx))
	if err != nil {
		return 0, err
	}

	for _, err := range a.Records(rev+1, math.MaxInt64) {
		// The tree may have changed during a gap in the journal that directly follows rev.
		if gap, ok := err.(*journal.Gap); ok && gap.After == rev {
			return 0, fmt.Errorf("the state of that time is %w, since %v: choose another time, or use -rev %d, "+
				"the last revision before the gap", journal.ErrMissing, gap, rev)
		}
		if _, damaged := err.(*journal.Damage); !damaged {
			break
		}
	}
	return rev, e.checkReached(a)
}

type files = iter.Seq2[store.File, error]

// finder yields the files that match a glob, all from one revision. It can be called repeatedly.
type finder func(g store.Glob) files

// moveSnapshotToArgs lets "-d SNAP" mean the same as the first argument SNAP.
func (s *source) moveSnapshotToArgs(args []string) []string {
	if info, err := os.Stat(s.dir); err == nil && !info.IsDir() {
		args, s.dir = append([]string{s.dir}, args...), ""
	}
	return args
}

// openArgs parses a verb's arguments, and calls openFiles. The arguments are the path of a snapshot,
// unless -d names a journal, and then an optional glob.
func (e *env) openArgs(ctx context.Context, args []string) (finder, error) {
	args = e.moveSnapshotToArgs(args)
	if e.dir == "" {
		if len(args) == 0 {
			return nil, usageError("which journal (-d DIR), or which snapshot?")
		}
		e.snapshot, args = args[0], args[1:]
	}
	if err := e.takeGlob(args); err != nil {
		return nil, err
	}
	return e.openFiles(ctx)
}

// openFiles opens the snapshot or the journal. From a journal it loads only the files that match e.glob
// or are below /ctl.
func (e *env) openFiles(ctx context.Context) (finder, error) {
	if e.dir == "" {
		return e.findInSnapshot(ctx)
	}
	a, err := e.openArchive()
	if err != nil {
		return nil, err
	}
	t, err := e.readTree(ctx, a, func(path string) bool { return e.glob.Match(path) || ctl.Contains(path) })
	if err != nil {
		return nil, err
	}

	total := len(t.Files)
	if e.seen {
		total = 0 // no progress bar: files appear on the terminal at once
	}
	return func(g store.Glob) files { return e.withProgress("writing", int64(total), t.Match(g)) }, nil
}

// withProgress yields files, and shows in a progress bar how many of the total it has yielded.
func (e *env) withProgress(what string, total int64, fs files) files {
	return func(yield func(store.File, error) bool) {
		bar := e.startProgress(what, total)
		defer bar.done()
		for f, err := range fs {
			if !yield(f, err) {
				return
			}
			bar.add(1)
		}
	}
}

// eachFile calls do for each file, and reports whether there was one. It prints a warning for
// damage, continues, and returns errDamaged at the end.
func (e *env) eachFile(ctx context.Context, fs files, do func(store.File) error) (found bool, damaged error) {
	for f, err := range writer.FilesUntil(ctx, fs) {
		switch {
		case isDamage(err):
			e.warn("%v", err)
			damaged, err = errDamaged, nil
		case err == nil:
			found, err = true, do(f)
		}
		if err != nil {
			return found, err
		}
	}
	return found, damaged
}

// keepFiles yields the files that keep accepts, and all errors.
func keepFiles(fs files, keep func(store.File) bool) files {
	return func(yield func(store.File, error) bool) {
		for f, err := range fs {
			if (err != nil || keep(f)) && !yield(f, err) {
				return
			}
		}
	}
}

// isDamage reports whether err says that data is damaged. The reader can continue after such an
// error.
func isDamage(err error) bool {
	return errors.As(err, new(*journal.Damage)) && !errors.Is(err, journal.ErrNotJournal) ||
		errors.Is(err, journal.ErrNotWhole)
}

const all = "/**" // matches every file

// takeGlob takes the only argument as the glob. Without one, every file matches.
func (s *source) takeGlob(args []string) (err error) {
	s.pattern = all
	if len(args) > 1 {
		return noArgs(args[1:])
	} else if len(args) == 1 {
		s.pattern = args[0]
	}
	if s.glob, err = store.CompileGlob(s.pattern); err != nil {
		return cli.Usagef("invalid glob %.80q: use a pattern like '/config/**'", s.pattern)
	}
	return nil
}

// warnOfNothing prints why a verb has found nothing.
func (e *env) warnOfNothing() {
	pattern := e.pattern
	_, err := os.Stat(pattern)
	switch {
	case pattern == all:
		e.warn("there is nothing to print")
	case strings.ContainsAny(pattern, "*?"):
		e.warn("nothing matches '%s'", pattern)
	case err == nil:
		e.warn("nothing in the tree matches %s, which is also a local path: "+
			"to read it as a snapshot, omit -d and put it before the glob",
			pattern)
	default:
		e.warn("nothing matches %s: if it is a directory, write '%s/**'", pattern, strings.TrimSuffix(pattern, "/"))
	}
}
