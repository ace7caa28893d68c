package subcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
)

// Invocation is one run of doozer, with its settings, its output and its client.
type Invocation struct {
	Client   *client.Client // nil until it is connected
	In       io.Reader
	Out      *cli.LineWriter // flushed when the verb has ended
	stdout   io.Writer       // the unbuffered writer that Out wraps
	Terminal bool            // standard output is a terminal
	Errs     io.Writer       // safe for concurrent use: timers write notes to it
	Life     context.Context // canceled by a signal, but not by -t
	Timeouts Timeouts
	Runner   *child.Runner // runs commands, and handles signals

	// Dial, if not nil, replaces the real network. Tests in virtual time set it.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Config is the basis of ClientConfig. A verb adds its own settings before it connects.
	Config client.Config

	// OnDrain, if set, is called when this process's service instance is drained or undrained.
	OnDrain func(isDrained bool)
	// OnListing, if set, is called when the cluster begins or ceases to list this process's service instance.
	OnListing func(isListed bool)

	Line        []string // the arguments as they were typed
	Verb        Verb     // the subcommand being run
	Addr        string
	Addrs       int           // the number of -a flags on the command line
	TLS         client.Files  // -tlsca and so on
	Limit       time.Duration // -t; 0: none
	Rev         *int64        // the revision of -r or -at, or the one that a write compares with; nil: not given
	At          time.Time     // -at; zero: not given
	atText      string        // the value of -at as the user typed it
	Local       bool          // -local
	Durable     bool          // -durable
	Force       bool          // -f
	Now         bool          // -now
	AwaitsFleet bool          // -wait
	Format      string        // -o
	reason      cli.Reason    // -m
	color       string        // -color
	Command     []string      // the child command and its arguments, for verbs such as lock

	File secrets.ClientFile // -client-file, or the default

	Change Change // what the verb has written, for -wait

	clusterFlags       string // see typedClusterFlags
	isLockWaitReported bool   // see ReportLockWait
}

// NewInvocation returns an invocation with the default settings, which is not connected.
func NewInvocation(in io.Reader, stdout, stderr io.Writer) *Invocation {
	return &Invocation{
		In:       in,
		Out:      cli.NewLineWriter(stdout),
		stdout:   stdout,
		Terminal: cli.IsTerminal(stdout),
		Errs:     stderr,
		Life:     context.Background(),
		Format:   inText,
		Timeouts: DefaultTimeouts(),
		Runner:   child.NewRunner(),
	}
}

// runVerb executes the verb. It connects first if the verb needs that.
func (inv *Invocation) runVerb(words []string) (err error) {
	v := inv.Verb
	if inv.Addrs > 1 {
		return UsageError("-a was given twice: <address>,<address> names several nodes")
	}
	if inv.AwaitsFleet {
		inv.clusterFlags = inv.typedClusterFlags()
	}
	if !v.ChoosesCluster {
		if err := inv.ChooseCluster(); err != nil {
			return err
		}
	}
	if inv.Rev != nil && !inv.At.IsZero() {
		return UsageError("-r and -at do not go together")
	}
	if strings.HasPrefix(v.Args, "<path> <value>") && !strings.HasPrefix(words[0], "/") &&
		strings.HasPrefix(words[1], "/") {
		// The arguments are swapped. The usual error for a bad path would echo the value, which may be secret.
		return ExitError{int(client.ErrBadPath.Code),
			errors.New(`the path comes before the value, and begins with "/": doozer ` + v.Name + " " + v.Args)}
	}
	if v.TakesDir && len(words) > 0 {
		words[0] = TrimSlash(words[0])
	}
	if v.Compares {
		if inv.Rev, err = ParseRev(words[1]); err != nil {
			if _, wrong := ParseRev(words[0]); wrong == nil && strings.HasPrefix(words[1], "/") {
				return UsageError("the path comes before the revision: doozer " + v.Name + " " + v.Args)
			}
			if _, isText := strconv.Atoi(words[1]); isText != nil && v.Name == "set" {
				return fmt.Errorf("%w: set reads the value from standard input, and put takes it as an argument", err)
			}
			return err
		}
	}
	if inv.Life, err = inv.reason.Apply(inv.Life); err != nil {
		return err
	}
	defer cli.WarnOfDroppedReason(inv.Life, inv.Errs, "doozer")
	if v.TakesLocks {
		inv.Life = inv.withHolder(inv.Life)
		defer inv.reportAnyLockWait()
	}
	if v.CleansUpOnSignal || v.Runs || inv.AwaitsFleet {
		life, stop := inv.Runner.HandleSignals(inv.Life, v.Runs)
		defer stop()
		inv.Life = life
	}

	defer inv.HangUp()
	defer inv.reportDueUndo()
	if err := inv.connectAndRun(words); err != nil || !inv.AwaitsFleet || inv.Change.Paths == nil {
		return err
	}
	return inv.awaitChange()
}

// connectAndRun calls the verb's function, within the time of -t.
func (inv *Invocation) connectAndRun(words []string) (err error) {
	v := inv.Verb
	ctx, cancel := inv.WithTimeLimit()
	defer cancel()
	defer func() { err = InTime(ctx, NameVerb(v.Name, err)) }()

	if v.SavesTree {
		inv.File.PreferOpenReads(ctx, inv.ClientConfig(false), inv.Addr)
	}
	if !v.Connects && !v.Runs {
		if err := inv.Connect(ctx, v.Waits); err != nil {
			return err
		}
	}
	if !inv.At.IsZero() {
		if err := inv.readAtTime(ctx, v.AsksAllNodes); err != nil {
			return err
		}
	}
	if v.AtRev && !v.Waits && inv.Rev != nil {
		return inv.readAt(ctx, func() error { return v.Run(ctx, inv, words) })
	}
	return v.Run(ctx, inv, words)
}

// WithTimeLimit returns a context that ends by a signal, or when the time of -t has passed.
func (inv *Invocation) WithTimeLimit() (context.Context, context.CancelFunc) {
	if inv.Limit > 0 {
		return context.WithTimeout(inv.Life, inv.Limit)
	}
	return inv.Life, func() {}
}

// ClientConfig returns the settings of the client. With -local it stays with the node that it
// dials.
func (inv *Invocation) ClientConfig(wait bool) client.Config {
	cfg := inv.Config
	cfg.Pinned, cfg.TLS, cfg.Keepalive = inv.Local, inv.TLS, inv.Timeouts.Keepalive
	cfg = cfg.WithEnv(os.Getenv).Revealed()
	if !wait {
		cfg.GiveUp, cfg.OneCluster = cli.GiveUp, true
	}
	cfg.DialContext = inv.Dial
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)) // doozer has its own words for the client's warnings
	if len(inv.Command) > 0 {
		cfg.SessionLabel = client.ProcessLabel(inv.Command[0])
	}
	return inv.File.Apply(cfg)
}

// noBoot replaces the text of client.ErrNoBoot with one that names the environment variable.
const noBoot = "it names no node: add ca=<address>, or set DOOZER_BOOT_URI to look the cluster up by name"

// DialCluster dials an address. It returns a usage error if the address is invalid.
func DialCluster(ctx context.Context, cfg client.Config, addr string) (*client.Client, error) {
	if err := CheckAddress(cfg, addr); err != nil {
		return nil, err
	}
	return cfg.Dial(ctx, addr)
}

// CheckAddress returns a usage error if the address of a cluster is invalid.
func CheckAddress(cfg client.Config, addr string) error {
	if _, err := cfg.ParseURI(addr); err != nil {
		return UsageError(strings.Replace(err.Error(), client.ErrNoBoot.Error(), noBoot, 1))
	}
	return nil
}

// LoginName returns the name of the user as which doozer connects, or "".
func (inv *Invocation) LoginName() string {
	cfg := inv.ClientConfig(false)
	uri, err := cfg.ParseURI(inv.Addr)
	if err != nil {
		return ""
	}
	name, _, isUser := strings.Cut(cmp.Or(uri.Secret, cfg.Secret), ":")
	if !isUser {
		return ""
	}
	return name
}
