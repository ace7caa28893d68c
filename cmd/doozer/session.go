package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

var sessionVerb = verb{
	name: "session", args: "<command...>", runs: true, hasSession: true,
	force: "overwrite existing files",
	brief: "hold a session while a command runs",
	help: `Creates a session, writes the ephemeral files of -set, and runs the command. The
files are deleted when the command exits, or doozer or its machine dies.

    $ doozer session -persistent -set /services/web/a=10.0.0.1:80 ./server

- DOOZER_SESSION has the session's name, for "doozer eset".
- After 80% of a lease without renewal, doozer signals the command to stop,
  before the files are deleted.
- With -persistent, the command and the files survive an outage of the cluster.
  But on a partitioned machine the command outlives its files.
- Exit status 75: the session was lost, and the command was stopped.
- See also "doozer help commands".
`,
	setup: func(fs *flag.FlagSet) action {
		var files []string
		fs.Func("set", "write a session file, `path=value`; repeatable",
			func(file string) error {
				files = append(files, file)
				return nil
			})
		persistent := fs.Bool("persistent", false, "keep the session until the cluster ends it")
		return func(ctx context.Context, inv *invocation, _ []string) error {
			inv.persistent = *persistent
			return inv.runInSession(ctx, files)
		}
	},
}

// runInSession writes the files of -set, and runs the command, in a new session.
func (inv *invocation) runInSession(ctx context.Context, files []string) error {
	for _, file := range files {
		path, _, ok := strings.Cut(file, "=")
		if !ok {
			return usageError("-set takes path=value")
		}
		if err := validate.Path(path, false); err != nil {
			return err
		}
	}

	rev := int64(client.Missing)
	if inv.force {
		rev = client.Clobber
	}
	err := inv.connect(ctx, true)
	if err != nil {
		return err
	}
	return inv.withSession(ctx, true, func(h *heldCommand) error {
		for _, file := range files {
			path, value, _ := strings.Cut(file, "=")
			if _, err := h.session.Set(ctx, path, rev, []byte(value)); err != nil {
				return nameRequest("session -set "+path, err)
			}
		}
		return h.runCommand()
	})
}

var sessionsVerb = verb{
	name: "sessions", atRev: true, atNode: true, formats: "json",
	brief: "list sessions, with their files",
	help: `Lists the sessions. -o json adds the paths of their files.

    $ doozer sessions
    SESSION                     FILES  ENDS  LABEL
    7NWSOX2WJ4UJQLMYLVKT3TBUHQ  2      4s    job[311]@web7

- ENDS: when the session expires without a renewal, including a lock-delay.
  Clock skew affects this figure.
`,
	run: printSessions,
}

func printSessions(ctx context.Context, inv *invocation, _ []string) error {
	o, err := inv.readOwners(ctx)
	if err != nil {
		return err
	}

	files := make(map[string][]string)
	for _, path := range o.files {
		files[o.links[path]] = append(files[o.links[path]], path)
	}

	if !o.listed {
		inv.report("this user sees only the sessions of files that it may read")
	}
	t := inv.newTable("SESSION", "FILES", "ENDS", "LABEL")
	for _, name := range slices.Sorted(maps.Keys(o.known)) {
		of := o.known[name]
		if of == nil {
			continue
		}
		object := struct {
			Session  string    `json:"session"`
			Label    string    `json:"label,omitempty"`
			Deadline time.Time `json:"deadline"`
			Files    []string  `json:"files"`
		}{name, of.Label, of.Deadline.UTC(), append([]string{}, files[name]...)} // never null
		t.addRow(object, name, len(files[name]), time.Until(of.Deadline).Round(time.Second),
			cli.PrintableValue(of.Label))
	}
	t.print()
	return nil
}

// owners are the sessions and the files that belong to them, as of one revision.
type owners struct {
	*sessionSet
	links map[string]string // from the path of a file to its session
	files []string          // with a link, in order
}

// readOwners reads all sessions and links. Users may not list the sessions, but ask for one whose
// name they know from a link.
func (inv *invocation) readOwners(ctx context.Context) (*owners, error) {
	at := inv.readOptions()
	if len(at) == 0 {
		rev, err := inv.presentRev(ctx)
		if err != nil {
			return nil, err
		}
		at = append(at, client.At(rev))
	}
	sessions, err := inv.sessionsIn(ctx, ctl.Sessions, at)
	if err != nil {
		return nil, err
	}

	o := &owners{sessionSet: sessions, links: make(map[string]string)}
	for f, err := range inv.client.Walk(ctx, ctl.Links+"/**", at...) {
		if err != nil {
			return nil, err
		}
		path, session := strings.TrimPrefix(f.Path, ctl.Links), string(f.Value)
		sessions.extendByOwnLease(path, string(f.Value))
		lives, err := sessions.has(ctx, session)
		if err != nil {
			return nil, err
		}
		if lives {
			o.links[path] = session
			o.files = append(o.files, path)
		}
	}
	return o, nil
}

// sessionSet has the sessions that have a file in a directory at a revision: ctl.Sessions or
// ctl.Ended.
type sessionSet struct {
	c      *client.Client
	dir    string
	at     []client.ReadOption
	known  map[string]*ctl.Session // by name; nil: there is no such session
	listed bool                    // all that exist are known; false: the user may not list them

	renewed map[string]time.Time // by the path of a listed session
}

// sessionsIn reads the sessions in a directory, if the user may list them.
func (inv *invocation) sessionsIn(ctx context.Context, dir string, at []client.ReadOption) (*sessionSet, error) {
	l := &sessionSet{c: inv.client, dir: dir, at: at, known: make(map[string]*ctl.Session)}
	l.renewed = make(map[string]time.Time)
	if has, err := own.Rights(ctx, inv.client); err != nil || has == proto.RightsRules {
		return l, err
	}
	l.listed = true
	for f, err := range inv.client.Walk(ctx, dir+"/*", at...) {
		if err != nil {
			return nil, err
		}
		l.known[strings.TrimPrefix(f.Path, dir+"/")] = new(ctl.ParseSession(string(f.Value)))
		l.renewed[f.Path], _ = f.Origin()
	}
	return l, nil
}

// extendByOwnLease corrects a session's deadline if the link of path is that session's own lease.
// Clients of release 1.2.0 write a deadline without their lock-delay, which that lease includes.
func (l *sessionSet) extendByOwnLease(path, link string) {
	lease, isLease := ctl.ParseLifetime(link)
	s, end := l.known[strings.TrimPrefix(path, l.dir+"/")], l.renewed[path].Add(lease)
	if isLease && s != nil && end.After(s.Deadline) {
		s.Deadline = end
	}
}

// has reports whether a session is in the set. The name can be any text.
func (l *sessionSet) has(ctx context.Context, name string) (bool, error) {
	path := l.dir + "/" + name
	if s, known := l.known[name]; known || l.listed || strings.Contains(name, "/") || store.CheckPath(path) != nil {
		return s != nil, nil
	}

	switch text, rev, err := l.c.Get(ctx, path, l.at...); {
	case errors.Is(err, client.ErrPermission), errors.Is(err, client.ErrIsDir), err == nil && rev == client.Missing:
		l.known[name] = nil
	case err != nil:
		return false, err
	default:
		l.known[name] = new(ctl.ParseSession(string(text)))
	}
	return l.known[name] != nil, nil
}

var esetVerb = verb{
	name: "eset", args: "<path> <rev> <session>", min: 3, max: 3, compares: true, formats: "json", durable: true,
	brief: "write an ephemeral file",
	help: `Like "doozer set", but the file is deleted when the session ends. See "doozer
session".

    $ hostname | doozer eset /services/web/a 0 $DOOZER_SESSION
    27

- Exit status 22: no such session.
`,
	run: setSessionFile,
}

func setSessionFile(ctx context.Context, inv *invocation, args []string) error {
	body, err := inv.readBody(ctx)
	if err != nil {
		return err
	}
	rev, err := inv.writer().SetEphemeral(ctx, args[0], *inv.rev, body, args[2])
	if errors.Is(err, client.ErrNoEnt) {
		return fmt.Errorf("%w: there is no session %s", err, args[2])
	}
	if err != nil {
		return err
	}
	return inv.printRev(args[0], rev)
}

var checkinVerb = verb{
	name: "checkin", args: "<session> <rev>", min: 2, max: 2, compares: true,
	brief: "create a session, or renew it",
	help: `With 0, creates the session. With -1, or the revision of /ctl/sess/<session>,
renews it, and exits after half a lease. "doozer session" is simpler.

    $ doozer checkin me 0 && while doozer checkin me -1; do :; done

- Exit status 5: with 0, the session exists; otherwise it has ended, or was
  renewed after <rev>.
`,
	run:      renewSession,
	complete: byPosition(),
}

func renewSession(ctx context.Context, inv *invocation, args []string) error {
	err := inv.client.Checkin(ctx, args[0], *inv.rev)
	switch {
	case !errors.Is(err, client.ErrRevMismatch):
		return err
	case *inv.rev == client.Missing:
		return mismatchf("checkin %s: there is such a session already", args[0])
	case *inv.rev == client.Clobber:
		return mismatchf("checkin %s: there is no such session", args[0])
	}
	return mismatchf("checkin %s: there is no such session, or it was renewed after that revision", args[0])
}
