package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/proto/secure"
)

// stepWait is how long rotate waits for the machines to report the cluster file's rotation step. A node
// reloads its CAs every 5 s.
const stepWait = 7 * time.Second

// rotateVerb moves a cluster file to the next step of a rotation.
type rotateVerb struct {
	force, yes bool

	path    string
	cluster *setup.Cluster
	console
}

func (v *rotateVerb) describe(fs *flag.FlagSet) cli.Topic {
	fs.BoolVar(&v.force, "force", false,
		"continue although machines have not taken the step before: for dead ones, or an expired CA")
	fs.BoolVar(&v.yes, "yes", false, "confirm a step that locks out clients")
	return cli.Topic{Title: "Rotate the secrets and the CA", Items: cli.FlagItems(fs),
		Text: `    doozerd rotate [flags] begin|switch|finish <cluster file>

Changes the cluster file for one step, and prints what to do next. All nodes and
backups must have taken the previous step. Repeating a step is safe, and names
the machines that are behind.

- begin adds new secrets and a new CA. The old ones keep working.
- switch signs with the new CA, which locks out clients with only the old CA.
- finish removes the old secrets and CA, and replaces the metrics secret.

With mTLS, set DOOZER_TLSCERT and DOOZER_TLSKEY.
`}
}

func (v *rotateVerb) run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	if len(args) != 2 || !slices.Contains([]setup.Step{setup.Begin, setup.Switch, setup.Finish}, setup.Step(args[0])) {
		return cli.UsageError("give begin, switch or finish, and the cluster file")
	}
	step := setup.Step(args[0])
	v.path, v.console = args[1], console{stdout, stderr}
	if v.cluster, err = readClusterToChange(v.path); err != nil {
		return err
	}
	taken, err := v.cluster.HasTaken(step)
	switch {
	case err != nil:
		return err
	case taken:
		return v.reportProgress(ctx, step)
	}

	text, err := v.cluster.Rotate()
	if err != nil {
		return err
	}
	next, err := parseCluster(v.path, text)
	if err != nil {
		return err
	}
	if behind := v.awaitMachines(ctx); behind != nil && v.force && ctx.Err() == nil {
		v.warn(behind.Error())
	} else if behind != nil {
		return fmt.Errorf("%w\nNothing was changed. For a dead machine or an expired CA, add -force", behind)
	}
	if err := v.confirmStep(ctx, step); err != nil {
		return err
	}
	if err := v.cluster.ReplaceFile(v.path, text); err != nil {
		return err
	}
	_, err = fmt.Fprintf(v.out, "%s has taken the step %s. Now:\n\n%s", v.path, step, v.listTasks(step, next))
	return err
}

// reportProgress handles a request for a step that the cluster file has taken already: it reports which
// machines are behind.
func (v *rotateVerb) reportProgress(ctx context.Context, step setup.Step) (err error) {
	when := ""
	if at := v.cluster.FinishedAt(); step == setup.Finish {
		// Check the machines even if the file records no finished rotation: "doozerd cluster-file" may
		// have recreated the file after "rotate finish".
		if at == "" {
			return errors.Join(fmt.Errorf("%s shows no rotation, so nothing was replaced. Start one with: doozerd rotate begin %s",
				v.path, cli.ShellWord(v.path)), v.checkMachines(ctx))
		}
		when = ", at " + at
	}
	fmt.Fprintf(v.out, "%s has taken the step %s already%s: nothing has changed.\n", v.path, step, when)
	switch behind, next := v.awaitMachines(ctx), v.cluster.NextStep(); {
	case behind != nil:
		v.warn(behind.Error())
	case next == setup.Begin:
		_, err = fmt.Fprintln(v.out, "All machines run with it, and no rotation is under way.")
	default:
		_, err = fmt.Fprintf(v.out, "All machines run with it. The next step is: doozerd rotate %s %s\n",
			next, cli.ShellWord(v.path))
	}
	return err
}

// confirmStep asks before a step that locks out clients.
func (v *rotateVerb) confirmStep(ctx context.Context, step setup.Step) error {
	effect := "This locks out all clients with the old secrets of the cluster. The secrets of users stay."
	switch {
	case step == setup.Begin, v.yes:
		return nil
	case step == setup.Switch:
		effect = `This locks out all client files that have had no "doozer client-file refresh" since the step begin.`
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return errors.New(effect + " Without a terminal, confirm with -yes")
	}
	yes, err := cli.Confirm(ctx, os.Stdin, v.out, effect+"\nContinue?")
	if err == nil && !yes {
		err = errors.New("nothing was changed")
	}
	return err
}

// listTasks returns what the operator has to do after a step. next is the cluster file after that step.
func (v *rotateVerb) listTasks(step setup.Step, next *setup.Cluster) string {
	file := cli.ShellWord(v.path)
	tasks := []string{"Take it to all machines: doozerd roll " + file}
	then := fmt.Sprintf("Continue with: doozerd rotate %s %s", next.NextStep(), file)
	switch step {
	case setup.Begin:
		tasks = append(tasks, "Give the new secrets to programs that use the cluster's, and not a user's.")
		if next.NextStep() == setup.Switch {
			tasks = append(tasks, `Run "doozer client-file refresh" for each client file, and replace all copies of ca.pem.`)
		}
	case setup.Finish:
		tasks[0] += "\n   Until their restart, the nodes accept the old secrets."
		if next.Secret(secretenv.MetricsVariable) != "" {
			tasks = slices.Insert(tasks, 0,
				"Give the file's new "+secretenv.MetricsVariable+" to your monitors, before any restart.")
		}
		if next.IssuesCertificates() {
			tasks = append(tasks, "Refresh the client files and copies of ca.pem again, so that they drop the old CA.")
		}
		then = "Replace your off-site copy of the file, and check with: doozerd rotate finish " + file
	}

	var b strings.Builder
	for i, task := range append(tasks, then) {
		fmt.Fprintf(&b, "%d. %s\n", i+1, task)
	}
	b.WriteString("\nWithout systemd or ssh, join and restart each machine by hand: doozer help doc/maintenance.md#rolling-restart\n")
	return b.String()
}

// awaitMachines repeats checkMachines for up to stepWait, so that a recent join or restart can take
// effect. It does not retry with -force, or if the cluster does not answer.
func (v *rotateVerb) awaitMachines(ctx context.Context) error {
	for end := time.Now().Add(stepWait); ; {
		isLast := v.force || time.Now().After(end)
		if err := v.checkMachines(ctx); err == nil || isLast || errors.Is(err, errNoAnswer) || !wait.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// checkMachines returns an error for each node and backup that does not run with the cluster file's
// credentials.
func (v *rotateVerb) checkMachines(ctx context.Context) error {
	c := v.cluster
	login := client.Config{Secret: c.Secret(secretenv.RWVariable), OldSecret: c.Secret(secretenv.OldRWVariable)}
	if c.HasTLS() {
		login.TLS = secure.FromEnv(os.Getenv)
		login.TLS.CA = v.path
	}
	files, err := readRegistered(ctx, login, c.Peers)
	if err != nil {
		return fmt.Errorf("%w with this file: %w\nCheck that the file is the current one. "+
			"With mTLS, set DOOZER_TLSCERT and DOOZER_TLSKEY", errNoAnswer, err)
	}

	members, unknown := files.members()
	addrs := slices.Concat(c.Peers, members.Addrs, files.nodesWith(ctl.Addr))
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	errs := make([]error, len(addrs))
	login.OldSecret = ""
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			if err := v.checkNodeAt(ctx, login, addr); err != nil {
				errs[i] = fmt.Errorf("the node %s %w", addr, err)
			}
		})
	}
	asking.Wait()

	for _, path := range files.backups() {
		if err := c.CheckBackup(ctl.ParseBackupRotation(files[path+ctl.RotationSuffix])); err != nil {
			errs = append(errs, fmt.Errorf("the backup %s %w. If it is retired, run: doozer del %s -1",
				path, err, cli.ShellWord(path)))
		}
	}
	return errors.Join(append(errs, unknown)...)
}

// checkNodeAt returns why the node at an address does not run with the cluster file's credentials, or
// nil.
func (v *rotateVerb) checkNodeAt(ctx context.Context, login client.Config, addr string) error {
	st, err := askStatus(ctx, login, addr)
	switch {
	case errors.Is(err, client.ErrPermission):
		return setup.ErrOtherSecrets
	case err != nil:
		return fmt.Errorf(`does not answer: %w. If it is retired, run "doozerd cluster-file"`, err)
	}
	return v.cluster.CheckNode(st)
}
