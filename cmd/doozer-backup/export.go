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
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

func exportVerb() verb {
	return verb{
		name: "export", args: "-d DIR|SNAP [glob]", most: -1,
		brief: "print files as JSON",
		help: `Prints an object a line for each file that matches the glob, or for every file.
It has "path", "rev", and "value", or "base64" if the value is not UTF-8, and
"time" and "by" if it is known when and by whom the file was changed. A file
with a lifetime has the "event" "set for 10m0s", or how long it is. The order is
that of "doozer walk".

    $ doozer-backup export -d /var/lib/doozer '/config/**'
    {"path":"/config/db/host","rev":21,"value":"localhost"}

- If the glob begins with a directory, files that belong to sessions, such as
  registered servers, are there, too. They have "session".
- Exit status 65: the snapshot is damaged. Everything that can be read is
  printed.
`,
		setup: func(fs *flag.FlagSet) action {
			var s source
			s.dirFlag(fs)
			s.momentFlags(fs)
			ctl := fs.Bool("ctl", false, "include /ctl, and files that belong to sessions, such as held locks")
			return func(ctx context.Context, e *env, args []string) error {
				find, g, err := s.findFiles(ctx, e, args)
				if err != nil {
					return err
				}
				l, pattern := new(lives), s.globIn(args)
				fs := find(g)
				if !*ctl {
					// An import of release 98bc8ec3 takes no line with "session", and is mostly given whole trees.
					fs = e.withoutCtl(find, g, l, beginsWithDir(pattern))
				}
				found, err := exportFiles(ctx, e, fs, l)
				switch {
				case found || err != nil:
				case !*ctl && strings.HasPrefix(pattern, "/ctl"):
					e.warn("files below /ctl are left out without -ctl")
				default:
					e.warnOfNothing(pattern)
				}
				return err
			}
		},
	}
}

// exported is the JSON object for a file.
type exported struct {
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
	origin.JSON
	Event   string `json:"event,omitempty"`   // as "doozer watch" prints it, for a file with a lifetime
	Session string `json:"session,omitempty"` // the file belongs to it
	jsonlines.Body
}

// globIn returns the glob in the arguments of findFiles.
func (s *source) globIn(args []string) string {
	if s.dir == "" {
		args = args[1:] // the first one is the snapshot
	}
	if len(args) == 0 {
		return all
	}
	return args[0]
}

// beginsWithDir reports whether a glob matches only files below a certain directory.
func beginsWithDir(glob string) bool {
	dir, _, below := strings.Cut(strings.TrimPrefix(glob, "/"), "/")
	return below && !strings.ContainsAny(dir, "*?")
}

// exportFiles prints files. Those in l have the time of their end.
func exportFiles(ctx context.Context, e *env, fs files, l *lives) (found bool, err error) {
	enc := jsonlines.NewEncoder(e.out)
	err = e.eachFile(ctx, fs, func(f store.File) error {
		found = true
		one := exported{Path: f.Path, Rev: f.Rev, JSON: origin.ToJSON(f.Fields), Session: l.sessionOf(&f), Body: jsonlines.NewBody(f.Value)}
		if l.lifetimeOf(f.Path) > 0 {
			one.Event = "set " + l.links[f.Path]
		}
		return enc.Encode(one)
	})
	return found, err
}

// lives knows which files of a tree its cluster deletes by itself: with a session, or after a lifetime.
type lives struct {
	sessions store.SessionFiles
	links    map[string]string // the content of their files in ctl.Links, by path
}

// read reads all that there is to know. The caller finds damage when it reads the files themselves.
func (l *lives) read(find finder) error {
	ownFiles, err := parseGlob(ctl.Dir + "/**")
	if err != nil {
		return err
	}
	l.links = make(map[string]string)
	for f, err := range find(ownFiles) {
		if err != nil {
			continue
		}
		l.sessions.Note(f.Path, f.Value)
		if path, ok := strings.CutPrefix(f.Path, ctl.Links); ok {
			l.links[path] = string(f.Value)
		}
	}
	return nil
}

// sessionOf returns the session that a file belongs to, or "".
func (l *lives) sessionOf(f *store.File) string {
	if l.lifetimeOf(f.Path) > 0 || !l.sessions.Has(f.Path, f.Value) {
		return ""
	}
	return cmp.Or(l.links[f.Path], string(f.Value))
}

// lifetimeOf returns the lifetime of a file, or 0.
func (l *lives) lifetimeOf(path string) time.Duration {
	lifetime, _ := ctl.ParseLifetime(l.links[path])
	return lifetime
}

// withoutCtl yields the files that match a glob, except for /ctl, and fills l before. Files of sessions, such as held locks and
// registered servers, are left out unless sessions is true: in another cluster no session would delete them.
func (e *env) withoutCtl(find finder, g store.Glob, l *lives, sessions bool) files {
	return func(yield func(store.File, error) bool) {
		if err := l.read(find); err != nil {
			yield(store.File{}, err)
			return
		}
		left := 0
		for f, err := range find(g) {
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
