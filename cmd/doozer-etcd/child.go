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
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// This file runs the program as the child of a node with -etcd. Package etcdchild describes the
// link between them.

// childProgressEvery is the default of -watch-progress-notify-interval when a node runs this program.
// Kubernetes needs frequent progress notifications, and only watches that request them get them.
const childProgressEvery = 5 * time.Second

// childFlags are the flags that -etcdflags can have. The node decides all others.
var childFlags = []string{
	"advertise", "durable", "max-clients", "max-clients-host", "max-txn-ops", "max-watches",
	"watch-progress-notify-interval",
}

// parent is the node that has started this program.
type parent struct {
	etcdchild.Settings
	keys   *secure.Keys // the node's TLS certificates, or nil without TLS
	users  *userCA      // the CA of -etcdca, which certifies users; nil without that flag
	relays relays
}

// runChild runs the program as a node's child process, and returns its exit status. It sends a failure
// to the node, which logs it.
func runChild(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer) int {
	// A terminal also sends these signals to the node. The node stops this process itself when it shuts
	// down.
	signal.Ignore(syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE)
	if err := serveParent(ctx, stdin, stdout, stderr); err != nil {
		// Send fails only if the node has exited, so its error is ignored.
		_ = etcdchild.Report{Failure: redact.Message(cli.OneLine(err))}.Send(stdout)
		return cli.ExitIO
	}
	return 0
}

// serveParent reads the node's settings from stdin, and serves etcd's API until stdin is closed or ctx
// ends.
func serveParent(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer) error {
	input := etcdchild.NewInput(stdin)
	settings, err := input.ReadSettings()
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
	reports := &reporter{changed: make(chan struct{}, 1), stdout: stdout}
	go func() {
		input.AnswerQuestions(reports.listWatches, reports.send) // a read error stops the program, as EOF does
		end()
	}()
	if keys := opt.parent.keys; keys != nil {
		go keys.Watch(ctx, slog.New(slog.DiscardHandler)) // no log: the node logs certificate reloads itself
	}

	reporting.Go(func() { reports.run(ctx) })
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
		err = errors.New("doozerd sets the flags of its gateway: you can set only -" + strings.Join(childFlags, ", -"))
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
			// Like the node, ignore a renewed certificate that is not valid for the node's host.
			err = opt.parent.keys.At(host)
		}
	}
	return opt, err
}

// url returns the URL for etcd's clients. If -etcd names no specific host, the URL has the node's host,
// for which the certificate is valid.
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
		// Dial the parent node at its listening address. Its advertised address may be reachable only from
		// other machines, or not be in DNS yet.
		if addr == p.Node {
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
		Unlisted: true, // The node lists the watches of etcd's clients instead: see reporter.listWatches.
	}
}

// serverTLS returns a function that builds the server's TLS configuration, or nil if TLS is off. The
// configuration accepts the same clients as the node does, and also certificates signed by -etcdca.
func (p *parent) serverTLS(log *slog.Logger) func() *tls.Config {
	if p.keys == nil {
		return nil
	}
	return func() *tls.Config {
		cfg, _ := p.keys.Page(p.ClientCerts).GetConfigForClient(nil) // this callback never returns an error
		cfg.NextProtos = []string{"h2", "http/1.1"}
		if p.ClientCerts {
			cfg.ClientAuth = tls.RequireAnyClientCert
			cfg.VerifyConnection = func(state tls.ConnectionState) error {
				_, err := p.checkClient(state, log)
				return err
			}
		} else if p.users != nil {
			// Do not verify here: a client whose certificate is from another CA can still log in with a
			// password.
			cfg.ClientAuth = tls.RequestClientCert
		}
		return cfg
	}
}

// checkClient returns the user that a client's certificate identifies, or an error if the client may not
// connect. A nil parent accepts all clients.
//
// The caller must take both results from the same call. Otherwise, with -etcdcerts, a certificate from
// -etcdca that expired between two calls would be treated as a certificate from the node's CA.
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

// yieldMemory makes Linux's OOM killer prefer this process to the node. It does nothing if the system
// does not allow that.
func yieldMemory() {
	if runtime.GOOS == "linux" {
		_ = os.WriteFile("/proc/self/oom_score_adj", []byte("500"), 0)
	}
}

// fitMemory scales the buffer size usual down if Go's memory limit is low. A node sets such a limit for
// its child process.
func fitMemory(usual int) int {
	const roomy = 256 << 20 // with at least this memory limit, buffers have their usual size
	return int(int64(usual) * min(debug.SetMemoryLimit(-1), roomy) / roomy)
}

// reporter periodically sends this process's state, metrics and load to the node that started it.
type reporter struct {
	server  atomic.Pointer[server] // nil until the server has started
	changed chan struct{}

	sending sync.Mutex // held during a write to stdout
	stdout  io.Writer
}

// noteServer records that s has begun to serve, and triggers a report.
func (r *reporter) noteServer(s *server) {
	r.server.Store(s)
	r.changed <- struct{}{}
}

// run sends reports until ctx ends.
func (r *reporter) run(ctx context.Context) {
	for ; ctx.Err() == nil; wait.ForChange(ctx, r.changed, etcdchild.ReportEvery) {
		report := etcdchild.Report{Version: version.Short()}
		if s := r.server.Load(); s != nil {
			report.URL, report.CutOff = s.opt.ownURL(s.conns.Addr().String()), s.majority.current().Err() != nil
			if err := s.serving.checkWatches(ctx); err != nil {
				report.Problem = err.Error()
			}
			report.Metrics, report.Load = s.metrics.encodeOwn(), s.loadReport()
		}
		r.send(report)
	}
}

func (r *reporter) send(report etcdchild.Report) {
	r.sending.Lock()
	defer r.sending.Unlock()
	_ = report.Send(r.stdout) // if the node has exited, stdin closes and ends the program
}

// listWatches returns up to limit watches of clients that a change at or below one of the paths would reach.
func (r *reporter) listWatches(paths []string, limit int) (list []*proto.Watcher) {
	s := r.server.Load()
	if s == nil {
		return nil
	}
	for _, w := range s.memory.ListWatches(s.keys.Dir, paths, limit) {
		from := w.Client.(*sender)
		list = append(list, &proto.Watcher{
			Addr: from.conn.host.String(), User: from.user, Glob: s.keys.Dir.Glob(w.Keys), OneFile: w.Keys.IsSingle(),
		})
	}
	return list
}
