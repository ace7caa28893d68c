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
	"github.com/ha/doozer/internal/services"
)

// DrainVerb is "doozer drain". internal/services/drain.go explains how a server learns that it is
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

- The mark, /ctl/drained/<path>, outlasts restarts of the server. A second drain
  replaces its reason and TTL.
- It can be set before the server registers. A terminal asks first.
- It needs permission to write the instance's path.
- If a service would lose its last instance, it asks before it sets any mark. A
  script needs -f.
- -host records the host in the marks that it creates, for "undrain -host". It
  does not replace a drain by name or of another host.
- -host searches only what you may read in /services. It fails for a file
  without a session, and drains the other instances.
- Exit status 22: -host matches no instance.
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
	hasNotes bool // from allowsNotes
	isDryRun bool
	files    []string // the paths of all instances to drain

	mayEmpty    map[string]bool // the services whose last instance the user has agreed to drain
	mayDrainNew map[string]bool // the unregistered paths that the user has confirmed
	// survivors maps each instance being drained to another instance of its service, which must stay
	// listed.
	survivors    map[string]string
	drainedHosts map[string]string // maps each instance to the host that its earlier drain mark names, or ""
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
	if d.hasNotes, err = allowsNotes(ctx, inv); err != nil {
		return err
	}
	d.drainedHosts = make(map[string]string)
	var refused []error
	for _, file := range d.targets.plainFiles {
		refused = append(refused, plainFileError(file))
	}
	if d.isDryRun {
		return previewMarks(ctx, inv, files, d, refused...)
	}
	return changeMarks(ctx, inv, files, d, refused...)
}

// allowsNotes reports whether new marks get a note. They get none if the cluster has format 0, because a
// note would raise that format for good, or be refused by an old node.
func allowsNotes(ctx context.Context, inv *subcmd.Invocation) (bool, error) {
	text, _, err := inv.Client.Get(ctx, ctl.Format)
	if err != nil && !errors.Is(err, client.ErrPermission) {
		return false, err
	}
	format, _ := ctl.FormatNumbers(string(text))
	return format > 0, nil
}

// noteFor returns the note for the new mark of an instance. A repeated drain of a host keeps the note,
// since the server may be down by now, or another drain may have removed the alias.
func (d *drain) noteFor(r *services.Record) []byte {
	switch host, _ := services.DrainedHost(r.DrainMark.Fields); {
	case !d.hasNotes:
		return nil
	case host != "" && host == d.targets.host:
		return client.Note(r.DrainMark.Fields)
	}
	return services.DrainNote(d.targets.host, d.targets.aliases[r.Path])
}

func (d *drain) prepare(ctx context.Context, inv *subcmd.Invocation, files []string) (services.Records, error) {
	all, err := readInstances(ctx, inv, files...)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		d.drainedHosts[file], _ = services.DrainedHost(all.At(file).DrainMark.Fields)
		if err := checkDrainable(ctx, inv, all.At(file)); err != nil {
			return nil, err
		}
	}
	if inv.Force {
		return all, nil
	}

	for _, file := range files {
		if all[file] == nil && !d.mayDrainNew[file] && !d.isDryRun && cli.IsTerminal(inv.In) {
			question := "no server is registered as " + file + ". Drain the one that registers later?"
			if err := inv.Confirm(ctx, question, nothingDrained); err != nil {
				return nil, err
			}
			d.mayDrainNew[file] = true
		}
	}
	return all, d.keepOneInRotation(ctx, inv, all)
}

const nothingDrained = "nothing was drained"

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
			if reachOf(survivor) >= reachOf(r) {
				d.survivors[r.Path] = survivor.Path
			} else {
				last = append(last, path.Base(r.Path))
			}
		}
		if last != nil {
			dirs, losses = append(dirs, dir), append(losses, describeLoss(dir, last))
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
		inv.Warn("%s: without -dry-run, this needs -f or a confirmation", loss)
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

func describeLoss(dir string, last []string) string {
	if len(last) == 1 {
		return fmt.Sprintf("%s is the last instance in rotation that you can see in %s", last[0], dir)
	}
	names := strings.Join(last, ", ")
	return fmt.Sprintf("%.200s are the last instances in rotation that you can see in %s", names, dir)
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
	for _, file := range slices.Concat(d.files, d.targets.plainFiles) {
		delete(others, file)
	}
	best, widest := new(services.Record), reachesNone
	for _, r := range others {
		if reach := reachOf(r); reach > widest && !r.DrainMark.Exists() {
			best, widest = r, reach
		}
	}
	return best, nil
}

// reach ranks how usable a service instance is for the service's clients. An instance can stand in for
// another with the same or a lower reach.
type reach int

const (
	reachesNone      reach = iota // the instance is unlisted
	reachesMirrors                // the instance is listed, but its value is not an address
	reachesTemplates              // the instance is listed with a valid address
)

func reachOf(r *services.Record) reach {
	switch {
	case !r.Listed.Exists():
		return reachesNone
	case r.Status().Parsed != nil:
		return reachesTemplates
	}
	return reachesMirrors
}

func (d *drain) addSteps(r *services.Record, txn *client.Txn) {
	if survivor := d.survivors[r.Path]; survivor != "" {
		txn.Check(survivor, client.Clobber).Check(ctl.Drained+survivor, client.Missing)
	}
	if d.writesFor(r) {
		wakeServer(r, txn)
	}

	mark := ctl.Drained + r.Path
	if d.targets.isAliasIn(r) {
		// The alias now has its own drain, whose undrain must not end the earlier one. Only a write can
		// record that, although it restarts the mark's TTL and replaces its author.
		host, _ := services.DrainedHost(r.DrainMark.Fields)
		txn.SetWithNote(mark, r.DrainMark.Rev, r.DrainMark.Value, services.DrainNote(host, ""))
		return
	}
	if d.targets.leavesMark(r) {
		txn.Check(mark, r.DrainMark.Rev)
		return
	}

	txn.SetWithNote(mark, r.DrainMark.Rev, []byte(d.reason), d.noteFor(r))
	if d.ttl > 0 {
		txn.Set(ctl.Links+mark, client.Clobber, ctl.FormatLifetime(d.ttl))
	} else {
		txn.Del(ctl.Links+mark, client.Clobber)
	}
}

// writesFor implements markChange. Even a repeated drain needs a write if the server has not reacted
// yet, to wake the server.
func (d *drain) writesFor(r *services.Record) bool {
	return !d.targets.leavesMark(r) || d.targets.isAliasIn(r) || !d.isSettled(r)
}

func (d *drain) preview(inv *subcmd.Invocation, r *services.Record) error {
	d.reportSpecialCases(inv, r)
	if d.targets.leavesMark(r) {
		return nil
	}
	return inv.Printf("%s would be drained\n", r.Path)
}

// reportSpecialCases tells the user if an earlier drain of a service instance stays in effect, if this
// drain replaces a drain of the instance's whole host, or if no server is registered as that instance.
func (d *drain) reportSpecialCases(inv *subcmd.Invocation, r *services.Record) {
	if d.targets.leavesMark(r) {
		d.targets.reportLeftMark(inv, r)
	}
	if host := d.drainedHosts[r.Path]; host != "" && d.targets.host == "" {
		inv.Warn("this drain of %s replaces the drain mark of the host %s: when it ends, the instance returns "+
			"even if that host is still drained", r.Path, subcmd.QuotedWord(host))
	}
	if !r.IsRegistered() {
		inv.Warn("no server is registered as %s; the mark applies when one registers", r.Path)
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
	d.reportSpecialCases(inv, r)
	return inv.Printf("%s is drained\n", r.Path)
}

// checkDrainable returns an error if r cannot be drained: it is not a kind of file that a server
// registers, or a path above or below it is already drained.
func checkDrainable(ctx context.Context, inv *subcmd.Invocation, r *services.Record) error {
	switch {
	case isPlainFile(r):
		return plainFileError(r.Path)
	case r.Listed.IsPlace():
		return subcmd.UsageError(r.Path + " is a contender's file in a lock or an election, not a registration")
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

// isPlainFile reports whether an instance is listed by a file without a session.
func isPlainFile(r *services.Record) bool { return r.Listed.Exists() && r.Listed.Session() == "" }

func plainFileError(file string) error {
	return subcmd.UsageError(file + " is a plain file, not a server's registration: to unlist it, use doozer rm")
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
