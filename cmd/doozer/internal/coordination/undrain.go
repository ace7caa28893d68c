package coordination

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
)

// UndrainVerb is "doozer undrain".
var UndrainVerb = subcmd.Verb{
	Name: "undrain", Args: "[<instance>...]", Max: -1, Durable: true,
	Brief: "put drained instances back into rotation",
	Help: `Ends drains, and exits when the servers have noticed that. It takes the same
names as "doozer drain". An instance returns when its last drain ends, and is
listed once it is healthy.

    $ doozer undrain web/a
    /services/web/a is listed

- A name ends only the drain by that name.
- -host ends only the drains of "drain -host" with the same host, also before
  the servers have registered again. It also deletes a mark that does not
  record how it was set.
- The hosts in an instance's ADDRESS and OWNER count as the same host, unless
  "drain -host" was run for both.
- Standard error says whose drain has ended, and which drains remain. The exit
  status is 0 even if one remains.
- Exit status 5: a named instance has no drain by name, and its host's drain
  remains.
- Exit status 22: there is neither such an instance nor a mark.
- Exit status 124: a server has not reacted within 15 s, or within -t.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		u := undrain{targets: drainTargets{isUndrain: true}, plans: make(markPlans)}
		u.targets.addFlags(fs)
		fs.BoolVar(&u.isDryRun, "dry-run", false, dryRunHelp)
		return u.run
	},
}

// undrain is one run of "doozer undrain". It implements markChange.
type undrain struct {
	targets  drainTargets
	isDryRun bool
	plans    markPlans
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
	if err == nil {
		err = readMarkAges(ctx, inv, all.Sorted())
	}
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if err := u.plans.add(file, all.At(file).Drains().End(u.targets.host)); err != nil {
			return nil, err
		}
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
	plan := u.plans[r.Path]
	return r.DrainMark.Exists() && (len(plan.Ended) > 0 || len(plan.Kept) == 0)
}

func (u *undrain) preview(inv *subcmd.Invocation, r *services.Record) error {
	switch stays := reportUndrain(inv, r.Path, u.plans[r.Path].DrainChange, "would end"); {
	case !r.DrainMark.Exists():
		inv.Report("%s is not drained", r.Path)
	case !stays:
		return inv.Printf("%s would be undrained\n", r.Path)
	}
	return nil
}

// reportUndrain tells the user which drains of an instance end, and which remain. It reports whether any
// remains. ends is the verb for the former.
func reportUndrain(inv *subcmd.Invocation, file string, change services.DrainChange, ends string) (stays bool) {
	for _, ended := range change.Ended {
		inv.Report("%s: this %s %s", file, ends, nameDrain(ended))
	}
	for _, text := range describeKept(file, change.Kept) {
		inv.Warn("%s %s", file, text)
	}
	return len(change.Kept) > 0
}

// describeKept says of each remaining drain of an instance how to end it.
func describeKept(file string, drains services.Drains) (texts []string) {
	for _, kept := range drains {
		target := file
		if kept.Host != "" {
			target = "-host " + subcmd.QuotedWord(kept.Host)
		}
		texts = append(texts, fmt.Sprintf("stays drained by %s; to end it: doozer undrain %s", nameDrain(kept), target))
	}
	return texts
}

func (u *undrain) addSteps(r *services.Record, txn *client.Txn) {
	if !u.writesFor(r) {
		return
	}
	// An unregistered path has no server to wake, and may be a directory.
	if u.plans[r.Path].mark == nil && r.IsRegistered() {
		wakeServer(r, txn)
	}
	u.plans[r.Path].addSteps(r, txn)
}

func (*undrain) isSettled(r *services.Record) bool { return !r.ConfirmsDrain() || r.DrainMark.Exists() }

func (u *undrain) report(inv *subcmd.Invocation, r *services.Record) error {
	plan := u.plans[r.Path]
	if now := r.Drains().End(u.targets.host); len(plan.Kept) == 0 && len(now.Ended) == 0 {
		plan.Kept = now.Kept // an independent drain may have begun meanwhile
	}
	if len(plan.Ended) == 0 && len(plan.Kept) > 0 && u.targets.host == "" {
		kept := strings.Join(describeKept(r.Path, plan.Kept), ". It also ")
		return subcmd.Mismatchf("%s has no drain by name, and %s", r.Path, kept)
	}
	stays := reportUndrain(inv, r.Path, plan.DrainChange, "has ended")
	switch s := r.Status(); {
	case stays:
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
