package admin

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
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// EndSessionsVerb is "doozer end-sessions".
var EndSessionsVerb = subcmd.Verb{
	Name: "end-sessions", Args: "<user or address>", Min: 1, Max: 1, Durable: true, Formats: "json",
	TakesLocks: true,
	Force:      "end the sessions without confirmation",
	Brief:      "end all sessions of a user",
	Help: `Ends the sessions and the etcd leases of a user, and deletes their files. It
shows them first, and asks. Needs an administrator or DOOZER_RWSECRET.

    $ doozer end-sessions -dry-run jobs
    SESSIONS  FILES  LABEL
    41200     0      import[311]@web7
    1         1      worker[98]@web7
    deletes /jobs/leader/7NWSOX2WJ4UJQLMYLVKT3TBUHQ-1
    would end 41201 sessions of jobs, and delete 1 file
    $ doozer end-sessions -f -unused jobs

- A lock passes on once its holder has had time to stop: see
  "doozer help doc/lock-reference.md#end-a-session".
- -unused spares a session that gets a file while the command runs. To ensure
  that, it needs a moment without other writes, and tries until it finds one.
- For clients without a user, give their address, as "doozer status" prints it.
- The user may have been removed.
- Sessions that begin after the list was read stay.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		isDryRun := fs.Bool("dry-run", false, "print the sessions and all their files, and end nothing")
		onlyUnused := fs.Bool("unused", false, "only the sessions that have no file")
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			return endSessions(ctx, inv, args[0], ending{onlyUnused: *onlyUnused}, *isDryRun)
		}
	},
	Complete: subcmd.ByPosition(userOrGroup),
}

// usersSession is a session of the user, or a lease whose session is missing.
type usersSession struct {
	path    string
	created int64 // tells the session from a later one with the same name; 0 if unknown
	label   string
	files   []string
}

// sessionsPlan has the sessions to end, by name.
type sessionsPlan map[string]*usersSession

func endSessions(ctx context.Context, inv *subcmd.Invocation, user string, e ending, isDryRun bool) error {
	if !isDryRun && !inv.Force && !cli.IsTerminal(inv.In) {
		return subcmd.UsageError("standard input is not a terminal, so end-sessions cannot ask: " +
			"-dry-run shows the sessions, and -f ends them without confirmation")
	}
	disks, err := inv.BeginDiskWait(ctx)
	if err != nil {
		return err
	}
	rev, err := inv.PresentRev(ctx)
	if err != nil {
		return err
	}
	plan, err := planSessions(ctx, inv, user, rev)
	if errors.Is(err, client.ErrPermission) {
		return fmt.Errorf("%w: only an administrator can end the sessions of a user", err)
	} else if err != nil {
		return err
	}
	e.plan, e.rev = plan, rev
	if e.onlyUnused {
		maps.DeleteFunc(plan, func(_ string, s *usersSession) bool { return len(s.files) > 0 })
	}

	result := plan.summarize(user, isDryRun)
	sessions, files := cli.Plural(len(plan), "session", "sessions")+" of "+user, subcmd.FilesText(len(result.Files))
	if inv.Format != subcmd.InJSON && len(plan) > 0 {
		result.printPreview(inv)
	}
	if isDryRun {
		return inv.PrintLine(result, "would end %s, and delete %s", sessions, files)
	}
	if !inv.Force && len(plan) > 0 {
		if err := inv.Out.Flush(); err != nil {
			return err
		}
		if err := inv.Confirm(ctx, fmt.Sprintf("End %s, and delete %s?", sessions, files), "nothing was ended"); err != nil {
			return err
		}
	}

	if err := e.carryOut(ctx, inv); err != nil {
		return fmt.Errorf("not all sessions have ended, so repeat the command: %w", err)
	}
	if err := disks.AwaitSaved(ctx); err != nil {
		return err
	}
	result = plan.summarize(user, false)
	return inv.PrintLine(result, "ended %s of %s, and deleted %s",
		cli.Plural(len(plan), "session", "sessions"), user, subcmd.FilesText(len(result.Files)))
}

// isOf reports whether the user, or a client without a user at that address, has written f last.
func isOf(f *client.File, user string) bool {
	_, author := f.Origin()
	return author != "" && origin.UserOrAddr(author) == user
}

// planSessions reads the sessions of a user, and their files, at a revision.
func planSessions(ctx context.Context, inv *subcmd.Invocation, user string, rev int64) (sessionsPlan, error) {
	plan, others := make(sessionsPlan), make(map[string]bool)
	for f, err := range inv.Client.Walk(ctx, ctl.Sessions+"/**", client.At(rev)) {
		if err != nil {
			return nil, err
		}
		if name := f.Path[len(ctl.Sessions)+1:]; isOf(&f, user) {
			label := ctl.ParseSession(string(f.Value[:min(len(f.Value), 2*ctl.MaxLabel)])).Label
			plan[name] = &usersSession{path: f.Path, created: f.Created, label: label}
		} else {
			others[name] = true
		}
	}

	for f, err := range inv.Client.Walk(ctx, ctl.Links+"/**", client.At(rev)) {
		if err != nil {
			return nil, err
		}
		name, isLease := strings.CutPrefix(f.Path, ctl.SessionLease(""))
		if owner := plan[string(f.Value)]; owner != nil {
			owner.files = append(owner.files, ctl.Linked(f.Path))
		} else if isLease && plan[name] == nil && !others[name] && isOf(&f, user) {
			plan[name] = &usersSession{path: f.Path, created: f.Created, label: "a lease without a session"}
		}
	}

	for f, err := range inv.Client.Walk(ctx, store.OldLockDir+"/**", client.At(rev)) {
		if err != nil {
			return nil, err
		}
		plan.addFile(string(f.Value), f.Path)
	}
	return plan, nil
}

// addFile notes a file of a session, if the plan has that session.
func (plan sessionsPlan) addFile(session, file string) {
	if owner := plan[session]; owner != nil && !slices.Contains(owner.files, file) {
		owner.files = append(owner.files, file)
	}
}

// lockEntries returns the sessions' files in the queues of locks, sorted.
func (plan sessionsPlan) lockEntries() (entries []string) {
	for name, s := range plan {
		for _, file := range s.files {
			if ctl.LockOf(file, name) != "" {
				entries = append(entries, file)
			}
		}
	}
	slices.Sort(entries)
	return entries
}

// sessionsSummary is the output of end-sessions.
type sessionsSummary struct {
	User     string         `json:"user"`
	Sessions int            `json:"sessions"`
	Labels   []labelSummary `json:"labels"` // the most frequent first
	Files    []string       `json:"files"`
	DryRun   bool           `json:"dry_run,omitempty"`
}

// labelSummary counts the sessions that have one label, and their files.
type labelSummary struct {
	Label    string `json:"label"`
	Sessions int    `json:"sessions"`
	Files    int    `json:"files"`
}

func (plan sessionsPlan) summarize(user string, isDryRun bool) sessionsSummary {
	sum := sessionsSummary{user, len(plan), []labelSummary{}, []string{}, isDryRun}
	byLabel := make(map[string]labelSummary)
	for _, s := range plan {
		l := byLabel[s.label]
		byLabel[s.label] = labelSummary{s.label, l.Sessions + 1, l.Files + len(s.files)}
		sum.Files = append(sum.Files, s.files...)
	}
	for _, label := range slices.Sorted(maps.Keys(byLabel)) {
		sum.Labels = append(sum.Labels, byLabel[label])
	}
	slices.SortStableFunc(sum.Labels, func(a, b labelSummary) int { return b.Sessions - a.Sessions })
	slices.Sort(sum.Files)
	return sum
}

// shortPreview is how many labels and how many files the preview shows without -dry-run.
const shortPreview = 10

func (sum *sessionsSummary) printPreview(inv *subcmd.Invocation) {
	labels, files := sum.Labels, sum.Files
	if !sum.DryRun {
		labels, files = labels[:min(len(labels), shortPreview)], files[:min(len(files), shortPreview)]
	}
	t := inv.NewTable("SESSIONS", "FILES", "LABEL")
	for _, l := range labels {
		t.AddRow(l, l.Sessions, l.Files, cli.PrintableValue(l.Label))
	}
	t.Print()
	for _, path := range files {
		fmt.Fprintln(inv.Out, "deletes", path)
	}
	if len(labels) < len(sum.Labels) || len(files) < len(sum.Files) {
		fmt.Fprintln(inv.Out, "and more: -dry-run prints all")
	}
}

// hasLeftovers reports whether the cluster is still cleaning up after one of the sessions.
func (plan sessionsPlan) hasLeftovers(ctx context.Context, c *client.Client) (bool, error) {
	for f, err := range c.Walk(ctx, ctl.Ended+"/*") {
		if err != nil || plan[f.Path[len(ctl.Ended)+1:]] != nil {
			return true, err
		}
	}
	return false, nil
}

// warnOfSessions says that a removed user has sessions left. They end with their leases, which can be
// very long.
func warnOfSessions(ctx context.Context, inv *subcmd.Invocation, user string) {
	count, last := 0, time.Time{}
	for f, err := range inv.Client.Walk(ctx, ctl.Sessions+"/*") {
		if err != nil {
			inv.Warn("%s may have sessions left, which doozer end-sessions %[1]s ends: %v", user, err)
			return
		}
		if !isOf(&f, user) {
			continue
		}
		count++
		if deadline := ctl.ParseSession(string(f.Value)).Deadline; deadline.After(last) {
			last = deadline
		}
	}
	if count > 0 {
		inv.Warn("%s has %s left, for up to %v. To end them now: doozer end-sessions %[1]s",
			user, cli.Plural(count, "session", "sessions"), max(time.Until(last), time.Second).Round(time.Second))
	}
}

// reportSessionFlood points to the log of sessions if these fill the store. The log of the whole tree
// leaves them out.
func reportSessionFlood(ctx context.Context, inv *subcmd.Invocation) {
	ctx, cancel := inv.WithProbeLimit(ctx)
	defer cancel()
	if st, err := inv.Client.Status(ctx); err == nil && st.SessionUse != nil && st.SessionUse.User != "" {
		inv.Report("sessions fill the store, above all those of %s. To see them begin: doozer log %s",
			st.SessionUse.User, ctl.Sessions)
	}
}
