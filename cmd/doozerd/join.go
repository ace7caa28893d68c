package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/internal/text/secretenv"
)

// joinVerb installs a cluster file on this machine. It plans, checks, and only then writes.
type joinVerb struct {
	setup.Request
	dir                                    string
	backup, noStart, dryRun, exitCode, due bool

	cluster *setup.Cluster
	machine *setup.Machine
	console
}

// errChanged ends a join with -exit-code that has changed a file.
var errChanged = errors.New("join has changed a file")

func (v *joinVerb) describe(fs *flag.FlagSet) cli.Topic {
	fs.StringVar(&v.Advertise, "advertise", "", "this node's `address`. One that the file does not list adds a node, "+
		"which never bootstraps a cluster (default: this machine's address in the file)")
	fs.StringVar(&v.HTTP, "http", "", "the `address` of this node's web UI (default: the file's http-port)")
	fs.BoolVar(&v.backup, "backup", false, "install a backup instead of a node. It does not get the CA's key")
	fs.StringVar(&v.dir, "dir", "",
		"install into this `directory`, without root or systemd, and print the start command")
	fs.BoolVar(&v.noStart, "no-start", false, "do not enable or start the service, as before a restore")
	fs.BoolVar(&v.Follower, "follower", false, "with -advertise: install a node without a data directory, as a permanent follower")
	fs.BoolVar(&v.dryRun, "dry-run", false, "check and print the changes, but write and start nothing")
	fs.BoolVar(&v.dryRun, "n", false, "alias of -dry-run")
	fs.BoolVar(&v.exitCode, "exit-code", false, "exit with 3 if a file changes, and with 0 only if none does")
	fs.BoolVar(&v.due, "due", false, `for scripts: print only what systemctl has to do, such as "restart doozerd". `+
		"If nothing is due, wait until the service is ready, or fail")
	fs.BoolVar(&v.Force, "force", false, "install a file that lacks this machine's secrets or CA, undoes a rotation, "+
		"or turns off TLS or authentication")
	return cli.Topic{Title: "Join a machine", Items: cli.FlagItems(fs), Text: `    doozerd join [flags] <cluster file, or - for standard input>

Checks that the node can start with the file, installs the settings, secrets and
CA in /etc/doozer, and starts the service of the package. A refused join changes
no file.

Repeat join after a change of the cluster file. join prints the changes, and
says whether a restart is needed, but never restarts a service.
`}
}

func (v *joinVerb) run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	switch {
	case len(args) != 1:
		return cli.UsageError(`give the file of "doozerd init", or - for standard input`)
	case v.backup && (v.Advertise+v.HTTP != "" || v.Follower):
		return cli.UsageError("-advertise, -http and -follower are for a node, and not for -backup")
	case v.due && (v.dir != "" || v.dryRun || v.noStart):
		return cli.UsageError("-due needs the service, so it does not go together with -dir, -dry-run or -no-start")
	}
	v.console = console{stdout, stderr}
	if v.due {
		v.out = stderr
	}
	plan, err := v.makePlan(ctx, args[0])
	if err = cmp.Or(context.Cause(ctx), err); err != nil { // after a signal, the checks may be incomplete
		return fmt.Errorf("%w\nNothing was changed: see doozer help doc/troubleshooting.md#if-join-refuses", err)
	}

	changed := v.machine.Changed(plan)
	if v.dryRun {
		defer fmt.Fprintln(stderr, "This was a dry run: nothing was written or started.")
	} else if err := v.machine.Write(plan); err != nil {
		return err
	}
	pending, err := v.findPending(ctx)
	v.printPlan(plan, changed, effectOf(pending))
	if v.backup && args[0] != "-" && v.cluster.IssuesCertificates() {
		fmt.Fprintf(v.out, "The backup does not need %s, which has the CA's key: keep it on another machine.\n", args[0])
	}

	v.printPending(pending, plan.Effect)
	switch {
	case v.dir != "":
		err = v.printStart(ctx, plan, max(plan.Effect, effectOf(pending)))
	case v.dryRun: // a dry run also works without systemd, so ignore findPending's error
		err = nil
	case !v.due: // without -due, pending changes are only a note, so ignore findPending's error
		err = v.runService(ctx, plan, changed)
	case err == nil:
		var answer string
		answer, err = v.answerDue(ctx, effectOf(pending))
		fmt.Fprint(stdout, answer)
	}
	if err == nil && v.exitCode && len(changed) > 0 {
		return errChanged
	}
	return err
}

// makePlan plans the files that the machine needs. The error lists all reasons why they cannot be
// installed.
func (v *joinVerb) makePlan(ctx context.Context, path string) (plan *setup.Plan, err error) {
	var inFile error
	v.cluster, inFile = readCluster(path)
	v.machine, err = openMachine(ctx, v.dir, v.backup)
	if v.cluster == nil || err != nil {
		return nil, errors.Join(inFile, err)
	}

	if v.backup {
		plan, err = v.machine.PlanBackup(v.cluster, v.reportPath(), v.Force)
	} else {
		plan, err = v.machine.PlanNode(v.cluster, v.Request)
		// Ask the peers only if the cluster file is accepted, because they receive this machine's secret.
		if err == nil && inFile == nil {
			v.HTTPPorts = v.askNewPeers(ctx)
			plan, err = v.machine.PlanNode(v.cluster, v.Request)
		}
	}
	v.warn(plan.Warning)
	if plan.Addr != "" {
		err = errors.Join(err, v.checkPlan(ctx, plan, redact.NewLog(v.errs, "text", slog.LevelWarn)))
	}
	return plan, errors.Join(inFile, err, v.checkSecretsFile(plan))
}

// notInName matches the characters of a host name that reportPath replaces by "-".
var notInName = regexp.MustCompile(`[^A-Za-z0-9.-]`)

// reportPath returns the file of the tree in which a backup on this machine reports.
func (v *joinVerb) reportPath() string {
	name, _ := os.Hostname() // "" if the host name is unavailable
	if v.dir != "" {
		name += "-" + filepath.Base(v.machine.Dir)
	}
	return "/ctl/backup/" + notInName.ReplaceAllString(cmp.Or(name, "unnamed"), "-")
}

// printPlan prints the changes. changed has the names of their files.
func (v *joinVerb) printPlan(plan *setup.Plan, changed []string, pending setup.Effect) {
	what, result := "node "+plan.Addr, "nothing has changed"
	if v.backup {
		what = "backup"
	}
	if len(changed) > 0 {
		result = "wrote " + strings.Join(changed, ", ")
	}
	fmt.Fprintf(v.out, "The %s of %s is installed in %s: %s.\n", what, v.cluster.Name, v.machine.Dir, result)
	if path := plan.ReportPath(); v.backup && v.dryRun && path == "" {
		fmt.Fprintln(v.out, "It does not report.")
	} else if v.backup && v.dryRun {
		fmt.Fprintf(v.out, "It reports to %s.\n", cli.PrintableText(path))
	}
	if len(plan.Kept) > 0 {
		fmt.Fprintf(v.errs, "These settings are not in the cluster file, and stay until you delete them in %s: %s.\n",
			setup.SettingsFile, strings.Join(plan.Kept, ", "))
	}
	if len(changed) == 0 || len(plan.Changes) == 0 && !v.machine.IsNode() {
		return
	}

	for _, change := range plan.Changes {
		fmt.Fprintln(v.out, "-", cli.PrintableText(change))
	}
	for _, hint := range plan.Hints {
		fmt.Fprintln(v.errs, hint)
	}
	if pending <= plan.Effect { // otherwise printPending asks for the reload or restart
		fmt.Fprintln(v.out, describeEffect(plan.Effect))
	}
}

// printStart prints the command that starts a node or a backup which was installed with -dir. For a
// running one, it does so only if the effect of the changes calls for a restart.
func (v *joinVerb) printStart(ctx context.Context, plan *setup.Plan, effect setup.Effect) error {
	path := func(name string) string { return cli.ShellWord(v.machine.Path(name)) }
	login := "-client-file " + path(setup.ClientFile)
	if v.cluster.Secret(secretenv.RWVariable) == "" { // without a secret, join writes no client file
		login = "-a " + cli.ShellWord(strings.Join(v.cluster.Peers, ","))
	}
	start := "doozerd -config " + path(setup.SettingsFile)
	if v.backup {
		start = fmt.Sprintf("doozer-backup run %s -d %s", login, cli.ShellWord(v.machine.DataDir))
		for _, word := range plan.BackupArgs() {
			start += " " + cli.ShellWord(word)
		}
	}
	action := "Start it, and look at the cluster, with:\n\n    " + start
	switch isRunning := v.isRunning(ctx); {
	case isRunning && effect == setup.NoRestart:
		action = "It is running. Look at the cluster with:\n"
	case isRunning:
		action = "It is running. Stop it, start it again, and look at the cluster, with:\n\n    " + start
	}
	_, err := fmt.Fprintf(v.out, "%s\n    doozer %s status\n", action, login)
	return err
}
