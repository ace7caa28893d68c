package client

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// Defaults of [Config].
const (
	DefaultKeepalive  = time.Second
	DefaultMaxBackoff = 2 * time.Second
)

// Files are the names of PEM files for Config.TLS: only CA, or all three if the nodes require a
// client certificate.
type Files = secure.Files

// Config sets how a [Client] connects to its cluster. Fields with the zero value have their
// default.
type Config struct {
	// Pinned makes the client use one node and one connection only. When the connection is lost,
	// all calls and watches return ErrLost, and no write is sent again. Tools use it to talk to a
	// particular node.
	Pinned bool

	// Secret is presented to each node with ACCESS, unless the URI has one (sk): a secret of the
	// cluster, or the name and secret of a user, as in "deploy:6MSKHYCO3WEZ2U3LTODGJ74JPK".
	// Default: none.
	Secret string

	// OldSecret is presented to nodes that refuse Secret. Set it while the secret of the cluster is
	// replaced: until all nodes have the new secret, some know only the old one. Default: none.
	OldSecret string

	// Keepalive is the time without a byte from the node after which the client asks for a sign of
	// life. After three times Keepalive without progress, calls treat the connection as lost. It
	// stays open until another node is ready, and is used again if it answers first. While large
	// values are on their way, the limit is up to 4 s longer: 1 s for each 256 KiB. Any byte that
	// the node sends or accepts counts as progress, so slow transfers are not interrupted. At a node
	// with many clients, which may only be busy, the limit is up to twice as long.
	//
	// A call asks a second node after 0.15 s at the earliest. A Keepalive above 1 s extends that
	// time in proportion.
	//
	// Default: 1 s, but for a Pinned client no check. Minimum: 1 ms. Negative: no check, and a slow call
	// asks no second node.
	Keepalive time.Duration

	// MaxBackoff is the longest pause between two rounds of attempts to reach a node. The first round
	// starts within 25 ms of the loss of the connection, and the second about 50 ms later.
	//
	// If the lost node had many clients, a client that only watches pauses before the first round, also
	// for at most MaxBackoff. The rounds of such a node's clients can be up to 3.5 s further apart.
	// Default: 2 s. Minimum: 1 ms.
	MaxBackoff time.Duration

	// GiveUp limits how long calls and watches wait while no node can be reached. They then return
	// ErrUnreachable. It also limits how long a refused call may look for another node. A write is
	// sent again for this time, or 10 s if that is more. The client still tries to connect, and later
	// calls work once it has found a node. Default: 0, no limit except the contexts of the calls.
	GiveUp time.Duration

	// Patient makes Dial wait until a node answers or its context ends, so a program can start
	// before its cluster. Dial still returns at once for errors that waiting cannot solve: an
	// invalid address or a refused secret. [Open] does not wait at all. A request that all nodes are
	// too old for also waits, and logs a warning, instead of returning ErrOldNodes at once.
	Patient bool

	// Admit, if not nil, decides whether the client may use a node. It is called for each new
	// connection, also of a Pinned client, before any call or watch uses it. For example, it can
	// check a file that only the right cluster has, because another cluster with the same name may
	// use an old address by now.
	//
	// If Admit returns an error, the client tries other nodes, and this one again later. If there
	// is no other node, the errors of Dial and of calls match both that error and ErrUnreachable.
	//
	// read returns a file from that node's own copy, which may lag behind. If there is no file, rev
	// is Missing. Several goroutines may call Admit at once, and Admit may call read from several
	// until it returns. Admit must return when its context ends, which is 5 s after its start
	// or the latest answer to read, and after 30 s at the latest.
	Admit func(ctx context.Context, read func(path string) (value []byte, rev int64, err error)) error

	// OneCluster is for programs whose writes belong together, such as an import. After the client
	// has moved to another cluster, all writes fail with ErrOtherCluster, unless that cluster has
	// recovered or restored the files of the first one. Default: a write fails only if it has a
	// revision of the first cluster, or began before a move to other addresses.
	OneCluster bool

	// Journal is the id of the journal that the program writes. The client then uses only the node
	// that recovers the tree from this journal (doozerd -data-dir), and presents itself to it as the
	// tool that writes it. Such a node also serves the tool while it refuses all other clients,
	// because its cluster recovers. If a node has another journal, or none, the errors of Dial and
	// of calls match [ErrOtherJournal] and ErrUnreachable. Default: none.
	//
	// Only the writer of a node's journal needs it.
	Journal string

	// Program is the name under which "doozer watchers" lists the client's watches and mirrors, together with the
	// process id and the machine. Default: the name of the program's file.
	Program string

	// Unlisted keeps the client's watches and mirrors out of "doozer watchers", so that -wait ignores them. It is
	// for a program that only saves or relays changes, such as a backup.
	Unlisted bool

	// ManualConfirm is for a program that needs a further step to run new files, such as the reload of a server.
	// The client's mirrors then confirm a state only after [View.Confirm], and report the errors of [View.Reject].
	// The program must call one of them for each view that it takes. [Client.Discover], [Client.Services] and
	// [Follow] are not affected. Default: a mirror confirms each state that it shows.
	ManualConfirm bool

	// SessionLabel describes the owner of the client's sessions to people who look at locks and
	// sessions: up to 200 bytes, on one line. Default: the program, its process id, and the
	// machine.
	SessionLabel string

	// SessionLease is how long a session of this client lives after its last renewal, from 1 s to a
	// day. Default: the lease of the cluster.
	SessionLease time.Duration

	// NoReplace keeps a new [Registration] from taking over an id that another program has registered,
	// even an unhealthy program. The new registration then starts without an error, and ends with
	// [ErrReplaced].
	NoReplace bool

	// ReplaceAbandoned is like NoReplace, but only a program that renews its session on time keeps the id. So a
	// server that restarts after a kill takes it before the old session expires. It overrides NoReplace.
	ReplaceAbandoned bool

	// Persistent makes the sessions of [Client.NewSession] survive outages: see [Session]. Their
	// Done can be closed after the cluster has deleted their files, so work that needs a lock must
	// follow [Lock.Done]. Default: the client gives up a session that it cannot renew in time.
	Persistent bool

	// Boot is the URI of a cluster that serves as a name service (DzNS): its files
	// /ctl/ns/<cluster>/<id> hold the addresses of other clusters' nodes. The client looks up a URI
	// with the name of a cluster (cn) there, when it is dialed and again whenever no known node
	// answers. It then refuses nodes of clusters with other names.
	//
	// The secret for the name service is the one in Boot (sk). Secret is for the cluster itself. If
	// the URI also has addresses (ca), the client uses them without waiting for the name service.
	// Default: none. Then cn has no effect next to ca, and is an error without it.
	Boot string

	// TLS are the files for TLS, unless the URI has them: first of all the certificate of the
	// authority that signed the nodes' certificates. The files are read for each connection, so
	// they can be replaced at any time. Each node must have a certificate for the host that was
	// dialed. The name service uses the same files, unless its URI has others.
	//
	// Default: no TLS. To use keys from another source, set DialContext to the method of a
	// tls.Dialer instead.
	TLS Files

	// ClientFile is set by WithFile and DialEnv. The client reads that file again for each connection
	// and after a refusal, and takes its secret, CAs and addresses, except for those that the program
	// has replaced. If the file is gone or invalid, its last good content stays.
	ClientFile *clientfile.Source

	// SecretFile is set by WithEnv and DialEnv if the secret comes from a file, as with DOOZER_USER_FILE.
	// The client reads that file again for each connection and after a refusal, unless the program has
	// replaced the secret. If the file is gone or invalid, the last accepted secret stays.
	SecretFile *secretenv.Source

	// DialContext makes connections. It must return when its context ends. The time that it takes
	// counts as the distance of the node, unless the kernel knows the round trip: on Linux, for a
	// *net.TCPConn to the given port. It gets host names, and looks them up itself.
	//
	// Default: TCP. The client then looks up the names of the nodes in advance, and uses their last
	// known addresses while a lookup is late or fails.
	DialContext func(ctx context.Context, network, addr string) (net.Conn, error)

	// Log receives records of events that no call returns: a connection is made or lost, a registration
	// is drained or has an unusable address, a mirror starts with its saved copy.
	//
	// Default: routine events are dropped. Events that need a person, such as a refused registration
	// or a start with a saved copy, go to slog.Default(), each of them once.
	Log *slog.Logger

	mistakes *mistakeLog          // set by withDefaults
	loaded   func() loadedSecrets // what WithEnv and WithFile have read, or nil; fmt cannot look into a function
	noSecret error                // why WithEnv has found no secret
}

// resolve checks the configuration for a client that dials uri. It returns it with its defaults, and with the
// secret and the files of the URI.
func (cfg Config) resolve(uri string) (Config, *URI, error) {
	u, err := cfg.ParseURI(uri)
	if err != nil {
		return cfg, nil, err
	}
	if cfg.noSecret != nil && u.Secret == "" {
		return cfg, nil, cfg.noSecret
	}

	cfg = cfg.Revealed().withDefaults()
	err = cmp.Or(checkPeriod("Config.Keepalive", cfg.Keepalive), checkPeriod("Config.MaxBackoff", cfg.MaxBackoff))
	if err != nil {
		return cfg, nil, err
	}
	if cfg.SessionLease != 0 {
		if err := proto.CheckSessionLease(cfg.SessionLease); err != nil {
			return cfg, nil, err
		}
	}
	if u.TLS != nil {
		cfg.TLS = *u.TLS
	}
	if u.Secret != "" {
		cfg.Secret, cfg.OldSecret = u.Secret, ""
	}
	return cfg, u, nil
}

func (cfg Config) withDefaults() Config {
	if cfg.Keepalive == 0 && !cfg.Pinned {
		cfg.Keepalive = DefaultKeepalive
	}
	if cfg.SessionLabel == "" {
		cfg.SessionLabel = ownLabel()
	}
	cfg.MaxBackoff = cmp.Or(max(cfg.MaxBackoff, 0), DefaultMaxBackoff)
	cfg.mistakes = &mistakeLog{log: cfg.Log}
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	return cfg
}

// ProcessLabel returns the default of Config.SessionLabel for a program: its name, the id of this
// process, and the machine.
func ProcessLabel(program string) string {
	host, err := os.Hostname()
	if err != nil {
		host = "?"
	}
	return fmt.Sprintf("%.80s[%d]@%.80s", filepath.Base(program), os.Getpid(), host)
}

// ownLabel returns the label of this process under the name of its file.
var ownLabel = sync.OnceValue(func() string { return ProcessLabel(os.Args[0]) })

// programLabel returns the sender that the client's watches name.
func (cfg Config) programLabel() string {
	if cfg.Program == "" {
		return ownLabel()
	}
	return ProcessLabel(cfg.Program)
}

// WithEnv sets fields that are empty from the environment, with the same variables as the
// command-line tools: Boot from DOOZER_BOOT_URI, Secret from DOOZER_USER, DOOZER_RWSECRET or
// DOOZER_ROSECRET, OldSecret from the variable of the same secret with _OLD, and TLS from
// DOOZER_TLSCA, DOOZER_TLSCERT and DOOZER_TLSKEY. A secret can also be in a file, which is named by
// its variable with _FILE added, as in DOOZER_USER_FILE. If that file cannot be read, or all users
// of the machine can read it, Dial returns the error. The file can be replaced while the client runs: see
// Config.SecretFile. Only WithEnv, FromEnv, OpenEnv and DialEnv use the environment. The secrets stay
// out of the exported fields: see [Config.Revealed].
//
// Blanks, newlines and quotes around a value are ignored, because some programs that set variables
// keep them. WithEnv cannot tell an empty variable from an unset one. For the environment of the
// process, use [Config.FromEnv], which refuses an empty variable for the secret or the CA.
func (cfg Config) WithEnv(getenv func(key string) string) Config {
	return cfg.Revealed().withEnv(getenv).hideLoaded(cfg)
}

func (cfg Config) withEnv(getenv func(key string) string) Config {
	if cfg.Secret == "" {
		var before string
		cfg.Secret, before, cfg.noSecret = secretenv.Presented(getenv)
		cfg.OldSecret, cfg.SecretFile = cmp.Or(cfg.OldSecret, before), secretenv.SourceOf(getenv, cfg.Secret)
	}
	value := func(key string) string { return textfile.Value(getenv(key)) }
	cfg.Boot = cmp.Or(cfg.Boot, value("DOOZER_BOOT_URI"))
	cfg.TLS = cmp.Or(cfg.TLS, secure.FromEnv(value))
	return cfg
}

// DialEnv connects to the cluster that the environment names, as the command-line tools do: by the
// client file in DOOZER_CLIENT_FILE, or the address in DOOZER_URI. If neither is set, it uses the
// client file ~/.doozer-client, or /etc/doozer/client, or else the address 127.0.0.1:8046.
// It returns an error if the two variables name different clusters, or if an empty or unknown variable
// would lead to another cluster or login: see doc/client-reference.md#which-cluster. [Config.WithEnv] lists the
// other variables.
func DialEnv(ctx context.Context) (*Client, error) { return Config{}.DialEnv(ctx) }

// DialEnv is like the function [DialEnv], with a configuration.
func (cfg Config) DialEnv(ctx context.Context) (*Client, error) {
	cfg, uri, err := cfg.FromEnv()
	if err != nil {
		return nil, err
	}
	return cfg.Dial(ctx, uri)
}

// FromEnv returns the configuration and the address that [OpenEnv] and [DialEnv] would use.
func (cfg Config) FromEnv() (_ Config, uri string, err error) {
	given, ownSecret := cfg, cfg.Revealed().Secret != ""
	cfg = cfg.Revealed().withEnv(os.Getenv)
	uri, f, err := clientfile.Given{
		HasSecret: cfg.Secret != "" || cfg.noSecret != nil, HasCA: cfg.TLS.CA != "",
		Getenv: os.Getenv, Variables: os.Environ(), SecretInCode: ownSecret,
	}.Choose()
	if err != nil {
		return given, "", err
	}
	if f != nil {
		cfg = cfg.withClientFile(f, ownSecret)
	}
	return cfg.hideLoaded(given), uri, nil
}

// DialFile connects with a client file, which has the addresses of a cluster, its CA and a secret.
// "doozer user add -save" writes one.
func DialFile(ctx context.Context, path string) (*Client, error) {
	cfg, uri, err := Config{}.WithFile(path)
	if err != nil {
		return nil, err
	}
	return cfg.Dial(ctx, uri)
}

// WithFile sets TLS.CA from a client file, and Secret if that is empty. It also returns the address
// for [Config.Open] or [Config.Dial]. It refuses a file that all users of the machine can
// read. The file can be replaced while the client runs: see Config.ClientFile. The secret stays out of the
// exported fields: see [Config.Revealed].
func (cfg Config) WithFile(path string) (_ Config, uri string, err error) {
	f, err := clientfile.Read(path)
	if err != nil {
		return cfg, "", err
	}
	plain := cfg.Revealed()
	return plain.withClientFile(f, plain.Secret != "").hideLoaded(cfg), f.Addr(), nil
}

func (cfg Config) withClientFile(f *clientfile.File, keepSecret bool) Config {
	cfg.TLS, cfg.ClientFile = f.TLS(cfg.TLS), clientfile.NewSource(f)
	if f.Secret != "" && !keepSecret {
		cfg.Secret, cfg.OldSecret, cfg.noSecret = f.Secret, f.OldSecret, nil
	}
	return cfg
}
