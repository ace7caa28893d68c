package main

import (
	"cmp"
	"context"
	"flag"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

func exportVerb() verb {
	return verb{
		name: "export", args: "-d DIR|SNAP [glob]", most: -1,
		brief:   "print files as JSON",
		journal: true, moment: true,
		help: `Prints each file that matches the glob, or every file, as one JSON object per
line, for "doozer import".

    $ doozer-backup export -d /var/lib/doozer '/config/**'
    {"path":"/config/db/host","rev":21,"value":"localhost"}

- Fields: "path", "rev", and "value", or "base64" if it is not UTF-8; "time" and
  "by" if known. A TTL appears in "event", as in "set for 10m0s".
- Session files, such as locks, are left out unless the glob names a directory,
  as in /locks/**. Such files have the field "session".
- Exit status 65: the snapshot is damaged. Everything readable is printed.
`,
		setup: func(fs *flag.FlagSet) action {
			withCtl := fs.Bool("ctl", false, "include /ctl, and session files such as locks")
			return func(ctx context.Context, e *env, args []string) error { return e.exportFiles(ctx, args, *withCtl) }
		},
	}
}

// exported is the JSON object that the verb export prints for a file.
type exported struct {
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
	origin.JSON
	Event   string `json:"event,omitempty"`   // only for a file with a TTL, as in "set for 10m0s"
	Session string `json:"session,omitempty"` // the session that owns the file, if any
	jsonlines.Body
}

// exportFiles prints the files that the arguments select.
func (e *env) exportFiles(ctx context.Context, args []string, withCtl bool) error {
	find, err := e.openArgs(ctx, args)
	if err != nil {
		return err
	}
	l, fs := new(lives), find(e.glob)
	if !withCtl {
		// Session files are left out unless the glob names a directory. An export of a whole tree is for
		// another cluster, where these sessions do not exist.
		l = readLives(find)
		fs = e.withoutCtl(fs, l, beginsWithDir(e.pattern))
	}

	enc := jsonlines.NewEncoder(cli.JSONOutput(e.out, e.seen))
	found, err := e.eachFile(ctx, fs, func(f store.File) error {
		one := exported{
			Path:    f.Path,
			Rev:     f.Rev,
			JSON:    origin.ToJSON(f.Fields),
			Session: l.sessionOf(&f),
			Body:    jsonlines.NewBody(f.Value),
		}
		if l.lifetimeOf(f.Path) > 0 {
			one.Event = "set " + l.links[f.Path]
		}
		return enc.Encode(one)
	})
	switch {
	case found || err != nil:
	case !withCtl && strings.HasPrefix(e.pattern, "/ctl"):
		e.warn("files below /ctl are left out without -ctl")
	default:
		e.warnOfNothing()
	}
	return err
}

// beginsWithDir reports whether a glob begins with a directory name without wildcards, as /locks/**
// does.
func beginsWithDir(glob string) bool {
	dir, _, below := strings.Cut(strings.TrimPrefix(glob, "/"), "/")
	return below && !strings.ContainsAny(dir, "*?")
}

// lives records which files of a tree are ephemeral: the cluster deletes them when their session ends or
// their TTL expires.
type lives struct {
	sessions store.SessionFiles
	// links maps the path of an ephemeral file to the value of its entry below ctl.Links, which names a
	// session or a TTL.
	links map[string]string
}

// readLives finds the ephemeral files of a tree by reading /ctl. It ignores errors, since the caller
// meets the same damage when it reads the other files.
func readLives(find finder) *lives {
	l := &lives{links: make(map[string]string)}
	for f, err := range find(store.MustCompileGlob(ctl.Dir + "/**")) {
		if err != nil {
			continue
		}
		l.sessions.Note(f.Path, f.Value)
		if path, ok := strings.CutPrefix(f.Path, ctl.Links); ok {
			l.links[path] = string(f.Value)
		}
	}
	return l
}

// sessionOf returns the session that a file belongs to, or "".
func (l *lives) sessionOf(f *store.File) string {
	if l.lifetimeOf(f.Path) > 0 || !l.sessions.Has(f.Path, f.Value) {
		return ""
	}
	return cmp.Or(l.links[f.Path], string(f.Value))
}

// lifetimeOf returns the TTL of a file, or 0 if it has none.
func (l *lives) lifetimeOf(path string) time.Duration {
	lifetime, _ := ctl.ParseLifetime(l.links[path])
	return lifetime
}

// withoutCtl yields files, except for /ctl. Files of sessions, such as held locks and registered
// servers, are left out unless sessions is true: in another cluster no session would delete them.
func (e *env) withoutCtl(fs files, l *lives, sessions bool) files {
	return func(yield func(store.File, error) bool) {
		left := 0
		for f, err := range fs {
			switch {
			case err == nil && ctl.Contains(f.Path):
			case err == nil && !sessions && l.sessionOf(&f) != "":
				left++
			case !yield(f, err):
				return
			}
		}
		if left > 0 {
			e.printMessage("left out, as they belong to sessions: %s", cli.Plural(left, "file", "files"))
		}
	}
}
