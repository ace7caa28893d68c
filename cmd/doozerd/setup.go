package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/term"

	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/peer"
)

// setupVerb is a subcommand. Each works with a cluster file.
type setupVerb interface {
	// describe adds the verb's flags, and returns its help.
	describe(fs *flag.FlagSet) cli.Topic
	run(ctx context.Context, args []string, stdout, stderr io.Writer) error
}

// findSetupVerb returns the subcommand with a name, or nil.
func findSetupVerb(name string) setupVerb {
	return map[string]setupVerb{
		"init": new(initVerb), "join": new(joinVerb), "cluster-file": new(clusterFileVerb), "rotate": new(rotateVerb),
		"roll": new(rollVerb),
	}[name]
}

// setupTopics returns the parts of the manual page for the subcommands.
func setupTopics() (topics []cli.Topic) {
	for _, verb := range []setupVerb{new(initVerb), new(joinVerb), new(rollVerb), new(clusterFileVerb), new(rotateVerb)} {
		topics = append(topics, verb.describe(new(flag.FlagSet)))
	}
	return topics
}

// runSetup runs the verb in args[0], and returns the exit status.
func runSetup(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	verb := findSetupVerb(args[0])
	fs := flag.NewFlagSet(args[0], flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	help := verb.describe(fs)

	words, err := parseMixed(fs, args[1:])
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(stdout, help.String())
		return 0
	case err != nil:
		err = cli.UsageError(settings.ExplainFlag(err).Error())
	default:
		err = verb.run(ctx, words, stdout, stderr)
	}

	switch {
	case err == nil:
		return 0
	case errors.Is(err, errChanged):
		return 3
	case errors.As(err, new(cli.UsageError)):
		return reportFailure(stderr, fmt.Errorf("%s: %w (doozerd %[1]s -h)", args[0], err), 2)
	}
	for reason := range strings.SplitSeq(err.Error(), "\n") {
		cli.Report(stderr, "doozerd", fmt.Errorf("%s: %s", args[0], reason))
	}
	return 1
}

// parseMixed parses flags before, between and after the arguments, and returns the arguments.
func parseMixed(fs *flag.FlagSet, args []string) (words []string, err error) {
	for {
		err = fs.Parse(args)
		if err != nil {
			return nil, err
		}
		if fs.NArg() == 0 {
			return words, settings.CheckValues(fs)
		}
		words, args = append(words, fs.Arg(0)), fs.Args()[1:]
	}
}

// console is where a verb prints.
type console struct{ out, errs io.Writer }

// warn prints each line of a text as a warning.
func (c console) warn(text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(c.errs, "doozerd: warning:", cli.PrintableText(strings.TrimSpace(line)))
	}
}

func parseCluster(path, text string) (*setup.Cluster, error) {
	return setup.Parse(path, text, new(options).flagSet())
}

// readClusterToChange reads a cluster file that the subcommand is going to rewrite. So it refuses
// standard input, and anything else that is not a regular file.
func readClusterToChange(path string) (*setup.Cluster, error) {
	if info, err := os.Stat(path); path == "-" || err == nil && !info.Mode().IsRegular() {
		return nil, cli.Usagef("%s is not a regular file, so it cannot be changed", path)
	}
	return readCluster(path)
}

// readCluster reads a cluster file, or standard input for "-". It refuses a file that every user of the
// machine can read. See setup.Parse.
func readCluster(path string) (*setup.Cluster, error) {
	if path == "-" {
		if term.IsTerminal(int(os.Stdin.Fd())) {
			return nil, cli.UsageError("standard input is a terminal: redirect the cluster file to it, without ssh -t")
		}
		text, err := io.ReadAll(io.LimitReader(textfile.NewReader(os.Stdin), textfile.MaxBytes))
		if err != nil {
			return nil, fmt.Errorf("standard input: %w", err)
		}
		return parseCluster("standard input", string(text))
	}

	text, err := textfile.Read(path)
	if err == nil {
		err = secretenv.CheckPrivate(path)
	}
	if err != nil {
		return nil, err
	}
	return parseCluster(path, text)
}

// openMachine reads the machine's files from dir (-dir), or from the package's /etc/doozer if dir is "".
func openMachine(ctx context.Context, dir string, isBackup bool) (m *setup.Machine, err error) {
	system := reachability{net.ResolveTCPAddr, net.InterfaceAddrs}
	m = &setup.Machine{Group: -1, DefaultName: peer.DefaultCluster, IsOwn: system.isOwn, OwnIP: system.ownIP}
	m.IsTaken = func(addr string) bool {
		return isTaken(addr) && !overlap(addr, m.Listens()) && askOwnNode(ctx, m, addr) == nil
	}
	if dir != "" {
		m.Dir, err = filepath.Abs(dir)
		m.DataDir = m.Path("data")
	} else {
		m.Dir, m.DataDir = filepath.Dir(secrets.UnitFile), "/var/lib/doozer-journal"
		if isBackup {
			m.DataDir = backupDataDir
		}
		m.Group, err = packageGroup()
	}
	if err != nil {
		return nil, err
	}
	return m, m.Read(isBackup)
}

// packageGroup returns the group id under which the services of Doozer's system package run. It returns
// an error if the package is not installed, or if this process is not root.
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
