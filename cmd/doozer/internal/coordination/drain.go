package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
)

// DrainVerb is "doozer drain". internal/meta/services/drain.go explains how a server learns that it is
// drained.
var DrainVerb = subcmd.Verb{
	Name: "drain", Args: "[<instance>...]", Max: -1, Durable: true,
	Force: "also drain the last instance of a service, or an unknown name, without a question",
	Brief: "take instances of services out of rotation",
	Help: `Unlists instances while their servers keep running, and exits when the servers
have confirmed that. Name an instance by its path, by web/a for /services/web/a,
or by its address. "doozer undrain" puts it back.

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
- It can be set before the server registers. A terminal asks first, and a script
  needs -f.
- It needs permission to write the instance's path.
- If a service would lose the last instance that you can see, it asks before it
  sets any mark. A script needs -f. Concurrent drains cannot empty a service.
- It refuses a file that belongs to no session: delete that file instead.
- It writes the instance's file again, so the log has a set before the del.
- -host covers only the instances that are there now. A server that registers
  later under a new name is listed.
- -host searches only what you may read in /services. It fails for a file
  without a session, and drains the other instances.
- Exit status 22: no server is registered under a name, or -host matches no
  instance. Nothing was drained.
- Exit status 124: a server has not reacted within 15 s, or within -t. Its mark
  stays.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		d := drain{mayEmpty: make(map[string]bool), mayDrainNew: make(map[string]bool)}
		d.targets.addFlags(fs)
		fs.BoolVar(&d.isDryRun, "dry-run", false, dryRunHelp)
		fs.Var(subcmd.LimitFlag(&d.ttl), "ttl", "the TTL: put the instances back after this `time`, as in 90 or 2h")
		return d.run
	},
}

// drain is one run of "doozer drain". It implements markChange.
type drain struct {
	targets  drainTargets
	ttl      time.Duration
	reason   string
	isDryRun bool
	files    []string // the paths of all instances to drain

	mayEmpty    map[string]bool // the services whose last instance the user has agreed to drain
	mayDrainNew map[string]bool // the unregistered paths that the user has confirmed
	// survivors maps each instance being drained to another instance of its service, which must stay
	// listed.
	survivors map[string]string
	plans     markPlans
}

func (d *drain) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	if err := ctl.CheckLifetime(d.ttl); d.ttl != 0 && err != nil {
		return subcmd.UsageError("-ttl: " + err.Error())
	}
	files, err := d.targets.find(ctx, inv, args)
	if err != nil {
		return err
	}
	d.files, d.reason = files, inv.Reason()
	d.plans = make(markPlans)
	var refused []error
	for _, file := range d.targets.plainFiles {
		refused = append(refused, subcmd.UsageError(services.PlainFileError(file).Error()))
	}
	if d.isDryRun {
		return previewMarks(ctx, inv, files, d, refused...)
	}
	return changeMarks(ctx, inv, files, d, refused...)
}

func (d *drain) prepare(ctx context.Context, inv *subcmd.Invocation, files []string) (services.Records, error) {
	all, err := readInstances(ctx, inv, files...)
	if err == nil {
		err = readMarkAges(ctx, inv, all.Sorted())
	}
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if err := checkDrainable(ctx, inv, all.At(file)); err != nil {
			return nil, err
		}
		added := services.NewDrain(d.targets.host, d.targets.aliases[file], d.reason, d.ttl)
		if err := d.plans.add(file, all.At(file).Drains().Add(added)); err != nil {
			return nil, err
		}
	}
	if inv.Force {
		return all, nil
	}

	for _, file := range files {
		if all[file] == nil && !d.mayDrainNew[file] {
			if err := d.confirmUnknown(ctx, inv, file); err != nil {
				return nil, err
			}
		}
	}
	return all, d.keepOneInRotation(ctx, inv, all)
}

// confirmUnknown returns an error unless the user agrees to drain a path that has neither a server nor a
// mark. The name may be mistyped, and the server that was meant would then stay listed.
func (d *drain) confirmUnknown(ctx context.Context, inv *subcmd.Invocation, file string) error {
	unknown := "no server is registered as " + file
	switch {
	case d.isDryRun:
		inv.Warn(needsForce, unknown)
		return nil
	case !cli.IsTerminal(inv.In):
		return subcmd.ErrorLike(client.ErrNoEnt, "%s: see doozer services; -f drains the one that registers later", unknown)
	}
	d.mayDrainNew[file] = true
	return inv.Confirm(ctx, unknown+". Drain the one that registers later?", nothingDrained)
}

const (
	nothingDrained = "nothing was drained"
	needsForce     = "%s: without -dry-run, this needs -f or a confirmation"
)

// keepOneInRotation picks, for each listed target, a survivor: another instance of the service that
// stays listed. The transaction checks the survivor, so that concurrent drains cannot empty a service.
// If there is no survivor, the user has to confirm the drain.
func (d *drain) keepOneInRotation(ctx context.Context, inv *subcmd.Invocation, targets services.Records) error {
	byDir := make(map[string][]*services.Record)
	for _, r := range targets.Sorted() {
		if dir := path.Dir(r.Path); r.Listed.Exists() && !d.mayEmpty[dir] {
			byDir[dir] = append(byDir[dir], r)
		}
	}

	d.survivors = make(map[string]string)
	var dirs, losses []string
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		survivor, err := d.findSurvivor(ctx, inv, dir)
		if err != nil {
			return err
		}
		var last []string
		for _, r := range byDir[dir] {
			if survivor.StandsInFor(r) {
				d.survivors[r.Path] = survivor.Path
			} else {
				last = append(last, r.Path)
			}
		}
		if last != nil {
			dirs, losses = append(dirs, dir), append(losses, services.DescribeLoss(last...))
		}
	}
	if dirs == nil {
		return nil
	}

	loss, pronoun := strings.Join(losses, "; "), "it"
	if len(d.files) > 1 {
		pronoun = "them"
	}
	if d.isDryRun {
		inv.Warn(needsForce, loss)
		return nil
	}
	if !cli.IsTerminal(inv.In) {
		return subcmd.UsageError(loss + ": -f drains " + pronoun + " anyway")
	}
	for _, dir := range dirs {
		d.mayEmpty[dir] = true
	}
	return inv.Confirm(ctx, loss+". Drain "+pronoun+"?", nothingDrained)
}

// findSurvivor returns an instance of the service in dir that stays listed after this drain, preferably
// one with a valid address. It returns an empty record if there is none.
func (d *drain) findSurvivor(ctx context.Context, inv *subcmd.Invocation, dir string) (*services.Record, error) {
	others, err := readInstances(ctx, inv, subcmd.DirPrefix(dir)+"*")
	if err != nil {
		return nil, err
	}
	// Instances at the drained host that are listed without a session cannot keep the service available
	// either, since their servers stop with the host.
	return others.Survivor(slices.Concat(d.files, d.targets.plainFiles)...), nil
}

func (d *drain) addSteps(r *services.Record, txn *client.Txn) {
	if survivor := d.survivors[r.Path]; survivor != "" {
		txn.Check(survivor, client.Clobber).Check(ctl.Drained+survivor, client.Missing)
	}
	wakeServer(r, txn)
	d.plans[r.Path].addSteps(r, txn)
}

func (*drain) writesFor(*services.Record) bool { return true }

func (d *drain) preview(inv *subcmd.Invocation, r *services.Record) error {
	d.reportSpecialCases(inv, r, "would replace")
	return inv.Printf("%s would be drained\n", r.Path)
}

// reportSpecialCases tells the user of the earlier drains of a service instance, and if no server is
// registered as that instance. replaces is the verb for the drain that this one repeats.
func (d *drain) reportSpecialCases(inv *subcmd.Invocation, r *services.Record, replaces string) {
	for _, earlier := range d.plans[r.Path].Ended {
		inv.Report("%s: this %s %s", r.Path, replaces, nameDrain(earlier))
	}
	for _, other := range d.plans[r.Path].Kept {
		inv.Report("%s also has %s", r.Path, nameDrain(other))
	}
	if !r.IsRegistered() {
		inv.Report("no server is registered as %s; the mark applies when one registers", r.Path)
	}
}

func (*drain) isSettled(r *services.Record) bool { return r.Status().State != services.Draining }

func (d *drain) report(inv *subcmd.Invocation, r *services.Record) error {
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
	d.reportSpecialCases(inv, r, "has replaced")
	return inv.Printf("%s is drained\n", r.Path)
}

// checkDrainable returns an error if r cannot be drained: it is not a kind of file that a server
// registers, or a path above or below it is already drained.
func checkDrainable(ctx context.Context, inv *subcmd.Invocation, r *services.Record) error {
	switch err := r.CheckDrainable(); {
	case err != nil:
		return subcmd.UsageError(err.Error())
	case !r.IsRegistered() && path.Dir(r.Path) == services.DefaultDir:
		return notInstanceError(r.Path)
	case r.DrainMark.Exists():
		return nil
	}

	other, err := findMarkInTheWay(ctx, inv, r.Path)
	if other == "" {
		return err
	}
	refusal := client.ErrNotDir
	if len(other) > len(r.Path) {
		refusal = client.ErrIsDir
	}
	return subcmd.ErrorLike(refusal, "the drain mark of %s is in the way of %s; to remove it: doozer undrain %[1]s",
		other, r.Path)
}

// findMarkInTheWay returns a path below or above file that has a drain mark, or "". A path cannot
// be both a file and a directory.
func findMarkInTheWay(ctx context.Context, inv *subcmd.Invocation, file string) (string, error) {
	var globs []string
	_, rev, err := inv.Client.Stat(ctx, ctl.Drained+file)
	if err != nil {
		return "", err
	}
	if rev == client.Dir { // search only an existing directory, or the node may log a refusal
		globs = append(globs, file+"/**")
	}
	for dir := path.Dir(file); dir != "/"; dir = path.Dir(dir) {
		globs = append(globs, dir)
	}
	for _, glob := range globs {
		for f, err := range inv.Client.Walk(ctx, ctl.Drained+glob) {
			if err == nil && !strings.HasSuffix(glob, "*") && f.Path != ctl.Drained+glob {
				break // a parent directory has no mark of its own, only those of other files
			}
			if err == nil {
				return strings.TrimPrefix(f.Path, ctl.Drained), nil
			}
			if !errors.Is(err, client.ErrPermission) {
				return "", err
			}
		}
	}
	return "", nil
}
