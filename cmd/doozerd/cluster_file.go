package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/secretenv"
)

// clusterFileVerb writes the file of the cluster that this machine's node belongs to.
type clusterFileVerb struct {
	dir     string
	machine *setup.Machine
	console
}

func (v *clusterFileVerb) describe(fs *flag.FlagSet) cli.Topic {
	fs.StringVar(&v.dir, "dir", "", "the `directory` with the node's doozerd.conf (default: /etc/doozer)")
	return cli.Topic{Title: "Write the cluster file again", Items: cli.FlagItems(fs),
		Text: `    doozerd cluster-file [flags] [file, or - for standard output]

Run this on a node. Writes a cluster file, by default <name>.cluster, from the
node's settings, secrets and CA, the members, and the spares that answer. In an
existing file, only the lines "peers" and "members" change. Secrets that the
node's file lacks come from the environment.
`}
}

func (v *clusterFileVerb) run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	if len(args) > 1 {
		return cli.UsageError("give at most one file")
	}
	v.console = console{stdout, stderr}
	if v.machine, err = openMachine(ctx, v.dir, false); err != nil {
		return err
	}
	if !v.machine.IsNode() && (!v.machine.MayHaveNode() || v.machine.Setting("data-dir") == "") {
		return fmt.Errorf("%s does not configure a node: run this on a node's machine, with the node's flags in that file",
			v.machine.Path(setup.SettingsFile))
	}
	if err := v.machine.AddSecrets(os.Getenv); err != nil {
		return err
	}

	path := append(args, v.machine.Name()+".cluster")[0]
	if _, err := os.Lstat(path); err == nil && path != "-" {
		return v.updateFile(ctx, path)
	}
	return v.createFile(ctx, path)
}

// updateFile writes the current members into an existing cluster file.
func (v *clusterFileVerb) updateFile(ctx context.Context, path string) error {
	const another = "Nothing was changed. To write a new file, give another name"
	c, err := readClusterToChange(path)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, another)
	}
	now, err := v.askMembers(ctx)
	if err != nil {
		return err
	}
	text, changed, err := v.machine.WithMembers(c, now)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, another)
	}
	if !changed {
		_, err = fmt.Fprintf(v.out, "%s has the present members: nothing has changed.\n", path)
		return err
	}

	next, err := parseCluster(path, text)
	if err == nil {
		err = c.ReplaceFile(path, text)
	}
	if err != nil {
		return err
	}
	return printWritten(v.out, path, next)
}

// createFile writes a new cluster file. It also works while the cluster is down, as before a restore.
func (v *clusterFileVerb) createFile(ctx context.Context, path string) error {
	now, err := v.askMembers(ctx)
	if errors.Is(err, errNoAnswer) && ctx.Err() == nil {
		v.warn(cli.OneLine(err) + `. So "peers" and "members" are from the node's settings: check them`)
		now = v.membersInSettings()
	} else if err != nil {
		return err
	}

	text, own := v.machine.Describe(now)
	c, err := parseCluster("the new cluster file", text)
	if err != nil {
		return err
	}
	if c.Secret(secretenv.RWVariable) == "" {
		v.warn("the node has no secrets, so the file describes a cluster that is open to all")
	}
	if own != nil {
		fmt.Fprintf(v.errs, "Left out as this machine's own settings: %s.\n", strings.Join(own, ", "))
	}
	if path == "-" {
		_, err = io.WriteString(v.out, text)
		return err
	}
	if err := secrets.CreateFile(path, text); err != nil {
		return err
	}
	return printWritten(v.out, path, c)
}

// ownAddr returns an address of the machine's node.
func (v *clusterFileVerb) ownAddr() string {
	return cmp.Or(v.machine.Addr(), dialable(v.machine.Listens()))
}

func (v *clusterFileVerb) membersInSettings() setup.Members {
	addrs := v.machine.Peers()
	slots, _ := strconv.Atoi(v.machine.Setting("members")) // 0 if it is not set
	if addrs == nil {
		addrs = []string{v.ownAddr()}
	}
	return setup.Members{Addrs: addrs, Slots: cmp.Or(slots, len(addrs))}
}

var errNoAnswer = errors.New("the cluster does not answer")

// askMembers reads the cluster's members from this machine's node. It tries the node's peers only if the
// node is unreachable, because stale addresses can lead to another cluster.
func (v *clusterFileVerb) askMembers(ctx context.Context) (setup.Members, error) {
	login, addrs := nodeLogin(v.machine), []string{v.ownAddr()}
	if len(unreachable(ctx, addrs)) > 0 {
		addrs = slices.Concat(addrs, v.machine.Peers())
	}
	files, err := readRegistered(ctx, login, addrs)
	if err == nil {
		err = v.checkSecrets(ctx, addrs)
	}
	switch {
	case errors.Is(err, client.ErrPermission):
		return setup.Members{}, fmt.Errorf("the cluster has secrets that %s lacks: set %s and %s for this command, "+
			"or use another node", v.machine.Dir, secretenv.RWVariable, secretenv.ROVariable)
	case err != nil:
		return setup.Members{}, fmt.Errorf("%w: %w", errNoAnswer, err)
	case files[ctl.Name] != v.machine.Name():
		return setup.Members{}, fmt.Errorf("the running cluster is called %.100q, and not %s: put the node's flags into %s",
			files[ctl.Name], v.machine.Name(), v.machine.Path(setup.SettingsFile))
	}
	return files.presentMembers(ctx)
}

// checkSecrets returns client.ErrPermission if the cluster needs secrets that the machine's files lack,
// as when the service gets them from elsewhere. A cluster file without those secrets would turn
// authentication off. Users close reads by themselves, so their cluster needs no secret for reads.
func (v *clusterFileVerb) checkSecrets(ctx context.Context, addrs []string) error {
	askWith := func(variable string, ask func(context.Context, *client.Client) error) error {
		login := nodeLogin(v.machine)
		login.Secret, login.OldSecret = v.machine.Secret(variable), v.machine.Secret(variable+"_OLD")
		return askCluster(ctx, login, addrs, ask)
	}

	hasUsers := false
	err := askWith(secretenv.RWVariable, func(ctx context.Context, c *client.Client) error {
		for f, err := range c.Walk(ctx, rights.FilePath("*"), client.Local()) {
			if err != nil {
				return err
			}
			hasUsers = hasUsers || rights.IsFileOfUser(f.Path)
		}
		_, rev, err := c.Get(ctx, ctl.HadUsers, client.Local())
		hasUsers = hasUsers || rev > 0
		return err
	})
	if err != nil || hasUsers && v.machine.Secret(secretenv.ROVariable) == "" {
		return err
	}
	return askWith(secretenv.ROVariable, func(ctx context.Context, c *client.Client) error {
		_, _, err := c.Get(ctx, ctl.Lease, client.Local())
		return err
	})
}
