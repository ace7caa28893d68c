package coordination

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
)

// UndrainVerb is "doozer undrain".
var UndrainVerb = subcmd.Verb{
	Name: "undrain", Args: "[<instance>...]", Max: -1, Durable: true,
	Brief: "put drained instances back into rotation",
	Help: `Ends drains, and exits when that has taken effect. It takes the same names as
"doozer drain". An instance returns when its last drain ends, and is listed once
it is healthy.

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
		u := undrain{targets: drainTargets{isUndrain: true}}
		u.targets.addFlags(fs)
		fs.BoolVar(&u.isDryRun, "dry-run", false, dryRunHelp)
		return u.run
	},
}

// undrain is one run of "doozer undrain". It implements drainReporter.
type undrain struct {
	targets  drainTargets
	isDryRun bool
}

func (u *undrain) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	files, err := u.targets.find(ctx, inv, args)
	if err != nil {
		return err
	}
	result, err := sendDrains(ctx, inv, proto.DrainRequest{
		Paths: files, Host: u.targets.host, End: true, Reason: inv.Reason(), DryRun: u.isDryRun,
	})
	if err == nil {
		err = u.targets.reportHost(ctx, inv, result)
	}
	switch {
	case err != nil:
		return err
	case u.isDryRun:
		return previewDrains(inv, result, u)
	}
	return reportDrains(ctx, inv, result, u)
}

func (*undrain) preview(inv *subcmd.Invocation, in proto.DrainedInstance) error {
	switch stays := reportUndrain(inv, in, "would end"); {
	case stays:
	case len(in.Ended) == 0:
		inv.Report("%s is not drained", in.Path)
	default:
		return inv.Printf("%s would be undrained\n", in.Path)
	}
	return nil
}

// reportUndrain tells the user which drains of an instance end, and which remain. It reports whether any
// remains. ends is the verb for the former.
func reportUndrain(inv *subcmd.Invocation, in proto.DrainedInstance, ends string) (stays bool) {
	for _, ended := range in.Ended {
		inv.Report("%s: this %s %s", in.Path, ends, nameDrain(ended))
	}
	for _, text := range describeKept(in.Path, in.Kept) {
		inv.Warn("%s %s", in.Path, text)
	}
	return len(in.Kept) > 0
}

// describeKept says of each remaining drain of an instance how to end it.
func describeKept(file string, drains []proto.Drain) (texts []string) {
	for _, kept := range drains {
		target := file
		if kept.Host != "" {
			target = "-host " + subcmd.QuotedWord(kept.Host)
		}
		texts = append(texts, fmt.Sprintf("stays drained by %s; to end it: doozer undrain %s", nameDrain(kept), target))
	}
	return texts
}

func (*undrain) isSettled(r *services.Record) bool { return !r.ConfirmsDrain() || r.DrainMark.Exists() }

func (u *undrain) report(inv *subcmd.Invocation, in proto.DrainedInstance, r *services.Record) error {
	if now := r.Drains().End(u.targets.host); len(in.Kept) == 0 && len(now.Ended) == 0 {
		in.Kept = now.Kept.Public() // an independent drain may have begun meanwhile
	}
	if len(in.Ended) == 0 && len(in.Kept) > 0 && u.targets.host == "" {
		kept := strings.Join(describeKept(r.Path, in.Kept), ". It also ")
		return subcmd.Mismatchf("%s has no drain by name, and %s", r.Path, kept)
	}
	stays := reportUndrain(inv, in, "has ended")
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
