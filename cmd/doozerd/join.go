package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/term"

	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto/access"
)

// joinVerb installs a cluster file on this machine.
type joinVerb struct {
	dir, advertise, http string
	backup, noStart      bool

	cluster *setup.Cluster
	machine *setup.Machine
	out     io.Writer
}

func (v *joinVerb) describe(fs *flag.FlagSet) cli.Topic {
	fs.StringVar(&v.advertise, "advertise", "", "this node's `address`. One that the file does not list adds a node, "+
		"which never bootstraps a cluster (default: this machine's address in the file)")
	fs.StringVar(&v.http, "http", "", "the `address` of this node's web UI (default: the file's http-port)")
	fs.BoolVar(&v.backup, "backup", false, "install a backup in place of a node. It does not get the CA's key")
	fs.StringVar(&v.dir, "dir", "",
		"install into this `directory`, without root or systemd, and print the start command")
	fs.BoolVar(&v.noStart, "no-start", false, "do not enable or start the service, as before a restore")
	return cli.Topic{Title: "Join a machine", Items: cli.FlagItems(fs), Text: `    doozerd join [flags] <cluster file, or - for standard input>

Installs the settings, the secrets and the CA in /etc/doozer, checks them, and
starts the service of the package. Repeat it after a change of the file. It
never restarts a service, and overwrites nothing of another cluster.
`}
}

func (v *joinVerb) run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	switch {
	case len(args) != 1:
		return cli.UsageError(`give the file of "doozerd init", or - for standard input`)
	case v.backup && v.advertise+v.http != "":
		return cli.UsageError("-advertise and -http are for a node, and not for -backup")
	}
	v.out = stdout
	v.cluster, err = readCluster(args[0], stderr)
	if err != nil {
		return err
	}
	v.machine, err = v.openMachine()
	if err != nil {
		return err
	}

	if v.backup {
		return v.joinBackup(ctx, args[0])
	}
	return v.joinNode(ctx, redact.NewLog(stderr, "text", slog.LevelWarn))
}

// readCluster reads a cluster file, or standard input for "-".
func readCluster(path string, stderr io.Writer) (*setup.Cluster, error) {
	flags := new(options).flagSet()
	if path == "-" {
		if term.IsTerminal(int(os.Stdin.Fd())) {
			return nil, cli.UsageError("standard input is a terminal: redirect the cluster file to it, without ssh -t")
		}
		text, err := io.ReadAll(io.LimitReader(textfile.NewReader(os.Stdin), textfile.MaxBytes))
		if err != nil {
			return nil, fmt.Errorf("standard input: %w", err)
		}
		return setup.Parse("standard input", string(text), flags)
	}

	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	c, err := setup.Parse(path, text, flags)
	if err == nil && secretenv.CheckPrivate(path) != nil {
		fmt.Fprintf(stderr, "doozerd: warning: all users of this machine can read the secrets in %s\n", path)
	}
	return c, err
}

// openMachine reads the folder of -dir, or that of the package.
func (v *joinVerb) openMachine() (m *setup.Machine, err error) {
	system := reachability{net.ResolveTCPAddr, net.InterfaceAddrs}
	m = &setup.Machine{Group: -1, Flags: new(options).flagSet(), IsOwn: system.isOwn}
	if v.dir != "" {
		m.Dir, err = filepath.Abs(v.dir)
		m.DataDir = m.Path("data")
	} else {
		m.Dir, m.DataDir = filepath.Dir(secrets.UnitFile), "/var/lib/doozer-journal"
		if v.backup {
			m.DataDir = "/var/lib/doozer-backup"
		}
		m.Group, err = packageGroup()
	}
	if err != nil {
		return nil, err
	}
	return m, m.Read(v.backup)
}

// packageGroup returns the group of the package's services, if this process can set them up.
func packageGroup() (int, error) {
	group, noGroup := user.LookupGroup("doozer")
	_, noFolder := os.Stat(filepath.Dir(secrets.UnitFile))
	switch {
	case noGroup != nil || noFolder != nil:
		return 0, errors.New("the package doozer is not installed: install it, or name a directory with -dir")
	case os.Geteuid() != 0:
		return 0, errors.New("only root can set up the service: use sudo, or name a directory with -dir")
	}
	return strconv.Atoi(group.Gid)
}

func (v *joinVerb) joinNode(ctx context.Context, log *slog.Logger) error {
	plan, err := v.machine.PlanNode(v.cluster, v.advertise, v.http)
	if err != nil {
		return err
	}
	opt, err := buildOptions(plan.Args)
	if err != nil {
		return err
	}
	if !v.machine.IsNode() && isTaken(opt.peer.Addr) {
		return fmt.Errorf("a program listens at %s, perhaps a node of another cluster. Nothing was changed", opt.peer.Addr)
	}
	changed, err := v.install(plan, "node "+plan.Addr)
	if err != nil {
		return err
	}

	opt.peer.Secrets, err = access.FromEnv(v.cluster.Secret)
	if err == nil {
		err = checkStart(ctx, opt, log)
	}
	if err != nil {
		return fmt.Errorf("the node could not start: %w. Correct that, and repeat the command", err)
	}
	if v.dir != "" {
		return v.printStart("doozerd", "-config", v.machine.Path(setup.SettingsFile))
	}
	started, err := v.startService(ctx, "doozerd", changed)
	if !started {
		return err
	}
	return v.awaitNode(ctx, plan.Addr, opt.peer.Addr)
}

// notInName matches what the name of a backup's report leaves out of a host name.
var notInName = regexp.MustCompile(`[^A-Za-z0-9.-]`)

func (v *joinVerb) joinBackup(ctx context.Context, source string) error {
	name, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("the name of this machine: %w", err)
	}
	if v.dir != "" {
		name += "-" + filepath.Base(v.machine.Dir)
	}
	report := "/ctl/backup/" + notInName.ReplaceAllString(name, "-")
	plan, err := v.machine.PlanBackup(v.cluster, report)
	if err != nil {
		return err
	}
	changed, err := v.install(plan, "backup")
	if err != nil {
		return err
	}

	if source != "-" {
		fmt.Fprintf(v.out, "The backup does not need %s, which has the CA's key: keep it on another machine.\n", source)
	}
	if v.dir != "" {
		return v.printStart("doozer-backup", "run", "-client-file", v.machine.Path(setup.ClientFile),
			"-d", v.machine.DataDir, "-report", report)
	}
	started, err := v.startService(ctx, "doozer-backup", changed)
	if !started {
		return err
	}
	return v.awaitBackup(ctx)
}

// install writes the files of a plan, and prints and returns the names of those that have changed.
func (v *joinVerb) install(plan *setup.Plan, what string) ([]string, error) {
	changed, err := v.machine.Write(plan)
	if err != nil {
		return nil, err
	}
	result := "nothing has changed"
	if len(changed) > 0 {
		result = "wrote " + strings.Join(changed, ", ")
	}
	fmt.Fprintf(v.out, "The %s of %s is installed in %s: %s.\n", what, v.cluster.Name, v.machine.Dir, result)
	return changed, nil
}

// printStart prints the command that starts what was installed in a folder.
func (v *joinVerb) printStart(words ...string) error {
	for i, word := range words {
		words[i] = quoteForShell(word)
	}
	_, err := fmt.Fprintf(v.out, "Start it, and look at the cluster, with:\n\n    %s\n    doozer -client-file %s status\n",
		strings.Join(words, " "), quoteForShell(v.machine.Path(setup.ClientFile)))
	return err
}
