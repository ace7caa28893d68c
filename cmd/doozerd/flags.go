// To add a setting:
//
//  1. Add a field to options, or to peer.Config if package peer needs the value.
//  2. Add the flag to one of the functions that flagSet calls, and its checks to validate.
//  3. Add a row to NodeTopics in cmd/internal/settings/node.go. The environment, doozerd.conf and the
//     cluster file need no further code. The default scope allows the setting in the cluster file.
//     The previous release refuses a cluster file that has it, so note that in CHANGELOG.md.
//  4. If SIGHUP should apply a change, set the trait Reloads, and extend reloadSettings.
//  5. Run "make man". Add a wrong value to values_test.go, and run: go test -short ./cmd/doozerd

package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/store"
)

// options are the settings from the command line, the environment and the settings file.
type options struct {
	mode mode
	peer peer.Config
	// resolver is shared by the DNS lookups during startup, so that the node waits only once for a slow
	// name server. It may be nil.
	resolver   *lookup.Resolver
	web        string          // the web UI's address; "": no web UI
	hosts      hostList        // additional host names of the web UI
	webGiven   bool            // -http was given, so the web UI does not fall back to the next free port
	socket     string          // -journal-socket; "": doozerd starts the journal's writer
	volume     string          // -volume: the data directory if a volume is mounted there; "": none
	restore    string          // the snapshot file to bootstrap from; "": none
	snapshot   *os.File        // the file named by restore, if it is already open
	manual     string          // a manual page to print instead of running a node
	given      map[string]bool // the flags set by command line, environment or file
	names      string          // the URI of the name service; "": none
	pprof      bool            // serve /debug/pprof over HTTP
	openWrites bool            // clients and nodes need no secret
	allowAlone bool            // -allow-alone: a single node on all interfaces advertises 127.0.0.1
	dns        dnsOptions
	etcd       etcdOptions
	tls        secure.Files // the zero value turns TLS off
	unitFile   string       // the secrets file that -check-secrets checks
	level      slog.Level   // the log level
	logFormat  string       // text or json
	// logQueue buffers a running node's log for standard error. It is nil in modes that exit by
	// themselves, such as -check.
	logQueue *logqueue.Queue
	file     string             // the settings file (-config); "": none
	values   map[string]string  // the flags' values, by flag name
	empty    []settings.Setting // the settings file's ignored lines without a value

	caKey        string        // the CA key with which the node issues its own certificate, or ""
	certLifetime time.Duration // the validity period of a certificate issued with caKey
	secretsFile  string        // the file of -secrets; "": the secrets are only in the environment

	newUntil int64 // -may-bootstrap-until, in seconds since 1970

	restoreJournal string // the snapshot or backup that -restore-journal restores
	restoreAbove   int64  // a restored cluster begins above this revision
	salvage        bool   // restore what is readable of a damaged source
	// restored counts the files that -restore-journal reads. If it is not nil, the node exits once its
	// journal has the restored tree.
	restored     *restoredTree
	restoreAlone bool // -restore-alone: the restored cluster bootstraps without waiting for -peers

	follow    string // the id of the cluster that -follow makes the running node join
	supersede bool   // a forced quorum supersedes the other members
	reverse   string // the id of a cluster that has wrongly superseded this node's
	backup    string // the backup that -force-quorum compares with the survivors
	yes       bool   // skip confirmation prompts
}

const webPort = "8080"

// flagSet sets the defaults, and returns the flags. Each flag writes to its field.
func (opt *options) flagSet() *flag.FlagSet {
	fs := flag.NewFlagSet("doozerd", flag.ContinueOnError)
	fs.SetOutput(io.Discard) // package flag would print the full usage after each error
	opt.addClusterFlags(fs)
	opt.addDecisionFlags(fs)
	opt.addLimitFlags(fs)
	opt.addAccessFlags(fs)
	opt.addEtcdFlags(fs)
	opt.addProcessFlags(fs)
	settings.AddNodeAliases(fs)
	return fs
}

// addClusterFlags adds the flags for a node's addresses, its cluster and its journal.
func (opt *options) addClusterFlags(fs *flag.FlagSet) {
	cfg := &opt.peer
	fs.Var((*list)(&cfg.Attach), "peers",
		"the comma-separated `addresses` of the cluster's nodes; repeatable (default: bootstrap a new cluster)")
	fs.Var((*quantity.Int)(&cfg.Members), "members",
		"the `number` of voting members. List all initial nodes in -peers, including this one. A new cluster "+
			"bootstraps when all of them run. Without -members, the node only joins a running cluster at -peers")
	fs.StringVar(&cfg.Addr, "listen", "127.0.0.1:"+proto.DefaultPort,
		"the `address` to listen on, for clients and other nodes")
	fs.StringVar(&cfg.Advertise, "advertise", "", "the `address` at which others reach this node, if not that of -listen")
	fs.BoolVar(&opt.allowAlone, "allow-alone", false,
		"advertise 127.0.0.1 if -listen has no host, and the node has neither -advertise nor peers. The image sets this")
	fs.StringVar(&opt.web, "http", "",
		"the `address` of the web UI, HTTP API and metrics; false: none (default: the host of -listen, port "+
			webPort+" or the next free one)")
	fs.Var(&opt.hosts, "hosts",
		"additional comma-separated host `names` for HTTP, such as a load balancer's. IP addresses, the machine's "+
			"name, and names in the node's addresses and certificate always work")
	fs.StringVar(&opt.dns.Addr, "dns", "", "serve DNS for registered services at this `address`")
	fs.Var(newDomainList(&opt.dns.Zones, "doozer"), "dns-zone", "the comma-separated `domains` of the services, as in web.doozer")
	fs.Var(newDomainList(&opt.dns.Consul), "dns-consul",
		"also serve Consul's names, such as primary.api.service.dc1.consul. The comma-separated `domains` each "+
			"begin with a datacenter, as in dc1.consul")
	fs.StringVar(&opt.dns.Dir, "dns-dir", services.DefaultDir, "the `directory` of the services")
	fs.StringVar(&opt.dns.User, "dns-user", "", "show the services that this `user` may read (default: all)")
	fs.BoolVar(&opt.dns.open, "dns-open", false, "serve DNS to everyone, although reads need a secret or certificate")
	fs.StringVar(&cfg.Cluster, "cluster-name", peer.DefaultCluster, "the `name` of the cluster")
	fs.StringVar(&opt.names, "b", "",
		"the `URI` of a name service, a cluster at which the node registers. Without -peers, the node "+
			"looks up -cluster-name there, and joins or bootstraps that cluster (default: DOOZER_BOOT_URI)")
	fs.Int64Var(&opt.restoreAbove, "restore-above", 0,
		"start a restored cluster above this `revision`, if the old one was ahead of the clock")
	fs.StringVar(&opt.restore, "restore", "",
		"bootstrap from this snapshot `file`; for diskless clusters")
	fs.StringVar(&opt.restoreJournal, "restore-journal", "",
		"restore the backup or snapshot at this `path` into the empty data directory, and exit. Then start the "+
			"nodes: the cluster serves when a quorum of -peers runs. The other data directories must be empty, "+
			"or restored from the same files")
	fs.BoolVar(&opt.salvage, "salvage", false,
		"with -restore-journal: restore the readable part of a damaged backup, and list what is missing")
	fs.BoolVar(&opt.restoreAlone, "restore-alone", false,
		"with -restore-journal: bootstrap without waiting for -peers. Use it on one machine only")
	fs.StringVar(&cfg.Recover, "data-dir", "",
		"the data `directory`, with the node's journal (write-ahead log and snapshots). After an outage the cluster "+
			"recovers from the journals automatically")
	fs.StringVar(&opt.volume, "volume", "",
		"without -data-dir: use this `directory` as the data directory, if a volume is mounted there. The image sets this")
	fs.StringVar(&opt.socket, "journal-socket", "",
		"do not start doozer-backup: a separate service writes the journal, and connects to this unix `socket`")
	fs.BoolVar(&cfg.BootstrapOnce, "bootstrap-once", false,
		"wait for an operator if no node has data, as when the disks are not mounted. To allow an empty cluster, "+
			"run -may-bootstrap for each node. The first join does that, within a day of init")
	fs.Bool("may-bootstrap", false,
		"allow an empty cluster despite -bootstrap-once: create the file "+peer.BootstrapPermit+
			" in the data directory, and exit. The file is valid for a day, and is deleted once the cluster runs")
	fs.Int64Var(&opt.newUntil, "may-bootstrap-until", 0,
		"a node that starts before this Unix `time` creates that file itself. The Helm chart sets this for a new release")
	fs.Bool("idle", false, "run no node, and wait for a signal. This keeps a pod open for -restore-journal")
	fs.Bool("set-aside", false,
		"before -restore-journal: move the journal of a stopped node to a new subdirectory discarded-* of the data "+
			"directory, and exit")
	fs.BoolVar(&cfg.FastWrites, "fast-writes", false,
		"bootstrap in fast mode: acknowledge writes once a quorum has them in memory, not on disk. An outage can "+
			"lose the latest ones")
}

// addLimitFlags adds the flags for times and sizes.
func (opt *options) addLimitFlags(fs *flag.FlagSet) {
	cfg := &opt.peer
	fs.Var(timeFlag{withDefault(&cfg.Timeout, 60*time.Second), false}, "timeout",
		"evict a member that is unreachable for this `time`. With data directories, only if a spare takes its slot")
	fs.Var(timeFlag{withDefault(&cfg.Fill, 70*time.Millisecond), false}, "fill",
		"the `time` after which writes continue without an unreachable member; a slow network lengthens it")
	fs.StringVar((*string)(&cfg.Prefer), "prefer", "",
		"what stays fast across regions: writes, which skip the farthest members, or reads, which every member "+
			"answers locally. All nodes need the same `choice` (default: writes, or reads if -fill is above its "+
			"default)")
	fs.Var(timeFlag{withDefault(&cfg.Pulse, time.Second), false}, "pulse",
		"the `time` between two pulses, the node's own writes to /ctl")
	fs.Var(timeFlag{withDefault(&cfg.Drain, 10*time.Second), true}, "drain",
		"the `time` limit of a graceful shutdown, extended while another node copies the tree; 0: exit at once. If "+
			"unset, moving many clients may take 50 s more")
	fs.Var((*quantity.Int)(withDefault(&cfg.History, 360_000)), "hist",
		"the `number` of changes to keep, for watches and reads of the past")
	fs.Var((*quantity.Size)(withDefault(&cfg.HistoryBytes, 256<<20)), "histbytes",
		"the memory limit of these changes, in `bytes`, as in 64MB. If unset, also at most an eighth of the "+
			"machine's memory")
	fs.Var((*quantity.Size)(withDefault(&cfg.MaxBytes, 1e9)), "max-bytes",
		"the size limit of the tree, in `bytes`, as in 64MB; 0: none. If unset, the machine's memory limits it too. "+
			"The lowest limit among the members applies")
	fs.Var((*countOrZero)(&cfg.Limits.Clients), "max-clients",
		"the maximum `number` of TCP clients and waiting HTTP requests. 0 means 50000, but at most three "+
			"quarters of ulimit -n. A full node still has room for 256 HTTP requests, and for 16 TCP clients: local ones, "+
			"and the checks of a roll")
	fs.Var((*countOrZero)(&cfg.Limits.HostClients), "max-clients-host",
		"the maximum `number` of clients per address; 0: no separate limit")
	fs.Var((*countOrZero)(&cfg.Limits.Watches), "max-watches",
		"the maximum `number` of watches and other waiting requests. 0 means 200000. A full node still has "+
			"room for 256 over HTTP")
}

// addAccessFlags adds the flags for TLS and secrets.
func (opt *options) addAccessFlags(fs *flag.FlagSet) {
	cfg := &opt.peer
	fs.StringVar(&opt.tls.Cert, "tlscert", "",
		"serve TLS with the certificate in this PEM `file`, which is reloaded when it changes")
	fs.StringVar(&opt.tls.Key, "tlskey", "", "the key `file` of -tlscert")
	fs.StringVar(&opt.tls.CA, "tlsca", "", "the CA certificate `file`")
	fs.StringVar(&opt.caKey, "tlscakey", "",
		"the CA's key `file`. The node then issues and renews its own certificate, instead of -tlscert and -tlskey")
	fs.Var(timeFlag{withDefault(&opt.certLifetime, 30*24*time.Hour), false}, "tlslifetime",
		"with -tlscakey: the `time` for which a certificate is valid. It is renewed halfway")
	fs.StringVar(&opt.secretsFile, "secrets", "",
		"read the secrets that the environment lacks from this `file`, with lines as in DOOZER_RWSECRET=<secret>")
	fs.BoolVar(&cfg.ClientKeys, "tlsclients", false,
		"require client certificates from the CA (mTLS), also from browsers")
	fs.BoolVar(&cfg.OpenReads, "open-reads", false,
		"allow unauthenticated reads at this node, despite users or the others' DOOZER_ROSECRET")
	fs.BoolVar(&opt.openWrites, "open-writes", false,
		"give unauthenticated clients and nodes full access despite DOOZER_RWSECRET, "+
			"while you roll out the first secret")
}

// addEtcdFlags adds the flags for the port of etcd's clients.
func (opt *options) addEtcdFlags(fs *flag.FlagSet) {
	fs.StringVar(&opt.etcd.addr, "etcd", "",
		"serve etcd's API at this `address`, as in :2379; the host defaults to that of -listen. It needs "+
			"doozer-etcd. The node's TLS settings apply, and with secrets clients must log in")
	fs.StringVar(&opt.etcd.ca, "etcdca", "",
		"accept client certificates from the CA in this `file` instead of a login, only at etcd's port. "+
			"The common name is the user")
	fs.BoolVar(&opt.etcd.certs, "etcdcerts", false,
		"with -tlsclients: give every client certificate full access to etcd's keys, without a login. Prefer -etcdca")
	fs.StringVar(&opt.etcd.flags, "etcdflags", "",
		"space-separated `flags` for doozer-etcd: -advertise, -durable, -max-clients, "+
			"-max-clients-host, -max-txn-ops, -max-watches and -watch-progress-notify-interval")
}

// addProcessFlags adds the flags for the log, the settings, checks and the version.
func (opt *options) addProcessFlags(fs *flag.FlagSet) {
	fs.Var((*level)(&opt.level), "loglevel", "log messages of this `level` and above: debug, info, warn or error")
	fs.StringVar(&opt.logFormat, "logformat", "text", "the `format` of the log: text or json")
	fs.StringVar(&opt.file, "config", "", "read settings from this `file`, now and on SIGHUP")
	fs.Bool("check", false, "check the settings and "+secrets.UnitFile+", print what is wrong, and exit")
	fs.StringVar(&opt.unitFile, "check-secrets", "", "check that systemd can parse this secrets `file`, and exit")
	fs.BoolVar(&opt.pprof, "pprof", false, "serve /debug/pprof over HTTP, to this machine only")
	fs.Bool("alive", false,
		"liveness probe: ask the node in this container or machine, and exit. Among several, -listen selects one")
	fs.Bool("v", false, "print the version and exit")
	fs.Bool("version", false, "alias of -v")
}

// withDefault sets the field of a flag to its default, and returns the field.
func withDefault[T any](field *T, value T) *T {
	*field = value
	return field
}

// extraDrain extends the default of -drain while clients move. The sum equals the setting in the package.
const extraDrain = 50 * time.Second

// validate checks combinations of settings, and completes the addresses of the web UI and of the name
// service.
func (opt *options) validate() error {
	cfg := &opt.peer
	switch {
	case cfg.History < 1:
		return errors.New("-hist: must be at least 1 change")
	case opt.logFormat != "text" && opt.logFormat != "json":
		return fmt.Errorf("-logformat: %.100q is neither text nor json", opt.logFormat)
	case cfg.HistoryBytes < 1:
		return errors.New("-histbytes: must be at least 1 byte")
	case opt.restoreAbove != 0 && opt.restore == "" && opt.restoreJournal == "":
		return errors.New("-restore-above needs -restore or -restore-journal")
	// The upper limit leaves room for the new cluster's revisions.
	case opt.restoreAbove < 0 || opt.restoreAbove > store.MaxRev/2:
		return fmt.Errorf("-restore-above: %d is not between 0 and %d", opt.restoreAbove, int64(store.MaxRev/2))
	case opt.restore != "" && len(cfg.Attach) > 0:
		return errors.New("-restore begins a new cluster, and -peers joins an existing one: give only one of them")
	case opt.restore != "" && opt.mode != modeServe && opt.mode != modeCheck:
		return errors.New("-restore starts a node, so it does not go together with -restore-journal, -force-quorum or -follow")
	case opt.salvage && opt.restoreJournal == "":
		return errors.New(`-salvage goes with -restore-journal; for -restore, run "doozer-backup restore -salvage"`)
	case opt.restoreAlone && opt.restoreJournal == "":
		return errors.New("-restore-alone needs -restore-journal")
	case opt.given["members"] && cfg.Members < 1:
		return errors.New("-members: must be at least 1")
	case len(cfg.Attach) > 0 && cfg.Members == 0 &&
		!slices.ContainsFunc(cfg.Attach, func(addr string) bool { return addr != cfg.Addr }):
		return fmt.Errorf("-peers: %.100s is this node's own address (-listen): name another node, or leave out -peers to begin a new cluster",
			cfg.Addr)
	}

	if !opt.given["drain"] {
		cfg.ExtraDrain = extraDrain
	}
	if !opt.given["b"] {
		opt.names = os.Getenv("DOOZER_BOOT_URI")
	}
	if opt.names != "" {
		if _, err := client.ParseURI(opt.names); err != nil {
			return fmt.Errorf("-b: %w", err)
		}
	}

	opt.useVolume()
	if err := settings.CheckNewFolder(cfg.Recover); err != nil {
		return fmt.Errorf("-data-dir: %w", err)
	}
	switch {
	case cfg.Recover == "":
	case len(cfg.Attach) > 0 && cfg.Members == 0:
		return errors.New("-data-dir: with -peers it needs -members, too: otherwise the node can only join a running cluster")
	case opt.names != "" && len(cfg.Attach) == 0:
		return errors.New("-data-dir: give the addresses of all nodes with -peers: an outage may also take down the name service (-b)")
	}

	opt.advertiseIfAlone()
	dns := opt.dns.Config
	dns.Addr = cmp.Or(dns.Addr, ":0") // check the other DNS settings even without -dns
	return cmp.Or(opt.validateTLS(), opt.validateDecision(), opt.isolateDrill(), opt.placePage(), opt.placeEtcd(),
		dns.Check(), cfg.Check())
}

// doubtSizes returns a warning for each size setting that is so small that it is probably a mistake. The
// map's key is the setting's name.
func (opt *options) doubtSizes() map[string]string {
	doubts := make(map[string]string)
	for name, size := range map[string]int64{"histbytes": opt.peer.HistoryBytes, "max-bytes": opt.peer.MaxBytes} {
		if text := quantity.DoubtSize(name, size); text != "" {
			doubts[name] = text
		}
	}
	return doubts
}

// placePage sets the web UI's address from -http, or else from the host of -listen.
func (opt *options) placePage() error {
	opt.webGiven = opt.web != ""
	switch opt.web {
	case "false":
		opt.web = ""
		return nil
	case "":
		if host, _, err := net.SplitHostPort(opt.peer.Addr); err == nil {
			opt.web = net.JoinHostPort(host, webPort)
		}
		return nil
	}

	if _, err := hostport.HostOf(opt.web); err != nil {
		return fmt.Errorf("-http: %w; write false to turn off the web UI", err)
	}
	return nil
}

// timeFlag is a flag with a time: a plain number of seconds, or with units.
type timeFlag struct {
	*time.Duration
	mayBeZero bool
}

// Set reads the time.
func (f timeFlag) Set(text string) error {
	d, err := quantity.ParseSeconds(text)
	switch {
	case err != nil:
		return err
	case d <= 0 && !f.mayBeZero:
		return fmt.Errorf("%.40q is not above zero: write a positive time, as in 90 or 500ms", text)
	case d < 0:
		return fmt.Errorf("%.40q is below zero: write 0 or more, as in 90 or 500ms", text)
	}
	*f.Duration = d
	return nil
}

// countOrZero is a flag with a whole number that can be 0, but not less.
type countOrZero int

func (f *countOrZero) String() string { return (*quantity.Int)(f).String() }

// Set reads the number.
func (f *countOrZero) Set(text string) error {
	var n quantity.Int
	if err := n.Set(text); err != nil {
		return err
	}
	if n < 0 {
		return fmt.Errorf("%.40q is below zero: write 0 or more, as in 1000", text)
	}
	*f = countOrZero(n)
	return nil
}

// level is a flag with a log level.
type level slog.Level

func (l *level) String() string { return slog.Level(*l).String() }

// Set reads a level as package slog writes it.
func (l *level) Set(text string) error {
	if (*slog.Level)(l).UnmarshalText([]byte(text)) != nil {
		return fmt.Errorf("%.40q is not a level: write debug, info, warn or error", text)
	}
	return nil
}

// list is a flag that can be repeated, and can have several values at once, separated by commas or
// blanks.
type list []string

func (l *list) String() string { return fmt.Sprint(*l) }

// Set appends the values in text to the list.
func (l *list) Set(text string) error {
	values := textfile.List(text)
	if len(values) == 0 {
		return errors.New("the value names no node: write host:port, as in 10.0.0.1:8046")
	}
	*l = append(*l, values...)
	return nil
}

// hostList is a list of host names.
type hostList []string

var hostName = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*\.?$`)

func (l *hostList) String() string { return fmt.Sprint(*l) }

// Set adds names.
func (l *hostList) Set(text string) error {
	names := textfile.List(text)
	if len(names) == 0 {
		return errors.New("the value has no host name: write one as in doozer.example.com")
	}
	for _, name := range names {
		if !hostName.MatchString(name) && net.ParseIP(name) == nil {
			return fmt.Errorf("%.100q is not a host name: write it without scheme, port and *, as in doozer.example.com", name)
		}
	}
	*l = append(*l, names...)
	return nil
}
