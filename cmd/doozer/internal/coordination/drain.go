package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
)

// DrainVerb is "doozer drain". The node applies the rules, which are in internal/meta/services.
var DrainVerb = subcmd.Verb{
	Name: "drain", Args: "[<instance>...]", Max: -1, Durable: true,
	Force: "also drain the last instance of a service, without a question",
	Brief: "take instances of services out of rotation",
	Help: `Unlists instances while their servers keep running, and exits when they are
unlisted. Name an instance by its path, by web/a for /services/web/a, or by its
address. "doozer undrain" puts it back.

    $ doozer drain -m 'new disk' -ttl 2h web/a
    /services/web/a is drained
    $ doozer drain -m 'kernel update' -host 10.0.0.1
    /services/api/a is drained
    /services/web/a is drained

- An instance can be drained by name and with its host at once. It returns when
  the last drain ends. Repeating a drain replaces its TTL and its reason, and
  the earlier reason stays visible.
- The mark, /ctl/drained/<path>, outlasts restarts of the server. After its TTL,
  the instance can take a few seconds to return.
- It can be set before the server registers. Unless a server of that name has
  left within the last day, a terminal asks first, and a script needs -new.
- It needs permission to write the instance's path.
- If a service would lose the last instance that you can see, it asks before it
  sets any mark. A script needs -f. Concurrent drains cannot empty a service.
- It refuses a file that belongs to no session: delete that file instead.
- -host also drains a server that registers at the host later, if you may write
  its path.
- -host searches only what you may read in /services. It fails for a file
  without a session, and drains the other instances.
- Exit status 22: no server is registered under a name, or -host matches no
  instance. Nothing was drained.
- Exit status 124: a server that writes its file itself has not reacted within
  15 s, or within -t. Its mark stays.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var d drain
		d.targets.addFlags(fs)
		fs.BoolVar(&d.request.DryRun, "dry-run", false, dryRunHelp)
		fs.BoolVar(&d.request.New, "new", false, "also drain a name that no server has registered, without a question")
		fs.Var(subcmd.LimitFlag(&d.ttl), "ttl", "the TTL: put the instances back after this `time`, as in 90 or 2h")
		return d.run
	},
}

// drain is one run of "doozer drain". It implements drainReporter.
type drain struct {
	targets drainTargets
	ttl     time.Duration
	request proto.DrainRequest
}

func (d *drain) run(ctx context.Context, inv *subcmd.Invocation, args []string) (err error) {
	if err := ctl.CheckLifetime(d.ttl); d.ttl != 0 && err != nil {
		return subcmd.UsageError("-ttl: " + err.Error())
	}
	q := &d.request
	if q.Paths, err = d.targets.find(ctx, inv, args); err != nil {
		return err
	}
	q.Host, q.Reason, q.TTLMS, q.Force = d.targets.host, inv.Reason(), d.ttl.Milliseconds(), inv.Force

	result, err := d.send(ctx, inv)
	if err == nil {
		err = d.targets.reportHost(ctx, inv, result)
	}
	switch {
	case err != nil:
		return err
	case !q.DryRun:
		return reportDrains(ctx, inv, result, d)
	}
	for _, file := range result.Unknown {
		inv.Warn("no server is registered as %s: without -dry-run, this needs -new or a confirmation", file)
	}
	if result.Last != nil {
		inv.Warn("%s: without -dry-run, this needs -f or a confirmation", describeLosses(result.Last))
	}
	return previewDrains(inv, result, d)
}

// send sends the request. If a guard refuses it, send asks the user, and sends it again.
func (d *drain) send(ctx context.Context, inv *subcmd.Invocation) (result *proto.DrainResult, err error) {
	for range subcmd.Attempts {
		result, err = sendDrains(ctx, inv, d.request)
		refusal, _ := errors.AsType[*client.Error](err)
		if refusal == nil || refusal.Reason != proto.ReasonLastInstance && refusal.Reason != proto.ReasonUnknownInstance {
			break
		}
		if err := d.confirm(ctx, inv); err != nil {
			return nil, err
		}
	}
	return result, err
}

const nothingDrained = "nothing was drained"

// confirm returns an error unless the user agrees to all that the guards refuse. It adds the user's answers to
// the request.
func (d *drain) confirm(ctx context.Context, inv *subcmd.Invocation) error {
	dryRun := d.request
	dryRun.DryRun = true
	plan, err := sendDrains(ctx, inv, dryRun)
	if err != nil {
		return err
	}

	// The name may be mistyped, and the server that was meant would then stay listed.
	for _, file := range plan.Unknown {
		unknown := "no server is registered as " + file
		if !cli.IsTerminal(inv.In) {
			return subcmd.ErrorLike(client.ErrNoEnt, "%s: see doozer services; -new drains the one that registers later", unknown)
		}
		if err := inv.Confirm(ctx, unknown+". Drain the one that registers later?", nothingDrained); err != nil {
			return err
		}
		d.request.New = true
	}
	if plan.Last == nil {
		return nil
	}

	loss, pronoun := describeLosses(plan.Last), "it"
	if len(plan.Instances) > 1 {
		pronoun = "them"
	}
	if !cli.IsTerminal(inv.In) {
		return subcmd.UsageError(loss + ": -f drains " + pronoun + " anyway")
	}
	for _, last := range plan.Last {
		d.request.MayEmpty = append(d.request.MayEmpty, path.Dir(last[0]))
	}
	return inv.Confirm(ctx, loss+". Drain "+pronoun+"?", nothingDrained)
}

// describeLosses says which services would lose their last instances. byService has a list for each one.
func describeLosses(byService [][]string) string {
	losses := make([]string, len(byService))
	for i, last := range byService {
		losses[i] = services.DescribeLoss(last...)
	}
	return strings.Join(losses, "; ")
}

func (*drain) preview(inv *subcmd.Invocation, in proto.DrainedInstance) error {
	reportSpecialCases(inv, in, "would replace")
	return inv.Printf("%s would be drained\n", in.Path)
}

// reportSpecialCases tells the user of the earlier drains of a service instance, and if no server is
// registered as that instance. replaces is the verb for the drain that this one repeats.
func reportSpecialCases(inv *subcmd.Invocation, in proto.DrainedInstance, replaces string) {
	for _, earlier := range in.Ended {
		inv.Report("%s: this %s %s", in.Path, replaces, nameDrain(earlier))
	}
	for _, other := range in.Kept {
		inv.Report("%s also has %s", in.Path, nameDrain(other))
	}
	if in.NoServer {
		inv.Report("no server is registered as %s; the mark applies when one registers", in.Path)
	}
}

func (*drain) isSettled(r *services.Record) bool { return r.Status().State != services.Draining }

func (*drain) report(inv *subcmd.Invocation, in proto.DrainedInstance, r *services.Record) error {
	switch {
	case !r.DrainMark.Exists():
		return subcmd.Mismatchf("%s is not drained: its mark has expired, or was deleted meanwhile", r.Path)
	case r.IsRegistered() && !r.ConfirmsDrain():
		state := "is still listed"
		if !r.Listed.Exists() {
			state = "would be listed again once it is healthy"
		}
		return fmt.Errorf("%s %s: %w. The mark stays until: doozer undrain %[1]s", r.Path, state, errNoReaction)
	}
	reportSpecialCases(inv, in, "has replaced")
	return inv.Printf("%s is drained\n", r.Path)
}
