package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

func showVerb() verb {
	return verb{
		name: "show", args: "-d DIR|SNAP [glob]", most: -1,
		brief: "print the names and sizes of files",
		help: `Prints "<path> <rev> <len>" for each file that matches the glob, or for every
file of the snapshot SNAP, or of the journal in DIR.

    $ doozer-backup show -d /var/lib/doozer -at 2h '/config/**'
    /config/db/host 21 9
    /config/db/port 22 4
    $ doozer-backup show prod.snap
`,
		setup: func(fs *flag.FlagSet) action {
			var s source
			var o format
			s.dirFlag(fs)
			s.momentFlags(fs)
			o.addFlags(fs)
			return func(ctx context.Context, e *env, args []string) error {
				find, g, err := s.findFiles(ctx, e, args)
				if err != nil {
					return err
				}
				found, err := o.showFiles(ctx, e, find(g))
				if !found && err == nil {
					e.warnOfNothing(s.globIn(args))
				}
				return err
			}
		},
	}
}

// shown is the JSON object for a file.
type shown struct {
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
	Len  int    `json:"len"`
	origin.JSON
	jsonlines.Body
}

func (o *format) showFiles(ctx context.Context, e *env, fs files) (found bool, err error) {
	enc := jsonlines.NewEncoder(e.out)
	err = e.eachFile(ctx, fs, func(f store.File) error {
		found = true
		if o.json {
			return enc.Encode(shown{f.Path, f.Rev, len(f.Value), origin.ToJSON(f.Fields), o.bodyIf(f.Value)})
		}
		_, err := fmt.Fprintf(e.out, "%s %d %d\n", f.Path, f.Rev, len(f.Value))
		o.printBody(e, f.Value)
		return err
	})
	return found, err
}

func diffVerb() verb {
	return verb{
		name: "diff", args: "-d DIR REV1 REV2 [glob]", most: -1,
		brief: "compare the files of two revisions",
		help: `Prints a line for each file that differs and matches the glob: + if it is new, -
if it was deleted, ~ if it was written. Then come its path, its two revisions,
and its two lengths. They are 0 where the file does not exist.

    $ doozer-backup diff -d /var/lib/doozer 49000 49541
    ~ /config/db/host 21 49102 9 8
    - /config/db/port 22 0 4 0
    + /who 0 49541 0 11

- -values prints the old value and the new value, if they exist.
`,
		setup: func(fs *flag.FlagSet) action {
			var s source
			var o format
			s.dirFlag(fs)
			o.addFlags(fs)
			return func(ctx context.Context, e *env, args []string) error { return o.diffRevisions(ctx, e, &s, args) }
		},
	}
}

func (o *format) diffRevisions(ctx context.Context, e *env, s *source, args []string) error {
	if len(args) < 2 {
		return usageError("usage: doozer-backup diff -d DIR REV1 REV2 [glob]")
	}
	var revs [2]int64
	for i := range revs {
		var err error
		if revs[i], err = parseRev(args[i]); err != nil {
			return usageError(err.Error())
		}
	}
	g, err := onlyGlob(args[2:])
	if err != nil {
		return err
	}
	before, after, err := s.readTrees(ctx, e, revs, g.Match)
	if err != nil {
		return err
	}
	if len(args) > 2 && len(before.Files)+len(after.Files) == 0 {
		e.warnOfNothing(args[2])
	}
	for d := range journal.Differences(before, after) {
		if ctx.Err() != nil {
			return cli.ErrInterrupted
		}
		if err := o.printDifference(e, d); err != nil {
			return err
		}
	}
	return nil
}

// readTrees returns the journal's trees at two revisions.
func (s *source) readTrees(ctx context.Context, e *env, revs [2]int64, match func(path string) bool) (before, after *journal.Tree, err error) {
	a, err := s.openArchive()
	if err != nil {
		return nil, nil, err
	}
	if before, err = e.treeAt(ctx, a, revs[0], match); err != nil {
		return nil, nil, err
	}
	after, err = e.treeAt(ctx, a, revs[1], match)
	return before, after, err
}

// diffSide is the old or the new file in the JSON object for a difference.
type diffSide struct {
	Rev int64 `json:"rev"`
	Len int   `json:"len"`
	jsonlines.Body
}

func (o *format) newDiffSide(f store.File) *diffSide {
	if f.Path == "" {
		return nil // it is not there
	}
	return &diffSide{f.Rev, len(f.Value), o.bodyIf(f.Value)}
}

func (o *format) printDifference(e *env, d journal.Difference) error {
	before, after := o.newDiffSide(d.Before), o.newDiffSide(d.After)
	sign := "~"
	switch {
	case before == nil:
		sign = "+"
	case after == nil:
		sign = "-"
	}
	if o.json {
		return jsonlines.NewEncoder(e.out).Encode(struct {
			Change string    `json:"change"`
			Path   string    `json:"path"`
			Before *diffSide `json:"before,omitempty"`
			After  *diffSide `json:"after,omitempty"`
		}{sign, d.Path, before, after})
	}
	_, err := fmt.Fprintf(e.out, "%s %s %d %d %d %d\n", sign, d.Path, d.Before.Rev, d.After.Rev, len(d.Before.Value), len(d.After.Value))
	if before != nil {
		o.printBody(e, d.Before.Value)
	}
	if after != nil {
		o.printBody(e, d.After.Value)
	}
	return err
}

func logVerb() verb {
	return verb{
		name: "log", args: "-d DIR [glob]", most: -1,
		brief: "print the changes, one after the other",
		help: `Prints each change to a file that matches the glob, or to any file: its
revision, its time, "set" or "del", the path, and the length of the new value.

    $ doozer-backup log -d /var/lib/doozer -from 49000 '/config/**'
    49102 2026-10-01T12:00:00Z set /config/db/host 8
    49105 2026-10-01T12:00:03Z del /config/db/port 0

- The time is that at which the journal received the change. -by adds the time
  at which a client asked for the change, and the author: a user, an address, or
  both. They are "-" for changes by nodes, and for those from before /ctl/format
  was 1. -o json has them as "asked" and "by".
- Missing or damaged changes are reported on standard error, between the others.
- Exit status 65: there were some. Changes that are known to be missing do not
  count, nor does an incomplete end, which may still be written.
`,
		setup: func(fs *flag.FlagSet) action {
			l := changeLog{to: math.MaxInt64}
			l.dirFlag(fs)
			l.addFlags(fs)
			fs.BoolVar(&l.by, "by", false, "print when and by whom each change was made, too")
			fs.Func("from", "begin with revision `N` (default: the first)", revInto(&l.from))
			fs.Func("to", "end with revision `N` (default: the last)", revInto(&l.to))
			return l.printLog
		},
	}
}

// revInto parses a revision for a flag.
func revInto(rev *int64) func(string) error {
	return func(v string) (err error) {
		*rev, err = parseRev(v)
		return err
	}
}

type changeLog struct {
	source
	format
	from, to int64 // from 0: the first one
	glob     store.Glob
	by       bool // print the origin of each change
	found    bool
}

func (l *changeLog) printLog(ctx context.Context, e *env, args []string) (err error) {
	if l.from > l.to {
		return usageError(fmt.Sprintf("-from %d is beyond -to %d", l.from, l.to))
	}
	if l.glob, err = onlyGlob(args); err != nil {
		return err
	}
	a, err := l.openArchive()
	if err != nil {
		return err
	}
	if l.from == 0 {
		l.from = a.First() + 1
	}
	err = l.printRecords(ctx, e, a)
	if !l.found && err == nil {
		e.warnOfNothing(cmp.Or(strings.Join(args, ""), all))
	}
	return err
}

func (l *changeLog) printRecords(ctx context.Context, e *env, a *journal.Archive) (damaged error) {
	for r, err := range a.Records(l.from, l.to) {
		switch {
		case ctx.Err() != nil:
			return cli.ErrInterrupted
		case r != nil:
			if err := l.printRecord(e, r); err != nil {
				return err
			}
		case !isDamage(err) && !isGap(err):
			return err
		default:
			e.warn("%v", err)
			if !journal.Harmless(err) {
				damaged = errDamaged
			}
		}
	}
	return damaged
}

// logged is the JSON object for a change.
type logged struct {
	Rev  int64  `json:"rev"`
	Time string `json:"time"`
	Op   string `json:"op"`
	Path string `json:"path"`
	Len  int    `json:"len"`

	Asked string `json:"asked,omitempty"`
	By    string `json:"by,omitempty"`
	jsonlines.Body
}

func (l *changeLog) printRecord(e *env, r *journal.Record) (err error) {
	at := showTime(recordTime(r.Time))
	for _, c := range r.Changes {
		if !l.glob.Match(c.Path) {
			continue
		}
		l.found = true
		op := "set"
		if c.Del {
			op = "del"
		}
		from := origin.Of(c.Fields)
		one := logged{Rev: r.Rev, Time: at, Op: op, Path: c.Path, Len: len(c.Value), By: from.Author, Body: l.bodyIf(c.Value)}
		if !from.Time.IsZero() {
			one.Asked = from.Time.Format(time.RFC3339Nano)
		}
		if l.json {
			err = jsonlines.NewEncoder(e.out).Encode(one)
		} else {
			err = l.printLine(e, &one, c.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// printLine prints a change as text.
func (l *changeLog) printLine(e *env, c *logged, value []byte) error {
	_, err := fmt.Fprintf(e.out, "%d %s %s %s %d", c.Rev, c.Time, c.Op, c.Path, c.Len)
	if l.by {
		_, err = fmt.Fprintf(e.out, " %s %s", cmp.Or(c.Asked, "-"), cmp.Or(c.By, "-"))
	}
	e.out.WriteByte('\n')
	l.printBody(e, value)
	return err
}
