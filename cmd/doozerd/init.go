package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
)

// initVerb writes the file of a new cluster.
type initVerb struct {
	path     string
	httpPort int
	once     bool // false only with -bootstrap-once=false
	mayEmpty bool // -no-bootstrap-once
}

func (v *initVerb) describe(fs *flag.FlagSet) cli.Topic {
	fs.StringVar(&v.path, "o", "", "the `file` to write (default: <name>.cluster)")
	fs.IntVar(&v.httpPort, "http-port", setup.DefaultHTTPPort, "the `port` of the web UI. Further nodes on one host take the next ports")
	fs.BoolVar(&v.mayEmpty, "no-bootstrap-once", false,
		"let nodes that all start without their disks begin an empty cluster, instead of waiting for an operator")
	items := cli.FlagItems(fs)
	fs.BoolVar(&v.once, "bootstrap-once", true, "") // the default, so the help leaves it out
	return cli.Topic{Title: "Describe a cluster", Items: items, Text: `    doozerd init [flags] <name> <address>...

Writes a private cluster file with the settings, fresh secrets and a new CA.
Give the address of each member: host, or host:port. Run init on one machine,
and not on each. Join the machines within a day: later, nodes without data wait
for an operator.

An existing file is never changed. init succeeds if that file describes the same
cluster, so a script can run again, and otherwise names the difference.
`}
}

func (v *initVerb) run(_ context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) < 2 {
		return cli.UsageError("give a name and the addresses, as in: doozerd init prod 10.0.0.1 10.0.0.2 10.0.0.3")
	}
	var switches []string
	if v.once && !v.mayEmpty {
		switches = append(switches, "bootstrap-once")
	}
	text, err := setup.NewText(args[0], args[1:], v.httpPort, switches...)
	if err != nil {
		return cli.UsageError(err.Error())
	}
	path := cmp.Or(v.path, args[0]+".cluster")
	c, err := parseCluster(path, text)
	if err == nil {
		// Validate the settings with a placeholder for -data-dir, which join sets on each node.
		_, err = buildOptions(append(c.Args(), "-data-dir=data"))
	}
	if err != nil {
		return cli.UsageError(err.Error())
	}
	if path == "-" {
		return cli.UsageError("-o needs a file, since each machine has to get the same secrets")
	}

	err = secrets.CreateFile(path, text)
	if errors.Is(err, os.ErrExist) {
		return keepClusterFile(stdout, path, c)
	} else if err != nil {
		return err
	}
	if len(c.Peers)%2 == 0 {
		fmt.Fprintf(stderr, "doozerd: warning: %d members survive no more failures than %d\n", len(c.Peers), len(c.Peers)-1)
	}
	return printWritten(stdout, path, c)
}

// keepClusterFile handles an init whose file exists. It succeeds if that file describes the asked cluster.
func keepClusterFile(stdout io.Writer, path string, asked *setup.Cluster) error {
	c, err := readClusterToChange(path)
	if err == nil {
		err = c.CheckSame(asked)
	}
	if err != nil { // %v, so that the exit status is the same for all causes
		return fmt.Errorf("%v\n%s exists, and may have the only copy of a cluster's secrets: "+
			"use it, or name another file with -o", err, path)
	}
	_, err = fmt.Fprintf(stdout, "%s describes the cluster %s already: nothing has changed.\n", cli.ShellWord(path), c.Name)
	return err
}

// printWritten says what to do with a cluster file that has just been written.
func printWritten(stdout io.Writer, path string, c *setup.Cluster) error {
	join := "ssh <machine> sudo doozerd join - <"
	if c.IsOnLoopback() {
		join = "doozerd join -dir <directory> -advertise <address> "
	}
	_, err := fmt.Fprintf(stdout, "Wrote %s for the cluster %s at %s.\n"+
		"Keep it private, and keep a copy. Now join each machine:\n\n    %s%[1]s\n",
		cli.ShellWord(path), c.Name, strings.Join(c.Peers, ", "), join)
	return err
}
