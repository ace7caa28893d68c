package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/grpclog"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/heap"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/store"
)

// busyGarbage is the garbage collector's headroom under load, in bytes. It makes collections rarer: gRPC
// allocates kilobytes for each call, and each collection shrinks the stacks of gRPC's workers, which
// then have to grow again.
const busyGarbage = 32 << 20

func main() {
	proc.Reap()
	experimental.SetDefaultBufferPool(newBufferPool()) // before any use of gRPC
	ctx, stop := proc.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	ctx, endLookups := lookup.Ensure(ctx)
	defer endLookups()
	go heap.PaceRarely(ctx, busyGarbage)
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run runs the whole program, and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	p, opt := program(), new(options)
	var err error
	switch {
	case slices.Equal(args, []string{"help", pathVerb}):
		p, err = pathProgram(), flag.ErrHelp
	case slices.Equal(args, []string{"help", importVerb}):
		p, err = importProgram(), flag.ErrHelp
	case len(args) > 0 && args[0] == "help":
		err = p.Help(stdout, args[1:])
	case slices.Equal(args, []string{"version"}):
		return run(ctx, []string{"-v"}, stdout, stderr)
	case slices.Equal(args, []string{etcdchild.Arg}):
		return runChild(ctx, os.Stdin, stdout, stderr)
	case slices.Equal(args, []string{manArg}):
		_, err = fmt.Fprint(stdout, p.ManPage())
	case slices.Equal(args, []string{markdownArg}):
		_, err = fmt.Fprint(stdout, p.Markdown())
	case len(args) > 0 && args[0] == pathVerb:
		p, err = pathProgram(), printPath(args[1:], stdout)
	case len(args) > 0 && args[0] == importVerb:
		p = importProgram()
		if err = opt.parseImport(args[1:]); err == nil {
			err = importKeys(ctx, opt, stdout, redact.NewLog(stderr, "text", slog.LevelInfo))
		}
	default:
		opt.logQueue = newLogQueue(stderr) // set up first, so that even a usage error cannot block on a stalled stderr
		defer opt.logQueue.Flush()
		stderr = opt.logQueue
		if err = opt.parse(args); err == nil && opt.version {
			_, err = fmt.Fprintln(stdout, "doozer-etcd", version.Long())
		} else if err == nil && opt.unitFile != "" {
			warn := func(text string) { cli.Warn(stderr, p.Name, text) }
			err = secrets.CheckUnitFile(opt.unitFile, warn)
		} else if err == nil {
			err = serve(ctx, opt, stderr)
		}
	}

	if errors.Is(err, flag.ErrHelp) {
		err = p.Help(stdout, nil)
	}
	if err == nil {
		return 0
	}

	cli.Report(stderr, p.Name, opt.file.Explain(err, opt.cluster))
	switch {
	case errors.As(err, new(cli.UsageError)):
		return cli.ExitUsage
	case errors.Is(err, client.ErrUnreachable):
		return cli.ExitUnreachable
	case errors.Is(err, cli.ErrInterrupted):
		return cli.ExitInterrupted
	}
	return cli.ExitIO
}

// newLogQueue returns the queue for a server's standard error. gRPC's own errors go through the queue
// too, unless the GRPC_GO_LOG_* environment variables ask for another log.
func newLogQueue(stderr io.Writer) *logqueue.Queue {
	queue := logqueue.New(stderr)
	if stderr == os.Stderr && os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" && os.Getenv("GRPC_GO_LOG_FORMATTER") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, queue))
	}
	return queue
}

// Each of these arguments, given alone, prints the manual page: in man format, or in Markdown. They
// exist for "make man", and the help does not list them.
const (
	manArg      = "-man"
	markdownArg = "-markdown"
)

// options are the settings of the program and its verbs.
type options struct {
	cluster string       // the address of the cluster
	tls     client.Files // for connections to the cluster
	file    secrets.ClientFile
	dir     string
	durable bool

	// These options apply when the program serves etcd's API.
	listen, advertise, metrics string
	unitFile                   string // -check-secrets: check this systemd secrets file, and exit
	server                     serverFiles
	usersOnly, version         bool
	isUsersOnlySet             bool // the command line has -users-only, as true or false
	progressEvery              time.Duration
	maxOps                     int
	limits                     portLimits
	healthWithin               time.Duration   // the timeout of health checks; 0 (the default) except in tests
	logQueue                   *logqueue.Queue // the server's non-blocking standard error

	// dial connects to nodes. It is nil, the default, except in tests.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// These options apply only if a node has started the gateway.
	parent    *parent // nil for a standalone gateway
	certsOnly bool    // -etcdcerts: a client with a valid certificate needs no login

	// These options belong to the verb import.
	migration migrate.Config

	// prefix is the flag -prefix of the verb path.
	prefix bool
}

// newFlagSet returns an empty flag set that prints nothing. The caller reports parse errors.
func newFlagSet(name string) *flag.FlagSet {
	fs := flag.NewFlagSet(name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	return fs
}

// addDirFlag adds the flag that says where the keys are.
func (opt *options) addDirFlag(fs *flag.FlagSet) {
	fs.StringVar(&opt.dir, "dir", etcdkey.Dir,
		"the `directory` in the tree that holds the keys. Each is a separate keyspace")
}

// addClusterFlags adds the flags for the connection to the cluster, which the server and the import
// share.
func (opt *options) addClusterFlags(fs *flag.FlagSet) {
	fs.StringVar(&opt.cluster, "a", "",
		"the `address` of a node (default: DOOZER_URI, the client file, or else "+cli.DefaultAddr+")")
	fs.StringVar(&opt.file.Path, "client-file", "",
		"the `file` with the cluster's addresses, CA and a secret. The default is "+clientfile.Variable+
			", or else ~/.doozer-client or /etc/doozer/client if that lists the address of -a")
	opt.tls.Flags(fs)
	opt.addDirFlag(fs)
	fs.BoolVar(&opt.durable, "durable", false,
		"acknowledge writes only when a quorum has them on disk, even in fast mode")
}

func (opt *options) flagSet() *flag.FlagSet {
	fs := newFlagSet("doozer-etcd")
	opt.addClusterFlags(fs)
	fs.StringVar(&opt.listen, "l", "127.0.0.1:2379", "serve etcd's clients at this `address`")
	fs.StringVar(&opt.advertise, "advertise", "",
		"the comma-separated `URLs` of all doozer-etcd instances, for the member list (default: the address of -l)")
	fs.StringVar(&opt.server.cert, "cert-file", "", "serve TLS with the certificate in this PEM `file`")
	fs.StringVar(&opt.server.key, "key-file", "", "the key `file` of -cert-file")
	fs.StringVar(&opt.server.ca, "trusted-ca-file", "", "require client certificates from the CA in this `file` (mTLS)")
	fs.BoolVar(&opt.usersOnly, "users-only", false,
		"refuse clients that do not log in. This is the default if doozer-etcd has a secret. With -users-only=false, "+
			"everyone who reaches the port has the permissions of that secret")
	fs.StringVar(&opt.metrics, "metrics", "", "also serve /metrics and /health at this `address`")
	fs.DurationVar(&opt.progressEvery, "watch-progress-notify-interval", keyspace.DefaultProgressEvery,
		"the interval of progress notifications for idle watches. Kubernetes needs 5s, the default under doozerd -etcd")
	fs.IntVar(&opt.maxOps, "max-txn-ops", keyspace.MaxOps, fmt.Sprintf(
		"the maximum `number` of operations per transaction. One that writes is also limited to %d Doozer steps",
		client.MostSteps))
	fs.IntVar(&opt.limits.clients, "max-clients", 0,
		"the maximum `number` of connections (default: as many as ulimit -n allows)")
	fs.Lookup("max-clients").DefValue = ""
	fs.IntVar(&opt.limits.hostClients, "max-clients-host", 0,
		"the maximum `number` of connections per address (default: no limit)")
	fs.Lookup("max-clients-host").DefValue = ""
	fs.IntVar(&opt.limits.watches, "max-watches", defaultMaxWatches, "the maximum `number` of watches")
	fs.StringVar(&opt.unitFile, "check-secrets", "", "check that systemd can parse this secrets `file`, and exit")
	fs.BoolVar(&opt.version, "v", false, "print the version")
	fs.BoolVar(&opt.version, "version", false, "alias of -v")
	return fs
}

// parseFlags parses the flags of the program or a verb. An empty value is an error, except for the flags
// named in mayBeEmpty.
func parseFlags(fs *flag.FlagSet, args []string, mayBeEmpty ...string) error {
	if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
		return err
	} else if err != nil {
		return cli.Usagef("%v (%s -h lists all flags)", settings.ExplainFlag(err), fs.Name())
	}
	if err := cmp.Or(settings.CheckValues(fs, mayBeEmpty...), settings.CheckRepeatsInArgs(fs, args)); err != nil {
		return cli.UsageError(err.Error())
	}
	return nil
}

// parseOnlyFlags is like parseFlags, but rejects positional arguments.
func parseOnlyFlags(fs *flag.FlagSet, args []string, mayBeEmpty ...string) error {
	err := parseFlags(fs, args, mayBeEmpty...)
	if err == nil && fs.NArg() > 0 {
		return cli.Usagef("unexpected argument %q (%s -h lists all flags)", redact.Address(fs.Arg(0)), fs.Name())
	}
	return err
}

func (opt *options) checkDir() error {
	if err := store.CheckPath(opt.dir); err != nil || opt.dir == "/" || opt.dir == ctl.Dir || ctl.Contains(opt.dir) {
		return cli.Usagef("-dir %q: it must be a directory such as /etcd, and not %s", opt.dir, ctl.Dir)
	}
	return nil
}

// parse reads and checks the command line of a server.
func (opt *options) parse(args []string) error {
	fs := opt.flagSet()
	err := parseOnlyFlags(fs, args, "advertise", "metrics") // these two flags may be empty
	if err = cmp.Or(err, opt.checkDir()); err != nil {
		return err
	}
	opt.isUsersOnlySet = settings.Given(fs)["users-only"]
	return opt.checkServer()
}

// checkServer checks the values of a server's flags.
func (opt *options) checkServer() error {
	if _, _, err := net.SplitHostPort(opt.listen); err != nil {
		return cli.Usagef("-l: %v", err)
	}
	if opt.maxOps <= 0 {
		return cli.UsageError("-max-txn-ops must be above 0")
	}
	if min(opt.limits.clients, opt.limits.hostClients, opt.limits.watches) < 0 {
		return cli.UsageError("-max-clients, -max-clients-host and -max-watches must not be negative")
	}
	if opt.progressEvery <= 0 {
		return cli.UsageError("-watch-progress-notify-interval must be above 0")
	}
	if (opt.server.cert == "") != (opt.server.key == "") || opt.server.ca != "" && opt.server.cert == "" {
		return cli.UsageError("-cert-file and -key-file must be used together, and -trusted-ca-file needs both")
	}
	return nil
}

// ownURL returns the URL at which clients reach this gateway. addr is the listening address. If addr is
// a wildcard address, the URL has the machine's host name. For a node's child process, parent.url
// chooses the host instead.
func (opt *options) ownURL(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if opt.parent != nil {
		return opt.parent.url(port)
	}
	if err == nil && hostport.IsWildcard(host) {
		if name, err := os.Hostname(); err == nil {
			addr = net.JoinHostPort(name, port)
		}
	}
	if opt.server.cert != "" {
		return "https://" + addr
	}
	return "http://" + addr
}

// urls returns the client URLs for etcd's member list: the URLs in -advertise, or else this gateway's
// own URL. addr is the listening address.
func (opt *options) urls(addr string) []string {
	if opt.advertise != "" {
		return strings.Split(opt.advertise, ",")
	}
	return []string{opt.ownURL(addr)}
}

// chooseCluster sets the address, and reads the client file if one applies.
//
// Without a flag or a variable, a gateway is usually meant for the node on this machine, but all other
// programs take the cluster of a default client file. If those two differ, the choice is an error.
func (opt *options) chooseCluster() (err error) {
	isNamed := cmp.Or(opt.cluster, opt.file.Path, os.Getenv(clientfile.Variable), os.Getenv("DOOZER_URI")) != ""
	opt.cluster, err = opt.file.Choose(opt.cluster, &opt.tls)
	switch f := opt.file.File; {
	case isNamed:
	case errors.Is(err, clientfile.ErrRootOnly): // that file is for the node on this machine
		opt.cluster, err = cli.DefaultAddr, nil
	case err == nil && f != nil && !slices.Contains(f.Nodes, cli.DefaultAddr):
		return cli.Usagef("the default client file is for %s, which may not be this machine's node: "+
			"choose the cluster with -a %s, or with -client-file %s", f.Addr(), cli.DefaultAddr, f.Path)
	}
	return err
}

// chooseLogins decides whether the clients of a separate gateway have to log in. The gateway must not
// lend its secret or its certificate to everyone, unless the command line says so. Without either, a
// client that does not log in gets only what the cluster gives to everyone.
func (opt *options) chooseLogins() error {
	if opt.isUsersOnlySet {
		return nil
	}
	secret, _ := opt.secrets()
	opt.usersOnly = secret != ""
	if !opt.usersOnly && opt.clusterTLS().Cert != "" && opt.server.ca == "" {
		return cli.UsageError("everyone who reaches the port would use the cluster with the certificate of " +
			"doozer-etcd: demand client certificates with -trusted-ca-file, or allow that with -users-only=false")
	}
	return nil
}

// clientConfig returns the settings of the connection to the cluster. The client keeps dialing, since
// the gateway can start before its cluster.
func (opt *options) clientConfig(log *slog.Logger) client.Config {
	if opt.parent != nil {
		return opt.parent.clientConfig(log)
	}
	return opt.file.Apply(client.Config{TLS: opt.tls, Patient: true, Log: log, DialContext: opt.dial}.WithEnv(os.Getenv).Revealed())
}

// secrets returns the secret that this program presents to the cluster, and during a rotation the
// previous secret. Each can be empty.
func (opt *options) secrets() (secret, old string) {
	cfg := opt.clientConfig(nil)
	if uri, err := cfg.ParseURI(opt.cluster); err == nil && uri.Secret != "" {
		return uri.Secret, ""
	}
	return cfg.Secret, cfg.OldSecret
}

// clusterTLS returns the TLS files of the connections to the cluster.
func (opt *options) clusterTLS() client.Files {
	cfg := opt.clientConfig(nil)
	if uri, err := cfg.ParseURI(opt.cluster); err == nil && uri.TLS != nil {
		return *uri.TLS
	}
	return cfg.TLS
}

// program returns the texts of the help and the manual page.
func program() *cli.Program {
	flags := func(title string, names ...string) cli.Topic {
		items := cli.FlagItems(new(options).flagSet(), names...)
		return cli.Topic{Name: title, Title: "Flags for " + title, Items: items}
	}

	return &cli.Program{
		Name:  "doozer-etcd",
		Brief: "serve etcd's API from a Doozer cluster",
		Usage: "[flags]",
		About: about,
		Topics: []cli.Topic{
			flags("the cluster", "a", "client-file", "tlsca", "tlscert", "tlskey", "dir", "durable"),
			flags("etcd's clients", "l", "advertise", "users-only", "cert-file", "key-file", "trusted-ca-file",
				"metrics", "watch-progress-notify-interval", "max-txn-ops",
				"max-clients", "max-clients-host", "max-watches"),
			flags("more", "check-secrets", "v", "version"),
			importTopic(),
			{Name: pathVerb, Title: "Files of keys", Text: aboutPath, Items: pathFlags("prefix")},
			cli.Environment("", cli.Item{Name: clientfile.Variable, Text: "as -client-file"}),
			cli.ExitStatus(nil, ""),
		},
	}
}

const about = `A stateless proxy that serves etcd's v3 API, over gRPC and JSON. Usually each
node runs it: see doozerd -etcd. You can also run any number of your own:

    doozer-etcd -a 10.0.0.1 -l 127.0.0.1:2379
    etcdctl --endpoints 127.0.0.1:2379 put /message hello

If doozer-etcd has a secret for the cluster, its clients have to log in, and
have their user's permissions.
`
