// Doozer reads, writes and watches the files of a Doozer cluster, and looks
// after the cluster. "doozer help" tells how.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/proc"
)

// invocation is one run of doozer, with its settings, its output and its client.
type invocation struct {
	client   *client.Client // nil until it is connected
	in       io.Reader
	out      *bufio.Writer   // flushed when the verb has ended
	stdout   io.Writer       // the writer below out
	terminal bool            // stdout is one
	errs     io.Writer       // safe for concurrent use: timers write notes to it
	life     context.Context // ends by a signal, but not by -t
	timeouts timeouts
	runner   *child.Runner // runs commands, and handles signals

	// dial connects to nodes; nil: by the machine's network. Tests in virtual time have their own.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)

	verb       verb // that it executes
	addr       string
	addrs      int           // how often -a was given
	tls        client.Files  // -tlsca and so on
	limit      time.Duration // -t; 0: none
	rev        *int64        // -r, or the revision that a write compares with; nil: not given
	at         time.Time     // -at; zero: not given
	atText     string        // as it was typed
	local      bool          // -local
	durable    bool          // -durable
	force      bool          // -f
	lifetime   time.Duration // -ttl; 0: none
	format     string        // -o
	color      string        // -color
	command    []string      // to run, of a verb that runs one
	lease      time.Duration // of its session; 0: that of the cluster
	persistent bool          // its session survives outages

	file secrets.ClientFile // -client-file, or the default

	plainDash bool // the command line ends with "-- -", where the dash is a value, and not standard input
}

func main() { newInvocation(os.Stdin, os.Stdout, os.Stderr).runProcess() }

// runProcess executes the command line of this process, and ends the process.
func (inv *invocation) runProcess() {
	if os.Args[0] == child.WatcherName {
		os.Exit(reportError(os.Stderr, child.RunWatcher(os.Stdin)))
	}
	if err := secrets.FromFiles(); err != nil {
		os.Exit(reportError(os.Stderr, err))
	}
	inv.life = lookup.With(inv.life, lookup.New(inv.life))
	inv.runner.Starter = proc.Reap()
	stopWatcher := inv.runner.UseWatcher(func(err error) { inv.warn("%v", err) })
	status, by := inv.run(os.Args[1:])
	stopWatcher()
	proc.Exit(status, by)
}

func newInvocation(in io.Reader, stdout, stderr io.Writer) *invocation {
	return &invocation{
		in:       in,
		out:      bufio.NewWriter(stdout),
		stdout:   stdout,
		terminal: cli.IsTerminal(stdout),
		errs:     stderr,
		life:     context.Background(),
		format:   inText,
		timeouts: defaultTimeouts(),
		runner:   child.NewRunner(),
	}
}

// run executes a command line, or completes it for a shell. It returns the exit status, and the
// signal by which doozer has to end, if there is one.
func (inv *invocation) run(args []string) (status int, by os.Signal) {
	inv.plainDash = len(args) >= 2 && args[len(args)-2] == "--" && args[len(args)-1] == "-"
	p := inv.program()
	execute := p.Run
	if cli.IsCompletion(args) {
		execute = p.PrintCompletions
	}

	err := execute(args)
	if err != nil {
		err = addAdvice(p, args, err)
	}
	if flushErr := inv.out.Flush(); err == nil {
		err = flushErr
	}

	status = reportError(inv.errs, inv.file.Explain(err, inv.addr))
	if by = inv.endedBy(err); by != nil {
		status = proc.Status(by)
	}
	return status, by
}

// runVerb executes the verb. It connects first if the verb needs that.
func (inv *invocation) runVerb(words []string) (err error) {
	v := inv.verb
	if inv.addrs > 1 {
		return usageError("-a is there twice: <address>,<address> names several nodes")
	}
	if !v.choosesCluster {
		if err := inv.chooseCluster(); err != nil {
			return err
		}
	}
	if inv.rev != nil && !inv.at.IsZero() {
		return usageError("-r and -at do not go together")
	}
	if strings.HasPrefix(v.args, "<path> <value>") && !strings.HasPrefix(words[0], "/") &&
		strings.HasPrefix(words[1], "/") { // the usual error would repeat the value
		return exitError{int(client.ErrBadPath.Code),
			errors.New(`the path comes before the value, and begins with "/": doozer ` + v.name + " " + v.args)}
	}
	if v.compares {
		if inv.rev, err = parseRev(words[1]); err != nil {
			if _, wrong := parseRev(words[0]); wrong == nil && strings.HasPrefix(words[1], "/") {
				return usageError("the path comes before the revision: doozer " + v.name + " " + v.args)
			}
			if _, isText := strconv.Atoi(words[1]); isText != nil && v.name == "set" {
				return fmt.Errorf("%w: set reads the value from standard input, and put takes it as an argument", err)
			}
			return err
		}
	}
	if v.cleansUpOnSignal || v.runs {
		life, stop := inv.runner.HandleSignals(inv.life, v.runs)
		defer stop()
		inv.life = life
	}

	ctx, cancel := inv.withTimeLimit()
	defer cancel()
	defer inv.hangUp()
	defer func() { err = inTime(ctx, nameVerb(v.name, err)) }()

	if !v.connects && !v.runs {
		if err := inv.connect(ctx, v.waits); err != nil {
			return err
		}
	}
	if !inv.at.IsZero() {
		if err := inv.readAtTime(ctx); err != nil {
			return err
		}
	}
	if v.atRev && !v.waits && inv.rev != nil {
		return inv.readAt(ctx, func() error { return v.run(ctx, inv, words) })
	}
	return v.run(ctx, inv, words)
}

// withTimeLimit returns a context that ends by a signal, or when the time of -t has passed.
func (inv *invocation) withTimeLimit() (context.Context, context.CancelFunc) {
	if inv.limit > 0 {
		return context.WithTimeout(inv.life, inv.limit)
	}
	return inv.life, func() {}
}

// clientConfig returns the settings of the client. With -local it stays with the node that it
// dials.
func (inv *invocation) clientConfig(wait bool) client.Config {
	cfg := client.Config{Pinned: inv.local, TLS: inv.tls, Keepalive: inv.timeouts.keepalive}.WithEnv(os.Getenv)
	if !wait {
		cfg.GiveUp, cfg.OneCluster = cli.GiveUp, true
	}
	cfg.DialContext = inv.dial
	cfg.SessionLease, cfg.Persistent = inv.lease, inv.persistent
	if len(inv.command) > 0 {
		cfg.SessionLabel = client.ProcessLabel(inv.command[0])
	}
	return inv.file.Apply(cfg)
}

// noBoot is client.ErrNoBoot for the shell.
const noBoot = "it names no node (ca=<address>), and DOOZER_BOOT_URI, by which to look the cluster up, is not set"

// dialCluster dials an address. It returns a usage error if the address is invalid.
func dialCluster(ctx context.Context, cfg client.Config, addr string) (*client.Client, error) {
	if err := checkAddress(cfg, addr); err != nil {
		return nil, err
	}
	return cfg.Dial(ctx, addr)
}

// checkAddress returns a usage error if the address of a cluster is invalid.
func checkAddress(cfg client.Config, addr string) error {
	if _, err := cfg.ParseURI(addr); err != nil {
		return usageError(strings.Replace(err.Error(), client.ErrNoBoot.Error(), noBoot, 1))
	}
	return nil
}
