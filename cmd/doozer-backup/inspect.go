package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func showVerb() verb {
	return verb{
		name: "show", args: "-d DIR|SNAP [glob]", most: -1,
		brief:   "print the names and sizes of files",
		journal: true, moment: true, json: true, values: true,
		help: `Prints "<path> <rev> <len>" for each file that matches the glob, or for all.

    $ doozer-backup show -d /var/lib/doozer -at 2h '/config/**'
    /config/db/host 21 9
    /config/db/port 22 4
    $ doozer-backup show prod.snap
`,
		run: showFiles,
	}
}

// shown is the JSON object that the verb show prints for a file.
type shown struct {
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
	Len  int    `json:"len"`
	origin.JSON
	jsonlines.Body
}

func showFiles(ctx context.Context, e *env, args []string) error {
	find, err := e.openArgs(ctx, args)
	if err != nil {
		return err
	}

	found, err := e.eachFile(ctx, find(e.glob), func(f store.File) error {
		object := shown{f.Path, f.Rev, len(f.Value), origin.ToJSON(f.Fields), e.bodyIf(f.Value)}
		return e.printItem(object, fmt.Sprintf("%s %d %d", f.Path, f.Rev, len(f.Value)), f.Value)
	})
	if !found && err == nil {
		e.warnOfNothing()
	}
	return err
}

func diffVerb() verb {
	return verb{
		name: "diff", args: "-d DIR REV1 REV2 [glob]", most: -1,
		brief:   "compare the files of two revisions",
		journal: true, json: true, values: true,
		help: `Prints each file that differs: + if new, - if deleted, ~ if written, then the
path, both revisions and both lengths. These are 0 for a missing file.

    $ doozer-backup diff -d /var/lib/doozer 49000 49541
    ~ /config/db/host 21 49102 9 8
    - /config/db/port 22 0 4 0
    + /who 0 49541 0 11
`,
		run: diffRevisions,
	}
}

func diffRevisions(ctx context.Context, e *env, args []string) error {
	if len(args) < 2 {
		return usageError("usage: doozer-backup diff -d DIR REV1 REV2 [glob]")
	}
	var from, to int64
	if err := cmp.Or(cli.RevInto(&from)(args[0]), cli.RevInto(&to)(args[1]), e.takeGlob(args[2:])); err != nil {
		return err
	}

	e.rev = max(from, to) // makes openArchive wait briefly until the journal has this revision
	a, err := e.openArchive()
	if err != nil {
		return err
	}
	before, err := e.treeAt(ctx, a, from, e.glob.Match)
	if err != nil {
		return err
	}
	after, err := e.treeAt(ctx, a, to, e.glob.Match)
	if err != nil {
		return err
	}

	if len(args) > 2 && len(before.Files)+len(after.Files) == 0 {
		e.warnOfNothing()
	}
	for d := range journal.Differences(before, after) {
		if ctx.Err() != nil {
			return cli.ErrInterrupted
		}
		if err := e.printDifference(d); err != nil {
			return err
		}
	}
	return nil
}

// diffSide is the old or the new file in the JSON object for a difference.
type diffSide struct {
	Rev int64 `json:"rev"`
	Len int   `json:"len"`
	jsonlines.Body
}

func (e *env) printDifference(d journal.Difference) error {
	var values [][]byte
	side := func(f store.File) *diffSide {
		if f.Path == "" {
			return nil // the file does not exist at this revision
		}
		values = append(values, f.Value)
		return &diffSide{f.Rev, len(f.Value), e.bodyIf(f.Value)}
	}
	object := struct {
		Change string    `json:"change"`
		Path   string    `json:"path"`
		Before *diffSide `json:"before,omitempty"`
		After  *diffSide `json:"after,omitempty"`
	}{"~", d.Path, side(d.Before), side(d.After)}

	switch {
	case object.Before == nil:
		object.Change = "+"
	case object.After == nil:
		object.Change = "-"
	}
	line := fmt.Sprintf("%s %s %d %d %d %d", object.Change, d.Path, d.Before.Rev, d.After.Rev, len(d.Before.Value),
		len(d.After.Value))
	return e.printItem(object, line, values...)
}

func logVerb() verb {
	return verb{
		name: "log", args: "-d DIR [glob]", most: -1,
		brief:   "print the change history",
		journal: true, json: true, values: true,
		help: `Prints each change: revision, time, "set" or "del", path, and the new length.

    $ doozer-backup log -d /var/lib/doozer -from 49000 '/config/**'
    49102 2026-10-01T12:00:00Z set /config/db/host 8
    49105 2026-10-01T12:00:03Z del /config/db/port 0

- A path includes the files below it.
- If a change has no timestamp, the time is when the journal received it.
- -by adds the exact time of the request and the author, in JSON as "asked" and
  "by". The author is "-" for a node's own writes, and if unknown.
- Exit status 65: changes are missing or damaged, and standard error names them.
  Recorded gaps and an incomplete end do not count.
`,
		setup: func(fs *flag.FlagSet) action {
			var l changeLog
			fs.BoolVar(&l.by, "by", false, "also print each change's request time and author")
			fs.BoolVar(&l.filter.Clients, "clients", false, "leave out the cluster's own files, such as pulses and reports")
			cli.AddReasonsFlag(fs, &l.reasons)
			cli.AddLogFlags(fs, &l.filter)
			return l.printLog
		},
	}
}

// changeLog holds the flags of the verb log.
type changeLog struct {
	filter  proto.LogFilter
	by      bool // print the request time and author of each change
	reasons bool // print the reason (-m) of each change
}

func (l *changeLog) printLog(ctx context.Context, e *env, args []string) error {
	if len(args) == 1 && args[0] != "/" { // ignore a trailing slash, as "doozer log" does
		args = []string{strings.TrimSuffix(args[0], "/")}
	}
	err := cmp.Or(cli.CheckLogFilter(l.filter), e.takeGlob(args))
	if err != nil {
		return err
	}
	selects, err := past.LogQuery{Path: e.pattern, LogFilter: l.filter}.Selector()
	if err != nil {
		return err
	}
	a, err := e.openArchive()
	if err != nil {
		return err
	}

	var damaged error
	found := false
	for r, err := range a.Records(cmp.Or(l.filter.From, a.First()+1), cmp.Or(l.filter.To, math.MaxInt64)) {
		switch {
		case ctx.Err() != nil:
			return cli.ErrInterrupted
		case r != nil:
			at, reason := recordTime(r.ChangeTime()), r.Reason()
			for _, c := range r.Changes {
				_, ok := selects(store.Event{Seqn: r.Rev, Path: c.Path, Fields: c.Fields}, at)
				if !ok {
					continue
				}
				found = true
				if err := l.printChange(e, r.Rev, at, c, reason); err != nil {
					return err
				}
			}
		case isDamage(err), errors.As(err, new(*journal.Gap)):
			e.warn("%v", err)
			if !journal.Harmless(err) {
				damaged = errDamaged
			}
		default:
			return err
		}
	}
	switch {
	case found || damaged != nil:
	case l.filter.Clients || l.filter.User != "" || !l.filter.Since.IsZero() || !l.filter.Until.IsZero(),
		!strings.ContainsAny(e.pattern, "*?"): // log needs no wildcard for a directory, so suggest none
		e.warn("no change matches the path and filters")
	default:
		e.warnOfNothing()
	}
	return damaged
}

// logged is the JSON object that the verb log prints for a change.
type logged struct {
	Rev  int64  `json:"rev"`
	Time string `json:"time"`
	Op   string `json:"op"`
	Path string `json:"path"`
	Len  int    `json:"len"`

	Asked  string `json:"asked,omitempty"`
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"`
	jsonlines.Body
}

// printChange prints a change of revision rev, whose time is at. reason is the writer's explanation (-m),
// or "".
func (l *changeLog) printChange(e *env, rev int64, at time.Time, c *journal.Change, reason string) error {
	from := origin.Of(c.Fields)
	one := logged{
		Rev:  rev,
		Time: showTime(at),
		Op:   "set",
		Path: c.Path,
		Len:  len(c.Value),
		By:   from.Author,
		Body: e.bodyIf(c.Value),
	}
	if c.Del {
		one.Op = "del"
	}
	if origin.TakesReason(c.Path) {
		one.Reason = reason
	}
	if !from.Time.IsZero() {
		one.Asked = from.Time.Format(time.RFC3339Nano)
	}

	line := fmt.Sprintf("%d %s %s %s %d", one.Rev, one.Time, one.Op, one.Path, one.Len)
	if l.by {
		line += " " + cmp.Or(one.Asked, "-") + " " + cmp.Or(one.By, "-")
	}
	if l.reasons || e.seen {
		line += cli.ReasonColumn(one.Reason)
	}
	return e.printItem(one, line, c.Value)
}
