package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/proto/secure"
)

// This file runs the program as the child of a node with -etcd. Package etcdchild describes the
// link between them.

// childProgressEvery is the default of -watch-progress-notify-interval for a child. Kubernetes needs
// it, and only watches that ask for reports get them.
const childProgressEvery = 5 * time.Second

// childFlags are the flags that -etcdflags can have. The node decides all others.
var childFlags = []string{
	"advertise", "durable", "max-clients", "max-clients-host", "max-txn-ops", "max-watches",
	"watch-progress-notify-interval",
}

// parent is the node that has started this program.
type parent struct {
	etcdchild.Settings
	keys   *secure.Keys // nil: no TLS
	users  *userCA      // nil: certificates name no users
	relays relays
}

// runChild runs the whole program as a child, and returns its exit status. The node logs a failure.
func runChild(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer) int {
	// A terminal sends its signals to the node, too, which ends this program after its hand-over.
	signal.Ignore(syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE)
	if err := serveParent(ctx, stdin, stdout, stderr); err != nil {
		_ = etcdchild.Report{Failure: redact.Message(cli.OneLine(err))}.Send(stdout) // the node is gone
		return cli.ExitIO
	}
	return 0
}

// serveParent serves with the settings in stdin until that ends, or ctx.
func serveParent(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer) error {
	settings, err := etcdchild.ReadSettings(stdin)
	if err != nil {
		return err
	}
	opt, err := childOptions(settings)
	if err != nil {
		return err
	}
	if settings.CheckOnly {
		return etcdchild.Report{Version: version.Short()}.Send(stdout)
	}

	opt.logQueue = newLogQueue(stderr)
	defer opt.logQueue.Flush()
	yieldMemory()
	var reporting sync.WaitGroup
	defer reporting.Wait()
	ctx, end := context.WithCancel(ctx)
	defer end()
	go func() {
		_, _ = io.Copy(io.Discard, stdin) // an error is an end, too
		end()
	}()
	if keys := opt.parent.keys; keys != nil {
		go keys.Watch(ctx, slog.New(slog.DiscardHandler)) // the node logs the same events
	}

	reports := &reporter{changed: make(chan struct{}, 1)}
	reporting.Go(func() { reports.run(ctx, stdout) })
	log := logqueue.NewLog(opt.logQueue, settings.LogFormat, settings.LogLevel, "program", etcdchild.ProgramName)
	return serveAndTell(ctx, opt, log, reports.noteServer)
}

// childOptions returns the options for the settings of a node.
func childOptions(s etcdchild.Settings) (*options, error) {
	opt := &options{parent: &parent{Settings: s}}
	fs := opt.flagSet()
	opt.progressEvery = childProgressEvery
	err := parseOnlyFlags(fs, s.Flags)
	refused := errors.Is(err, flag.ErrHelp)
	fs.Visit(func(f *flag.Flag) { refused = refused || !slices.Contains(childFlags, f.Name) })
	if refused {
		err = errors.New("the node decides all flags except -" + strings.Join(childFlags, ", -"))
	}
	opt.listen, opt.cluster, opt.tls = s.Listen, s.Node, s.TLS
	if err == nil {
		err = opt.checkServer()
	}
	if err != nil {
		return nil, fmt.Errorf("-etcdflags: %w", err)
	}

	if opt.parent.users, err = openUserCA(s); err != nil {
		return nil, err
	}
	opt.certsOnly = s.Logins && s.CertsLogIn && s.ClientCerts
	opt.usersOnly = s.Logins && !opt.certsOnly
	if s.TLS != (secure.Files{}) || s.ClientCerts {
		if s.Issuer != nil {
			opt.parent.keys, err = s.Issuer.Open()
		} else {
			opt.parent.keys, err = secure.Open(s.TLS)
		}
		if err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
		if host, _, _ := net.SplitHostPort(s.Node); !s.CheckOnly {
			err = opt.parent.keys.At(host) // so both programs ignore a renewal for another host
		}
	}
	return opt, err
}

// url returns the address for etcd's clients. Without a host in -etcd it has that of the node, for
// which the certificate is valid.
func (p *parent) url(port string) string {
	host, _, _ := net.SplitHostPort(p.Listen)
	if hostport.IsWildcard(host) {
		host, _, _ = net.SplitHostPort(p.Node)
	}
	if p.keys != nil {
		return "https://" + net.JoinHostPort(host, port)
	}
	return "http://" + net.JoinHostPort(host, port)
}

// clientConfig returns the settings of connections to the cluster.
func (p *parent) clientConfig(log *slog.Logger) client.Config {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == p.Node { // it may be forwarded only for other machines, or not be in DNS yet
			addr = p.NodeListens
		}
		conn, err := lookup.Dial(ctx, network, addr)
		tcp, ok := conn.(*net.TCPConn)
		if ok {
			p.relays.add(tcp)
		}
		return conn, err
	}
	return client.Config{
		Secret: p.Secret, OldSecret: p.OldSecret, TLS: p.TLS, DialContext: dial, Patient: true, Log: log,
	}
}

// serverTLS returns a function for the settings of TLS, or nil for none. They accept the same
// clients as the node does, and those of -etcdca.
func (p *parent) serverTLS(log *slog.Logger) func() *tls.Config {
	if p.keys == nil {
		return nil
	}
	return func() *tls.Config {
		cfg, _ := p.keys.Page(p.ClientCerts).GetConfigForClient(nil) // it never fails
		cfg.NextProtos = []string{"h2", "http/1.1"}
		if p.ClientCerts {
			cfg.ClientAuth = tls.RequireAnyClientCert
			cfg.VerifyConnection = func(state tls.ConnectionState) error {
				_, err := p.checkClient(state, log)
				return err
			}
		} else if p.users != nil {
			cfg.ClientAuth = tls.RequestClientCert // a client with a foreign one can still log in
		}
		return cfg
	}
}

// checkClient returns what a client's certificate proves, or an error if the client may not connect.
// Both must come from one call: with -etcdcerts, a certificate from -etcdca that has expired since an
// earlier check would pass for one of the node's CA. A nil parent accepts all clients.
func (p *parent) checkClient(state tls.ConnectionState, log *slog.Logger) (certifiedUser, error) {
	if p == nil {
		return certifiedUser{}, nil
	}
	u := p.users.identify(state.PeerCertificates, log)
	if p.ClientCerts && !u.isVerified {
		if err := p.keys.Client(&state); err != nil {
			return u, errors.Join(err, u.problem)
		}
	}
	return u, nil
}

// yieldMemory makes Linux end this process before the node if memory runs out. It is no error if
// the system does not allow that.
func yieldMemory() {
	if runtime.GOOS == "linux" {
		_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
	}
}

// fitMemory returns the size of a buffer: the usual one, or less if the heap has a low limit. A
// node sets such a limit for its child.
func fitMemory(usual int) int {
	const roomy = 256 << 20 // from this limit on, all buffers have their usual size
	return int(int64(usual) * min(debug.SetMemoryLimit(-1), roomy) / roomy)
}

// reporter sends the state of the program to its parent.
type reporter struct {
	server  atomic.Pointer[server] // nil until it serves
	changed chan struct{}
}

// noteServer takes the server when it begins to serve.
func (r *reporter) noteServer(s *server) {
	r.server.Store(s)
	r.changed <- struct{}{}
}

// run sends reports until ctx ends.
func (r *reporter) run(ctx context.Context, stdout io.Writer) {
	for ; ctx.Err() == nil; wait.ForChange(ctx, r.changed, etcdchild.ReportEvery) {
		report := etcdchild.Report{Version: version.Short()}
		if s := r.server.Load(); s != nil {
			report.URL, report.CutOff = s.opt.ownURL(s.conns.Addr().String()), s.majority.current().Err() != nil
			report.Metrics, report.Load = s.metrics.encodeOwn(), s.loadReport()
		}
		_ = report.Send(stdout) // if the node is gone, stdin ends, too
	}
}
