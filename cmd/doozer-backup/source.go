package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/quantity"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// source is where a verb reads from: the folder of a journal, and the revision or time of its tree.
type source struct {
	dir string
	rev int64     // 0: not given
	at  time.Time // zero: not given
}

func (s *source) dirFlag(fs *flag.FlagSet) {
	fs.StringVar(&s.dir, "d", "", "the journal is in the folder `DIR`")
}

func (s *source) momentFlags(fs *flag.FlagSet) {
	fs.Func("rev", "read the files of revision `N` (default: the latest)", func(v string) (err error) {
		s.rev, err = parseRev(v)
		return err
	})
	readTime := func(v string) (err error) {
		s.at, err = quantity.ParsePast(v, time.Now())
		return err
	}
	fs.Func("at", "read the files of time `T`: "+quantity.PastForms, readTime)
	fs.Func("time", "the same as -at `T`", readTime)
}

func parseRev(v string) (int64, error) {
	rev, err := strconv.ParseInt(v, 10, 64)
	if err != nil || rev < 1 {
		return 0, fmt.Errorf("%.40q is not a revision, as in 16385", v)
	}
	return rev, nil
}

// openArchive opens the journal.
func (s *source) openArchive() (*journal.Archive, error) {
	switch {
	case s.dir == "":
		return nil, usageError("which journal? (-d DIR)")
	case s.rev != 0 && !s.at.IsZero():
		return nil, usageError("-rev and -at do not go together")
	}
	info, err := os.Stat(s.dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %w", errNoFolder, err)
	case err != nil:
		return nil, err
	case !info.IsDir():
		return nil, usageError(s.dir + " is no folder")
	}
	return journal.Read(s.dir)
}

// errNoFolder is the error for a journal whose folder does not exist.
var errNoFolder = errors.New("no such journal")

// readTree returns the tree at the chosen revision or time, with only the files whose paths match.
func (s *source) readTree(ctx context.Context, e *env, a *journal.Archive, match func(path string) bool) (*journal.Tree, error) {
	rev, err := s.findRev(ctx, e, a)
	if err != nil {
		return nil, err
	}
	return e.treeAt(ctx, a, rev, match)
}

// treeAt returns the tree of a revision, with only the files whose paths match.
func (e *env) treeAt(ctx context.Context, a *journal.Archive, rev int64, match func(path string) bool) (*journal.Tree, error) {
	bar := e.startProgress("reading", a.BytesTo(rev))
	defer bar.done()
	anySize := func(*store.File) int64 { return 0 }
	return a.SelectAt(rev, journal.Selection{Match: match, Weigh: anySize}, bar.journalProgress(ctx))
}

func (s *source) findRev(ctx context.Context, e *env, a *journal.Archive) (int64, error) {
	switch {
	case s.rev != 0:
		return s.rev, nil
	case s.at.IsZero():
		return a.Latest()
	}
	bar := e.startProgress("looking for the time", a.Bytes())
	defer bar.done()
	rev, err := a.RevAt(s.at, bar.journalProgress(ctx))
	if err == nil {
		err = e.tellRev(a, rev, s.at)
	}
	return rev, err
}

// tellRev warns if the revision that was found for a time may not be the intended one.
func (e *env) tellRev(a *journal.Archive, rev int64, at time.Time) error {
	latest, err := a.Latest()
	if err != nil {
		return err
	}
	if rev == latest {
		e.warn("%s is after all that there is: revision %d is taken, the latest", showTime(at), rev)
	}
	e.warnOfGap(a, rev)
	return nil
}

// warnOfGap warns if changes after a revision are missing: the tree may have been different at the requested time.
func (e *env) warnOfGap(a *journal.Archive, rev int64) {
	for _, err := range a.Records(rev+1, math.MaxInt64) {
		if g, ok := err.(*journal.Gap); ok && g.After == rev {
			e.warn("revision %d is taken, the last one before: %v", rev, g)
		}
		if _, damaged := err.(*journal.Damage); !damaged {
			return
		}
	}
}

type files = iter.Seq2[store.File, error]

// finder yields the files that match a glob, all from one revision. It can be called repeatedly.
type finder func(g store.Glob) files

// findFiles opens the snapshot that is the first argument or, with -d, the journal. The argument after that is the glob
// g, which matches every file by default.
func (s *source) findFiles(ctx context.Context, e *env, args []string) (find finder, g store.Glob, err error) {
	if s.dir == "" {
		if len(args) == 0 {
			return nil, g, usageError("which journal (-d DIR), or which snapshot?")
		}
		if g, err = onlyGlob(args[1:]); err == nil {
			find, err = s.findInSnapshot(ctx, e, args[0])
		}
		return find, g, err
	}
	if g, err = onlyGlob(args); err == nil {
		find, err = s.findInJournal(ctx, e, g)
	}
	return find, g, err
}

// findInJournal returns a finder for the journal's tree. It finds only files that match g, and those of the cluster itself.
func (s *source) findInJournal(ctx context.Context, e *env, g store.Glob) (finder, error) {
	a, err := s.openArchive()
	if err != nil {
		return nil, err
	}
	t, err := s.readTree(ctx, e, a, func(path string) bool { return g.Match(path) || ctl.Contains(path) })
	if err != nil {
		return nil, err
	}
	total := len(t.Files)
	if e.seen {
		total = 0 // they are printed at once
	}
	return func(g store.Glob) files { return e.withProgress("writing", int64(total), t.Match(g)) }, nil
}

// filesUntil yields files until ctx ends.
func filesUntil(ctx context.Context, fs files) files {
	return func(yield func(store.File, error) bool) {
		for f, err := range fs {
			if ctx.Err() != nil {
				err = cli.ErrInterrupted
			}
			if !yield(f, err) || err == cli.ErrInterrupted {
				return
			}
		}
	}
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

// eachFile calls do for each file. It prints a warning for damage, continues, and returns errDamaged at the end.
func (e *env) eachFile(ctx context.Context, fs files, do func(store.File) error) error {
	var damaged error
	for f, err := range fs {
		switch {
		case ctx.Err() != nil:
			return cli.ErrInterrupted
		case isDamage(err):
			e.warn("%v", err)
			damaged = errDamaged
		case err != nil:
			return err
		default:
			if err := do(f); err != nil {
				return err
			}
		}
	}
	return damaged
}

func isGap(err error) bool { return errors.As(err, new(*journal.Gap)) }

func isForeign(err error) bool { return errors.Is(err, journal.ErrNotJournal) }

// isDamage reports whether err says that data is damaged. The reader can continue after such an error.
func isDamage(err error) bool {
	return errors.As(err, new(*journal.Damage)) && !errors.Is(err, journal.ErrNotJournal) || errors.Is(err, journal.ErrNotWhole)
}

const all = "/**" // matches every file

// onlyGlob returns the only argument as a glob, or the glob that matches every file.
func onlyGlob(args []string) (store.Glob, error) {
	switch len(args) {
	case 0:
		return parseGlob(all)
	case 1:
		return parseGlob(args[0])
	}
	return store.Glob{}, noArgs(args[1:])
}

// warnOfNothing prints why a verb has found nothing.
func (e *env) warnOfNothing(pattern string) {
	_, err := os.Stat(pattern)
	switch {
	case pattern == all:
		e.warn("there is nothing to print")
	case strings.ContainsAny(pattern, "*?"):
		e.warn("nothing matches '%s'", pattern)
	case err == nil:
		e.warn("nothing in the tree matches %s, which is also a name on this machine: a snapshot is given without -d, and before the glob", pattern)
	default:
		e.warn("nothing matches %s: if it is a directory, write '%s/**'", pattern, strings.TrimSuffix(pattern, "/"))
	}
}

func parseGlob(pattern string) (store.Glob, error) {
	g, err := store.CompileGlob(pattern)
	if err != nil {
		return g, usageError(fmt.Sprintf("%.80q is no glob like '/config/**'", pattern))
	}
	return g, nil
}
