package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
)

// SessionVerb is "doozer session".
var SessionVerb = subcmd.Verb{
	Name: "session", Args: "<command...>", Runs: true, GroupFlags: addSessionFlags,
	Force: "overwrite existing files",
	Brief: "hold a session while a command runs",
	Help: `Creates a session, writes the ephemeral files of -set, and runs the command. The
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
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var files []string
		fs.Func("set", "write a session file, `path=value`; repeatable",
			func(file string) error {
				files = append(files, file)
				return nil
			})
		persistent := fs.Bool("persistent", false, "keep the session until the cluster ends it")
		return func(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
			inv.Config.Persistent = *persistent
			return runInSession(ctx, inv, files)
		}
	},
}

// runInSession writes the files of -set, and runs the command, in a new session.
func runInSession(ctx context.Context, inv *subcmd.Invocation, files []string) error {
	for _, file := range files {
		path, _, ok := strings.Cut(file, "=")
		if !ok {
			return subcmd.UsageError("-set takes path=value")
		}
		if err := validate.Path(path, false); err != nil {
			return err
		}
	}

	rev := int64(client.Missing)
	if inv.Force {
		rev = client.Clobber
	}
	err := inv.Connect(ctx, true)
	if err != nil {
		return err
	}
	return withSession(ctx, inv, true, func(h *heldCommand) error {
		for _, file := range files {
			path, value, _ := strings.Cut(file, "=")
			if _, err := h.session.Set(ctx, path, rev, []byte(value)); err != nil {
				return subcmd.NameRequest("session -set "+path, err)
			}
		}
		return h.runCommand()
	})
}

// SessionsVerb is "doozer sessions".
var SessionsVerb = subcmd.Verb{
	Name: "sessions", AtRev: true, AtNode: true, Formats: "json",
	Brief: "list sessions, with their files",
	Help: `Lists the sessions. -o json adds the paths of their files.

    $ doozer sessions
    SESSION                     FILES  ENDS  LABEL
    7NWSOX2WJ4UJQLMYLVKT3TBUHQ  2      4s    job[311]@web7

- ENDS: when the session expires without a renewal, including a lock-delay.
  Clock skew affects this figure.
`,
	Run: printSessions,
}

func printSessions(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
	set, isComplete, err := readOwners(ctx, inv)
	if err != nil {
		return err
	}

	if !isComplete {
		inv.Report("this user sees only the sessions of files that it may read")
	}
	t := inv.NewTable("SESSION", "FILES", "ENDS", "LABEL")
	for _, s := range set.Sessions() {
		object := struct {
			Session  string    `json:"session"`
			Label    string    `json:"label,omitempty"`
			Deadline time.Time `json:"deadline"`
			Files    []string  `json:"files"`
		}{s.Name, s.Label, s.Deadline.UTC(), append([]string{}, s.Files...)} // an empty list, not null, in JSON
		t.AddRow(object, s.Name, len(s.Files), time.Until(s.Deadline).Round(time.Second), cli.PrintableValue(s.Label))
	}
	t.Print()
	return nil
}

// EsetVerb is "doozer eset".
var EsetVerb = subcmd.Verb{
	Name: "eset", Args: "<path> <rev> <session>", Min: 3, Max: 3, Compares: true, Formats: "json", Durable: true,
	TakesLocks: true,
	Brief:      "write an ephemeral file",
	Help: `Like "doozer set", but the file is deleted when the session ends. See "doozer
session".

    $ hostname | doozer eset /services/web/a 0 $DOOZER_SESSION
    27

- Exit status 22: no such session.
`,
	Run: setSessionFile,
}

func setSessionFile(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	body, err := inv.ReadBody(ctx)
	if err != nil {
		return err
	}
	rev, err := inv.Writer().SetEphemeral(ctx, args[0], *inv.Rev, body, args[2])
	if errors.Is(err, client.ErrNoEnt) {
		return fmt.Errorf("%w: there is no session %s", err, args[2])
	}
	if err != nil {
		return err
	}
	return inv.PrintRev(args[0], rev)
}

// CheckinVerb is "doozer checkin".
var CheckinVerb = subcmd.Verb{
	Name: "checkin", Args: "<session> <rev>", Min: 2, Max: 2, Compares: true,
	Brief: "create a session, or renew it",
	Help: `With 0, creates the session. With -1, or the revision of /ctl/sess/<session>,
renews it, and exits after half a lease. "doozer session" is simpler.

    $ doozer checkin me 0 && while doozer checkin me -1; do :; done

- Exit status 5: with 0, the session exists; otherwise it has ended, or was
  renewed after <rev>.
`,
	Run:      renewSession,
	Complete: subcmd.ByPosition(),
}

func renewSession(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	err := inv.Client.Checkin(ctx, args[0], *inv.Rev)
	switch {
	case !errors.Is(err, client.ErrRevMismatch):
		return err
	case *inv.Rev == client.Missing:
		return subcmd.Mismatchf("checkin %s: the session already exists", args[0])
	case *inv.Rev == client.Clobber:
		return subcmd.Mismatchf("checkin %s: there is no such session", args[0])
	}
	return subcmd.Mismatchf("checkin %s: there is no such session, or it was renewed after that revision", args[0])
}
