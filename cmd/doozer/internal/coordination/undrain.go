package coordination

import (
	"context"
	"flag"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/services"
)

// UndrainVerb is "doozer undrain".
var UndrainVerb = subcmd.Verb{
	Name: "undrain", Args: "[<instance>...]", Max: -1, Durable: true,
	Brief: "put drained instances back into rotation",
	Help: `Deletes the marks of "doozer drain", and exits when the servers have noticed
that. It takes the same names. An unhealthy instance is listed only when its
check succeeds.

    $ doozer undrain web/a
    /services/web/a is listed

- -host deletes the marks of "drain -host" with the same host, also before the
  servers have registered again. It names the other marks there, which stay.
  A mark that does not record how it was set is deleted too.
- The hosts in an instance's ADDRESS and OWNER count as the same host, unless
  "drain -host" was run for both.
- Exit status 22: there is neither such an instance nor a mark.
- Exit status 124: a server has not reacted within 15 s, or within -t.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		u := undrain{targets: drainTargets{isUndrain: true}}
		u.targets.addFlags(fs)
		fs.BoolVar(&u.isDryRun, "dry-run", false, dryRunHelp)
		return u.run
	},
}

// undrain is one run of "doozer undrain". It implements markChange.
type undrain struct {
	targets  drainTargets
	isDryRun bool
}

func (u *undrain) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	files, err := u.targets.find(ctx, inv, args)
	if err != nil {
		return err
	}
	if u.isDryRun {
		return previewMarks(ctx, inv, files, u)
	}
	return changeMarks(ctx, inv, files, u)
}

func (u *undrain) prepare(ctx context.Context, inv *subcmd.Invocation, files []string) (services.Records, error) {
	all, err := readInstances(ctx, inv, files...)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if all[file] != nil || u.targets.host != "" { // a drain that -host has found may have expired since
			continue
		}
		// An error of Stat is ignored, since its result only selects the error message.
		if _, rev, _ := inv.Client.Stat(ctx, ctl.Drained+file); rev == client.Dir {
			return nil, notInstanceError(file)
		}
		return nil, subcmd.ErrorLike(client.ErrNoEnt, "%s is neither registered nor drained", file)
	}
	return all, nil
}

func (u *undrain) writesFor(r *services.Record) bool {
	return r.DrainMark.Exists() && !u.targets.leavesMark(r)
}

func (u *undrain) preview(inv *subcmd.Invocation, r *services.Record) error {
	switch {
	case u.writesFor(r):
		return inv.Printf("%s would be undrained\n", r.Path)
	case u.targets.leavesMark(r):
		u.targets.reportLeftMark(inv, r)
	default:
		inv.Report("%s is not drained", r.Path)
	}
	return nil
}

func (u *undrain) addSteps(r *services.Record, txn *client.Txn) {
	if !u.writesFor(r) {
		return
	}
	if r.IsRegistered() { // an unregistered path has no server to wake, and may be a directory
		wakeServer(r, txn)
	}
	txn.Del(r.DrainMark.Path, r.DrainMark.Rev)
}

func (*undrain) isSettled(r *services.Record) bool { return !r.ConfirmsDrain() || r.DrainMark.Exists() }

func (u *undrain) report(inv *subcmd.Invocation, r *services.Record) error {
	switch s := r.Status(); {
	case u.targets.leavesMark(r):
		u.targets.reportLeftMark(inv, r)
		return nil
	case r.DrainMark.Exists():
		return subcmd.Mismatchf("%s was drained again meanwhile", r.Path)
	case r.ConfirmsDrain():
		return fmt.Errorf("%s has no mark, but is still unlisted: %w", r.Path, errNoReaction)
	case !r.IsRegistered():
		return inv.Printf("%s is not drained, and no server is registered\n", r.Path)
	case s.State == services.Unhealthy:
		return inv.Printf("%s is not drained, but unhealthy: %s\n", r.Path, cli.PrintableValue(s.Reason))
	case s.State == services.Unusable:
		inv.Warn("%s is unusable: %s", r.Path, cli.PrintableValue(s.Reason))
	}
	return inv.Printf("%s is listed\n", r.Path)
}
