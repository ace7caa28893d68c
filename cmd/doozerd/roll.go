package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/user"
	"strings"

	"golang.org/x/term"

	"github.com/ha/doozer/cmd/doozerd/internal/roll"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/secretenv"
)

// rollVerb is "doozerd roll", which installs a cluster file on all machines, one after another. Package
// roll has the logic.
type rollVerb struct {
	roll.Config
	yes       bool
	cert, key string // the paths of a client certificate and its key on the nodes
}

func (v *rollVerb) describe(fs *flag.FlagSet) cli.Topic {
	fs.Var((*list)(&v.Without), "without", "leave out this `host`, which is dead or has to stay stopped; repeatable")
	fs.Var((*list)(&v.Backups), "backup",
		"the `host` of a backup, for ssh; give it for each backup (default: the names under which backups report)")
	fs.BoolVar(&v.DryRun, "dry-run", false, "print the plan, and change nothing")
	fs.BoolVar(&v.DryRun, "n", false, "alias of -dry-run")
	fs.BoolVar(&v.Strict, "strict", false,
		"exit with 1 if a difference remains, such as mixed releases or a host that is left out. With -dry-run: if there is one now")
	fs.BoolVar(&v.NoLock, "no-lock", false, "do not wait for another roll, or for a cluster that is down")
	fs.BoolVar(&v.yes, "yes", false, "accept each risk without asking, such as downtime in a cluster of two")
	fs.StringVar(&v.cert, "tlscert", packageFile("node.pem"), "with tlsclients: the `file` of a client certificate on each node")
	fs.StringVar(&v.key, "tlskey", packageFile("node.key"), "the `file` of its key")
	return cli.Topic{Title: "Roll out a change", Items: cli.FlagItems(fs), Text: `    doozerd roll [flags] <cluster file>

Runs join on each machine through your ssh and sudo, and restarts the services
whose settings, secrets or programs have changed. The hosts come from the file
and the running cluster: backups first, then broken nodes, followers and
members. A node stops only when the other members are a working quorum.

First roll asks each machine, and prints the plan: the releases, the changed
settings, and what a roll cannot change. At a terminal, roll asks before it
removes a setting. The last line names all that still differs from the file.

roll halts at a failure, if a node is not ready after 2 minutes, or if
"doozer status" shows a new fault for a minute. Run roll again to continue, even
after Ctrl-C. A second roll waits for the first. roll changes nothing if a node
or a package is too old for this release: see doozer help doc/upgrade.md.
`}
}

func (v *rollVerb) run(ctx context.Context, args []string, stdout, _ io.Writer) error {
	if len(args) != 1 {
		return cli.UsageError("give the cluster file")
	}
	c, err := readCluster(args[0])
	if err != nil {
		return err
	}
	if err := v.readSettings(c); err != nil {
		return err
	}
	v.Path, v.Text, v.BackupText, v.Peers = args[0], c.Text(), c.BackupText(), c.Peers
	v.Operator, v.Attended = operatorName(), term.IsTerminal(int(os.Stdin.Fd()))
	v.InRotation = c.NextStep() != setup.Begin
	v.Shell, v.Out = new(sshShell).runCommand, stdout
	v.Confirm = func(ctx context.Context, risk string) error { return v.confirm(ctx, stdout, risk) }
	return roll.Run(ctx, v.Config)
}

// readSettings sets the fields that follow from the settings in a cluster file.
func (v *rollVerb) readSettings(c *setup.Cluster) error {
	opt := new(options)
	fs := opt.flagSet()
	if err := fs.Parse(c.Args()); err != nil {
		return err
	}
	v.Members, v.FastWrites = opt.peer.Members, opt.peer.FastWrites
	if settings.Given(fs)["max-bytes"] {
		v.MaxBytes = opt.peer.MaxBytes
	}
	if fs.Lookup("tlsclients").Value.String() == "true" {
		v.Login = []string{"-tlscert", v.cert, "-tlskey", v.key}
	}
	if c.Secret(secretenv.RWVariable) == "" { // without a secret, join writes no client file
		v.Login = append(v.Login, "-a", strings.Join(c.Peers, ","))
		if c.HasTLS() {
			v.Login = append(v.Login, "-tlsca", packageFile("ca.pem"))
		}
	}
	return nil
}

// confirm returns nil if the operator accepts a risk.
func (v *rollVerb) confirm(ctx context.Context, out io.Writer, risk string) error {
	for line := range strings.Lines(risk) {
		fmt.Fprintln(out, cli.PrintableText(strings.TrimSpace(line)))
	}
	switch {
	case v.yes:
		return nil
	case !v.Attended:
		return errors.New("without a terminal, accept this risk with -yes")
	}
	yes, err := cli.Confirm(ctx, os.Stdin, out, "Continue?")
	if err == nil && !yes {
		err = errors.New("the confirmation was declined")
	}
	return err
}

// operatorName returns the person and the machine that run this process, as in ann@laptop.
func operatorName() string {
	// This is the fallback, since a statically linked program cannot look up LDAP users.
	name := cmp.Or(os.Getenv("USER"), fmt.Sprint("uid", os.Getuid()))
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // "" if the host name is unavailable
	return cmp.Or(os.Getenv("SUDO_USER"), name) + "@" + host
}
